//go:build browser

package browser

import (
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/performance"
	"github.com/chromedp/chromedp"
)

const (
	crowdSize = 100
	period    = 10 * time.Second // of one measurement
)

// measured skips a test that only `make figures` runs.
func measured(t *testing.T) {
	t.Helper()
	if os.Getenv("HOLDFAST_FIGURES") == "" {
		t.Skip("use make figures")
	}
}

// firstSentence loads a page nine times. It returns the median of the milliseconds from the request
// to the first sentence.
func (tab *tab) firstSentence(address string) int {
	tab.t.Helper()
	tab.call(page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{
		Source: `new MutationObserver((_, o) => {
			if (!document.querySelector('h1')?.innerText) return;
			window.spoke = performance.now();
			o.disconnect();
		}).observe(document, { subtree: true, childList: true })`,
	})
	var all []int
	for range 9 {
		tab.run(chromedp.Navigate(address))
		tab.until("window.spoke > 0")
		ms, err := strconv.Atoi(tab.text("Math.round(spoke)"))
		if err != nil {
			tab.t.Fatal(err)
		}
		all = append(all, ms)
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// crowdOf forwards the requests of a page to a node, and sends each as often as 100 pages would,
// spread over a second.
func crowdOf(node *url.URL) http.Handler {
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(node) }}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for i := 1; i < crowdSize && strings.HasPrefix(r.URL.Path, "/v1/"); i++ {
			time.AfterFunc(time.Duration(i)*time.Second/crowdSize, func() {
				if answer, err := http.Get(node.String() + r.URL.RequestURI()); err == nil { //nolint:noctx // it is short
					_, _ = io.Copy(io.Discard, answer.Body)
					_ = answer.Body.Close()
				}
			})
		}
		proxy.ServeHTTP(w, r)
	})
}

// busy returns the share of a processor that the leader uses, while write is called ten times a second.
func (c *cluster) busy(write func(i int)) float64 {
	c.t.Helper()
	const writes = 10 // per second
	tick := time.NewTicker(time.Second / writes)
	defer tick.Stop()
	began, used := time.Now(), c.processorTime()
	for i := 0; time.Since(began) < period; i++ {
		<-tick.C
		if write != nil {
			write(i)
		}
	}
	return (c.processorTime() - used).Seconds() / time.Since(began).Seconds()
}

// processorTime returns how long the leader has been running on a processor.
func (c *cluster) processorTime() time.Duration {
	c.t.Helper()
	text, err := os.ReadFile("/proc/" + c.pids[c.lead] + "/stat")
	if err != nil {
		c.t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), ") ")
	fields, sum := strings.Fields(rest), 0
	for _, field := range fields[11:13] { // utime and stime, in hundredths of a second
		n, err := strconv.Atoi(field)
		if err != nil {
			c.t.Fatal(err)
		}
		sum += n
	}
	return time.Duration(sum) * 10 * time.Millisecond
}

// How long scripts run for each picture, while time is wound back through 100,000 chains.
func TestWinding(t *testing.T) {
	measured(t)
	const pictures = 120
	tab := launch(t).open(newMany().serve(t))
	tab.sees("25 machines of zone c do not answer.")
	before := tab.metrics()
	tab.wind(pictures)
	after := tab.metrics()
	for _, name := range []string{"ScriptDuration", "LayoutDuration", "RecalcStyleDuration", "TaskDuration"} {
		t.Logf("%-20s %5.1f ms per picture", name, 1000*(after[name]-before[name])/pictures)
	}
}

// metrics returns how many seconds the page has spent on what.
func (tab *tab) metrics() map[string]float64 {
	tab.t.Helper()
	all := map[string]float64{}
	tab.call(performance.Enable, performance.EnableParams{})
	for _, m := range tab.call(performance.GetMetrics, cdp.Empty{}).Metrics {
		all[m.Name] = m.Value
	}
	return all
}
