//go:build browser && linux

package browser

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/holdfast-cluster/holdfast/api"
)

// owned are chains that get an owner.
var owned = []string{"orders-eu", "orders-us", "payments", "sessions"}

// fill creates 20 chains, and waits until each has its copies and its owner.
func (c *cluster) fill() {
	c.t.Helper()
	c.send(http.MethodPatch, "/v1/config", `{"repair_delay":"20s","lease_ttl":"15s"}`) // a shorter lease would be a finding
	var all []string
	for _, id := range strings.Fields("accounts billing carts catalog checkout events-eu events-us gateway images inventory invoices ledger profiles search shipping users") {
		all = append(all, fmt.Sprintf(`{"id":%q,"spec":{"desired":3}}`, id))
	}
	for _, id := range owned {
		all = append(all, fmt.Sprintf(`{"id":%q,"spec":{"desired":3,"owned":true}}`, id))
	}
	c.send(http.MethodPost, "/v1/chains:batch", `{"chains":[`+strings.Join(all, ",")+`]}`)
}

// When the leader is killed, every page says so without an error, and that of the leader goes on
// with another member. Each moment before and after can be visited.
func TestLeaderKilled(t *testing.T) {
	t.Parallel()
	browser := launch(t)
	c := start(t)
	c.empty(browser)
	c.serve()
	c.fill()
	c.lead = c.leader() // a busy machine may have had another election
	own, other := browser.open(c.http[c.lead]+"/"), browser.open(c.http[c.follower()]+"/ui/")
	for _, tab := range []*tab{own, other} {
		tab.expected = []string{"net::ERR_", "status of 503"} // of a dead node, and while nobody leads
		tab.sees("All is well. 20 chains on 5 nodes, each with all its copies.")
	}
	own.sees("live from " + c.lead)
	c.act(other)
	c.handOver(other)
	other.fits("well")
	other.clean("well")

	c.lead = c.leader()
	own.run(chromedp.Navigate(c.http[c.lead] + "/ui/"))
	own.sees("live from " + c.lead)
	own.record()
	other.record()
	c.kill(c.lead)
	for _, tab := range []*tab{own, other} {
		tab.sees(c.lead + " does not answer.")
		tab.until(fmt.Sprintf(`/%s(, the leader,)? stopped answering/.test(document.body.innerText)`, c.lead))
	}
	own.until(fmt.Sprintf(`/live from n\d/.test(document.body.innerText) && !document.body.innerText.includes('live from %s')`, c.lead))
	other.fits("killed")
	other.clean("killed")
	other.sees("Every chain has all its copies again.")
	t.Logf("the page of %s, a follower:\n%s", c.follower(), other.transcript())
	t.Logf("the page of %s, which was killed:\n%s", c.lead, own.transcript())
	c.actElsewhere(own)
	c.past(browser, other)
	c.pages(other)
	c.crowd(other)
	c.leaderless(other)
	c.lost(other)
}

// act checks that the page asks why before it changes anything, and says first whether the node
// may be stopped.
func (c *cluster) act(tab *tab) {
	c.t.Helper()
	tab.do(`location.hash = '#/node/n5'`)
	tab.sees("You may stop n5.")
	tab.click("Weight")
	tab.sees("n5 may be stopped.")
	tab.fits("act")
	tab.fill("weight", "0.2")
	tab.do(`dispatchEvent(new Event('resize'))`) // the page is drawn again
	tab.until(drawn)
	tab.click("Weight now")
	tab.until(`document.querySelector('.confirm input[name=reason]').matches(':invalid')`)
	tab.fill("reason", "slow disk, ticket 4711")
	tab.click("Weight now")
	tab.sees("Weight of n5 set to 0.2")
	tab.sees("by anonymous: “slow disk, ticket 4711”")
	tab.sees("Now 0.2.")
	tab.do(`location.hash = '#/'`)
	tab.sees("each with all its copies.") // some may wait below the floor
}

// handOver checks that the page shows who owns a chain, and can change that.
func (c *cluster) handOver(tab *tab) {
	c.t.Helper()
	owner := func() string {
		var chain api.Chain
		if err := json.Unmarshal(c.get(c.http[c.follower()]+"/v1/chains/payments"), &chain); err != nil {
			c.t.Fatal(err)
		}
		if chain.Owner == nil {
			return ""
		}
		return chain.Owner.Node
	}
	tab.until(fmt.Sprintf(`document.querySelectorAll('.strand .own:not(.vacant)').length === %d`, len(owned)))
	tab.do(`location.hash = '#/chain/payments'`)
	tab.sees(" owns it.")
	tab.click("Hand over")
	tab.until(`/n\d may (not )?be stopped/.test(document.querySelector('.confirm').innerText)`)
	was := owner()
	tab.fill("reason", "old fan")
	tab.click("Hand over now")
	tab.until(fmt.Sprintf(`/n\d owns it/.test(document.querySelector('.say').innerText) && !document.querySelector('.say').innerText.includes('%s owns it')`, was))
	if now := owner(); now == was || now == "" {
		c.t.Errorf("the owner is %q, and was %q", now, was)
	}
	tab.do(`location.hash = '#/'`)
}

// actElsewhere checks that a page whose node is gone can change things at another member.
func (c *cluster) actElsewhere(tab *tab) {
	c.t.Helper()
	tab.do(`location.hash = '#/node/n5'`)
	tab.click("Cordon")
	tab.fill("reason", "to be replaced")
	tab.click("Cordon now")
	tab.sees("by anonymous: “to be replaced”")
	tab.sees("It gets copies again.")
}

// past visits the moment at which the chains had been created.
func (c *cluster) past(browser *chromium, tab *tab) {
	c.t.Helper()
	tab.do(`[...document.querySelectorAll('.story .ev')].find(e => e.textContent.includes('chains created')).click()`)
	tab.sees("as the log has it")
	tab.sees("All is well.")
	tab.until(`/at=20\d\d-/.test(location.hash)`)
	if strings.Contains(tab.text(`document.querySelector('.strands').textContent`), "cordoned") {
		c.t.Error("the page says that n5 was cordoned, but that came later")
	}
	tab.fits("past")
	tab.clean("past")
	c.compare(tab)
	again := browser.open(tab.text("location.href"))
	again.expected = tab.expected
	again.sees("as the log has it")
	again.sees("All is well.")
	tab.do(`document.dispatchEvent(new KeyboardEvent('keydown', { key: 'End', bubbles: true }))`)
	tab.sees(c.lead + " does not answer.")
}

// pages checks the pages of a chain and a node.
func (c *cluster) pages(tab *tab) {
	c.t.Helper()
	for _, page := range []struct{ name, address, shows string }{
		{"chain", "chain/payments", "Every decision about it"}, {"node", "node/n4", "What it holds"},
	} {
		tab.do(`location.hash = '#/` + page.address + `'`)
		tab.sees(page.shows)
		tab.fits(page.name)
		tab.clean(page.name)
	}
}

// lost kills all nodes. The page keeps its picture, and says how old it is.
func (c *cluster) lost(tab *tab) {
	c.t.Helper()
	tab.do(`location.hash = '#/'`)
	nodes := make([]string, 0, len(c.http))
	for n := range c.http {
		nodes = append(nodes, n)
	}
	c.kill(nodes...)
	tab.sees("has stopped answering this page.")
	tab.fits("lost")
	tab.clean("lost")
}

// compare checks that the page shows the copies that the API says there were at that moment.
func (c *cluster) compare(tab *tab) {
	c.t.Helper()
	at, err := time.Parse(time.RFC3339, tab.text(`new URLSearchParams(location.hash.split('?')[1]).get('at')`))
	if err != nil {
		c.t.Fatal(err)
	}
	at = at.Add(time.Millisecond) // the page rounds down
	strands := strings.Split(tab.text(`[...document.querySelectorAll('.strand')].map(s => s.getAttribute('aria-label')).join('\n')`), "\n")
	if len(strands) != 20 {
		c.t.Errorf("the page shows %d chains at %v, want 20", len(strands), at)
	}
	for _, shown := range strands {
		id, copies, _ := strings.Cut(shown, ":")
		copies, _, _ = strings.Cut(copies, ", owned by")
		copies, _, _ = strings.Cut(copies, ", without an owner")
		var chain api.Chain
		if err := json.Unmarshal(c.get(c.http[c.follower()]+"/v1/chains/"+id+"?consistency=stale&at="+at.Format(time.RFC3339Nano)), &chain); err != nil {
			c.t.Fatal(err)
		}
		var nodes []string
		for _, h := range chain.Holders {
			if h.Phase != "dropping" {
				nodes = append(nodes, h.Node)
			}
		}
		slices.Sort(nodes)
		if want := "on " + strings.Join(nodes, ", "); !strings.HasSuffix(copies, want) {
			c.t.Errorf("at %v, the page shows %q, but the API says %q", at, shown, want)
		}
	}
}
