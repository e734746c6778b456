//go:build browser

package browser

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"
)

// The page works behind a proxy that serves its node below a path, and nothing outside of it.
func TestBelowPath(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(newMany().handler())
	t.Cleanup(node.Close)
	to, _ := url.Parse(node.URL)
	proxy := httptest.NewServer(http.StripPrefix("/tools/holdfast", httputil.NewSingleHostReverseProxy(to)))
	t.Cleanup(proxy.Close)
	launch(t).open(proxy.URL + "/tools/holdfast/ui/").sees("25 machines of zone c do not answer.")
}
