//go:build browser

package browser

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
)

// With tokens, the page tells nothing until it has one. It keeps the token in the tab.
func TestToken(t *testing.T) {
	t.Parallel()
	inner := newMany().handler()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v1/") && r.Header.Get("Authorization") != "Bearer secret" {
			w.WriteHeader(http.StatusUnauthorized)
			_ = json.NewEncoder(w).Encode(api.NewProblem(api.Unauthorized, "a token is required"))
			return
		}
		inner.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	tab := launch(t).open(s.URL + "/ui/")
	tab.expected = []string{"status of 401"} // the browser reports the refused request
	tab.sees("This cluster asks who you are.")
	tab.fits("token")
	tab.clean("token")
	tab.fill("token", "“wrong”")
	tab.click("Show the cluster")
	tab.sees("It does not know that token.")
	tab.fill("token", "secret")
	tab.click("Show the cluster")
	tab.sees("25 machines of zone c do not answer.")
	if kept := tab.text(`sessionStorage.token + ' ' + localStorage.length + ' ' + document.cookie`); kept != "secret 0 " {
		t.Errorf("the browser keeps %q", kept)
	}
}
