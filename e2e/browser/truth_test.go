//go:build browser && linux

package browser

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// create creates chains of three copies.
func (c *cluster) create(prefix string, count int) {
	c.t.Helper()
	var all []string
	for i := range count {
		all = append(all, fmt.Sprintf(`{"id":"%s-%d","spec":{"desired":3}}`, prefix, i))
	}
	c.send(http.MethodPost, "/v1/chains:batch", `{"chains":[`+strings.Join(all, ",")+`]}`)
}

// load loads the page again, at another view.
func (tab *tab) load(view string) {
	tab.t.Helper()
	tab.run(chromedp.Navigate("about:blank"), chromedp.Navigate(tab.text("location.origin")+"/ui/#/"+view))
}

// A link to a moment must show the same, whatever happens later: chains are deleted or changed, or there
// are more decisions and chains than the page keeps.
func TestPastStays(t *testing.T) {
	browser, c := launch(t), start(t)
	tab := browser.open(c.http["n1"] + "/ui/")
	tab.expected = []string{"net::ERR_", "status of 400"}
	c.send(http.MethodPut, "/v1/chains/2024-logs", `{"spec":{"desired":2}}`)
	tab.sees("2024-logs created")
	c.create("old", 2)
	const then = "All is well. 3 chains on 5 nodes"
	tab.sees(then)
	moment := "?at=" + time.Now().UTC().Format(time.RFC3339Nano)
	same := func() {
		t.Helper()
		tab.load(moment)
		tab.sees("as the log has it")
		tab.sees(then)
		tab.load("chain/old-0" + moment)
		tab.sees("old-0 is on ")
		tab.load("")
	}
	same()
	c.send(http.MethodDelete, "/v1/chains/old-0?reason=unused", "")
	c.send(http.MethodPut, "/v1/chains/2024-logs", `{"spec":{"desired":3}}`)
	tab.sees("All is well. 2 chains")
	same()
	c.create("a", 900)
	c.create("b", 900)
	tab.sees("All is well. 1,802 chains")
	same()
	tab.sees("All is well. 1,802 chains")
	c.create("c", 200)
	tab.sees("All is well. 2,002 chains")
	tab.do(`location.hash = '#/node/n1'`)
	tab.until(`/What it holds\s+[\d,]+ copies/.test(document.body.innerText)`) // not the last list of chains
	same()
	tab.load("?at=2020-01-01T00:00:00Z")
	tab.sees("That moment cannot be shown.")

	tab.load("")
	tab.sees("All is well.")
	c.kill("n3", "n4", "n5")
	tab.sees("Is my data safe? Not known.")
	tab.sees("May I stop a machine? No.")
}

// The page must not reassure when the cluster is frozen, a chain cannot be read, or no node answers,
// and must promise no repair during a maintenance. It is opened as localhost, which no node announces.
func TestSaysWhatIsWrong(t *testing.T) {
	browser, c := launch(t), start(t)
	tab := browser.open(strings.Replace(c.http["n5"], "127.0.0.1", "localhost", 1) + "/ui/#/chain/100%")
	tab.expected = []string{"net::ERR_", "status of 503"}
	tab.sees("There is no chain “100%”.")
	tab.do(`location.hash = '#/'`)
	c.send(http.MethodPut, "/v1/chains/everywhere", `{"spec":{"desired":5}}`)
	tab.sees("All is well. 1 chain")

	c.send(http.MethodPost, "/v1/freeze", `{"reason":"`+strings.Repeat("long", 60)+`"}`)
	tab.sees("The cluster is frozen.")
	tab.fits("frozen")
	c.send(http.MethodPost, "/v1/thaw", "")

	c.send(http.MethodPost, "/v1/nodes/n5/maintenance", `{"reason":"new kernel"}`)
	c.send(http.MethodPut, "/v1/chains/solo", `{"spec":{"desired":2,"require":["zone=z4"]}}`)
	tab.sees("solo has one copy.")
	c.kill("n5")
	tab.sees("No new ones are made while n5 is in maintenance.")
	tab.sees("new kernel")
	c.kill("n4")
	tab.sees("solo cannot be read.")

	tab.do(`location.hash = '#/node/n1'`)
	tab.click("Drain")
	tab.sees("Drain now")
	tab.do(`location.hash = '#/node/n2'`)
	tab.sees("Do not stop n2")
	tab.until(`!document.querySelector('.confirm')`)
	c.kill("n1", "n2", "n3")
	tab.sees("has stopped answering this page.")
}

// An owner may not be stopped while no other service runs that could take over.
func TestOwnerWithoutSuccessor(t *testing.T) {
	browser, c := launch(t), start(t)
	c.send(http.MethodPut, "/v1/chains/room", `{"spec":{"desired":5,"owned":true}}`)
	c.serveOn("n1")
	tab := browser.open(c.http["n2"] + "/ui/#/chain/room")
	tab.sees("n1 owns it.")
	tab.load("")
	tab.sees("The service on n2, n3, n4 and n5 is not running.") // which only the leader knows
	tab.do(`(() => {
		const send = window.fetch, held = new Promise((release) => (window.release = release));
		window.fetch = (url, init) => (url.includes('/can-stop') ? held.then(() => send(url, init)) : send(url, init));
	})()`)
	tab.do(`location.hash = '#/node/n1'`)
	tab.sees("Asking the leader whether n1 may stop.")
	tab.do(`release()`)
	tab.sees("Do not stop n1 yet.")
	c.serveOn("n2")
	tab.sees("You may stop n1.")
}

// The page must say that copies wait below the floor, and the chain's page must draw the gap, and name what is
// wrong with an unfit node, even if there is no better one.
func TestBelowFloor(t *testing.T) {
	browser, c := launch(t), start(t)
	c.send(http.MethodPut, "/v1/chains/everywhere", `{"spec":{"desired":5,"floor":0.6,"gap":0.3}}`)
	tab := browser.open(c.http["n2"] + "/ui/")
	tab.sees("All is well. 1 chain")
	c.create("shard", 10)
	tab.sees("All is well. 11 chains")
	c.send(http.MethodPost, "/v1/nodes/n5/weight", `{"weight":0.2,"reason":"slow disk"}`)
	c.send(http.MethodPut, "/v1/scores/latency", `{"rows":[{"chain":"everywhere","node":"n4","score":0.35}]}`)
	tab.sees("copies are below the floor.")
	tab.sees("2 wait for a node that can take it and is better by the gap")
	tab.sees(" in cooldown.")
	tab.fits("below-floor")

	tab.do(`location.hash = '#/chain/everywhere'`)
	tab.sees("weight: 0.2 of 1")
	tab.sees("0.35, pushed by source latency")
	tab.until(`/floor 0.6.*gap 0.3/s.test(document.querySelector('.scores').textContent)`)
	tab.until(`document.querySelector('.scores .gap').getBBox().width > 0`)
	tab.fits("below-floor-chain")

	c.send(http.MethodPatch, "/v1/config", `{"evict_after":"1h"}`)
	c.send(http.MethodPut, "/v1/chains/patient", `{"spec":{"desired":3,"require":["zone!=z4"],"cooldown":"0s"}}`)
	tab.do(`location.hash = '#/chain/patient'`)
	tab.sees("patient is on n1, n2 and n3.")
	c.send(http.MethodPut, "/v1/chains/patient", `{"spec":{"desired":3,"cooldown":"0s"}}`)
	c.send(http.MethodPut, "/v1/scores/latency", `{"rows":[{"chain":"patient","node":"n3","score":0.1}]}`)
	tab.load("chain/patient")
	tab.sees("once that has lasted for 1h")
	tab.fits("evict-after")
}

// The head of a chain's page and its explanation must count down the same cooldown, as time passes and after the
// cluster's cooldown has changed.
func TestCountdownsAgree(t *testing.T) {
	browser, c := launch(t), start(t)
	c.send(http.MethodPatch, "/v1/config", `{"cooldown":"10m"}`)
	c.send(http.MethodPut, "/v1/chains/web", `{"spec":{"desired":3,"require":["zone!=z4","node!=n5"]}}`)
	tab := browser.open(c.http["n2"] + "/ui/#/chain/web")
	tab.sees("web is on n1, n2 and n3.")
	c.send(http.MethodPut, "/v1/chains/web", `{"spec":{"desired":3}}`)
	c.send(http.MethodPut, "/v1/scores/latency", `{"rows":[{"chain":"web","node":"n3","score":0.1}]}`)
	tab.sees("It is in cooldown for another 9 min")
	c.send(http.MethodPut, "/v1/scores/latency", `{"rows":[{"chain":"web","node":"n1","score":0.1}]}`)

	// The head, the verdict and the check of the cooldown each have a countdown.
	tab.do(`void (window.countdowns = () =>
		document.querySelector('main').textContent.match(/(?<=in cooldown for another )[0-9][0-9 hmins]*[ns]/g) ?? [])`)
	const agree = `countdowns().length === 3 && new Set(countdowns()).size === 1`
	tab.until(agree)
	tab.do(`window.first = countdowns()[0]`)
	tab.until(agree + ` && countdowns()[0] !== first`)
	c.send(http.MethodPatch, "/v1/config", `{"cooldown":"30m"}`)
	tab.until(agree + ` && countdowns()[0].startsWith('29 min')`)
}

// A form keeps what was typed while the page looks for another node.
func TestFormOutlastsLostNode(t *testing.T) {
	browser, c := launch(t), start(t)
	tab := browser.open(c.http["n2"] + "/ui/#/node/n5")
	tab.click("Cordon")
	tab.fill("reason", "to be replaced")
	tab.do(`window.send = window.fetch; window.fetch = () => Promise.reject(new Error('no answer')); null`)
	tab.sees("has stopped answering this page.")
	tab.until(`!document.body.innerText.includes('Act on it')`)
	tab.do(`window.fetch = window.send; null`)
	tab.sees("Act on it")
	tab.click("Cordon now")
	tab.sees("by anonymous: “to be replaced”")
}
