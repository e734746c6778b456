//go:build browser

package browser

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// work is a worker of a pool that does nothing for its chains, until the test ends.
func (c *cluster) work(address string, i int) {
	const process = "00000000-0000-4000-8000-%06d%06d"
	ask := api.SyncRequest{Process: fmt.Sprintf(process, i, 0), WaitMS: 1000, Name: fmt.Sprint("pod-", i), Address: fmt.Sprintf("10.0.0.%d:8080", i+1)}
	for try := 1; c.t.Context().Err() == nil; try++ {
		var answer api.SyncAnswer
		body, _ := json.Marshal(ask)
		resp, err := http.Post(address, "application/json", bytes.NewReader(body))
		if err == nil {
			err = json.NewDecoder(resp.Body).Decode(&answer)
			resp.Body.Close()
			if resp.StatusCode == http.StatusGone {
				ask.Process, ask.Session = fmt.Sprintf(process, i, try), nil
			}
		}
		if err != nil || answer.Session == 0 {
			time.Sleep(100 * time.Millisecond)
			continue
		}
		ask.Session, ask.Revision, ask.Released = &answer.Session, answer.Revision, nil
		for _, o := range answer.Owned {
			if o.Yield {
				ask.Released = append(ask.Released, api.Released{Chain: o.Chain, Token: o.Token})
			}
		}
	}
}

// In a cluster that has only a pool, the page says nothing of copies, and loads only what it shows: from the
// pool to a page of its workers and to one chain, which it hands over.
func TestPools(t *testing.T) {
	browser, c := launch(t), start(t)
	c.send(http.MethodPatch, "/v1/config", `{"lease_ttl":"15s"}`) // as the profile of the nodes requires
	c.send(http.MethodPut, "/v1/pools/rooms", `{"slots":90}`)
	tab := browser.open(c.http[c.follower()] + "/")
	tab.sees("Pool rooms has no workers. So 90 chains have no owner.")
	for i := range 30 {
		go c.work(c.http[c.follower()]+"/v1/pools/rooms/sync", i)
	}
	tab.sees("All is well. 1 pool with 30 workers and 90 chains, served by 5 nodes.")
	if said := tab.text(`/0 of 0|0 copies|cannot be read|its copies|nothing to hold/.exec(document.body.innerText)`); said != "null" {
		t.Errorf("the page says %q", said)
	}
	if asked := tab.text(`performance.getEntriesByType('resource').find((r) => /chains\?/.test(r.name) && !r.name.includes('pool=-'))?.name`); asked != "undefined" {
		t.Errorf("the first view has loaded %s", asked)
	}
	tab.fits("pools")

	tab.do(`document.querySelector('.rows a').click()`)
	tab.sees("Pool rooms has 30 workers and 90 chains.")
	tab.until(`document.querySelectorAll('.workers tbody tr').length === 25`)
	tab.fits("pool")
	tab.clean("pool")
	tab.click("Next workers")
	tab.until(`document.querySelectorAll('.workers tbody tr').length === 5`)

	tab.do(`location.hash = '#/chain/rooms-7'`)
	tab.sees("owns rooms-7. It belongs to pool rooms.")
	tab.click("Hand over")
	tab.fill("reason", "a test")
	tab.click("Hand over now")
	tab.sees("as requested")
	tab.sees("got it from its last owner; it was handed over lately")
	tab.fits("pool-chain")

	tab.expected = []string{"net::ERR_", "status of 503"}
	c.kill("n3", "n4", "n5")
	tab.sees("The owner of rooms-7 is not known.")
	tab.do(`location.hash = '#/'`)
	tab.sees("owners not known")
	tab.sees("has heard none since then")
}
