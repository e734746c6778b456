//go:build browser

package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/chromedp/chromedp"
)

// How much a page costs its node and its visitor.
func TestFigures(t *testing.T) {
	measured(t)
	browser, c := launch(t), start(t)
	c.fill()
	tab := browser.open(c.http[c.lead] + "/ui/")
	tab.sees("All is well. 20 chains on 5 nodes")
	t.Logf("on the wire: %s bytes", tab.text(`[...performance.getEntriesByType('navigation'), ...performance.getEntriesByType('resource')]
		.filter((e) => !e.name.includes('/v1/')).reduce((sum, e) => sum + e.transferSize, 0)`))
	t.Logf("first sentence after %v ms (median of 9)", tab.firstSentence(c.http[c.lead]+"/ui/"))
	tab.run(chromedp.Navigate("about:blank"))

	c.lead = c.leader()
	node, err := url.Parse(c.http[c.lead])
	if err != nil {
		t.Fatal(err)
	}
	crowd := httptest.NewServer(crowdOf(node))
	defer crowd.Close()
	for _, pages := range []int{0, crowdSize} {
		if pages > 0 {
			tab.run(chromedp.Navigate(crowd.URL + "/ui/"))
			tab.sees("live from " + c.lead)
		}
		idle := c.busy(nil)
		busy := c.busy(func(i int) {
			c.send(http.MethodPut, "/v1/chains/users", fmt.Sprintf(`{"spec":{"desired":3,"labels":{"n":"%d"}}}`, i))
		})
		t.Logf("%3d pages: the leader uses %.1f %% of a processor when idle, %.1f %% with 10 writes/s", pages, 100*idle, 100*busy)
	}
}
