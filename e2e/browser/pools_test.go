//go:build browser && linux

package browser

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// work is a worker of a pool that does nothing for its chains, until the test ends. Each process
// needs its own number.
func (c *cluster) work(address, name string, i int) {
	const process = "00000000-0000-4000-8000-%06d%06d"
	ask := api.SyncRequest{Process: fmt.Sprintf(process, i, 0), WaitMS: 1000, Name: name}
	ask.Address = fmt.Sprintf("10.0.0.%d:8080", i+1)
	var owned []api.Released
	for try := 1; c.t.Context().Err() == nil; try++ {
		var answer api.SyncAnswer
		body, _ := json.Marshal(ask)
		resp, err := http.Post(address, "application/json", bytes.NewReader(body))
		if err == nil {
			err = json.NewDecoder(resp.Body).Decode(&answer)
			resp.Body.Close()
			if resp.StatusCode == http.StatusGone {
				ask.Process, ask.Session = fmt.Sprintf(process, i, try), nil
				ask.Released, owned = nil, nil
			}
		}
		if err != nil || answer.Session == 0 {
			time.Sleep(100 * time.Millisecond)
			continue
		}
		ask.Session = &answer.Session
		if answer.Revision == ask.Revision {
			continue
		}
		ask.Revision = answer.Revision
		ask.Released, owned = owned, nil // all that are no longer listed
		for _, o := range answer.Owned {
			x := api.Released{Chain: o.Chain, Token: o.Token}
			ask.Released = slices.DeleteFunc(ask.Released, func(r api.Released) bool { return r == x })
			if o.Yield {
				ask.Released = append(ask.Released, x)
			} else {
				owned = append(owned, x)
			}
		}
	}
}

// In a cluster that has only a pool, the page says nothing of copies, and loads only what it shows: from the
// pool to a page of its workers and to one chain, which it hands over. Both are drawn by names, and wind back.
func TestPools(t *testing.T) {
	browser, c := launch(t), start(t)
	c.send(http.MethodPatch, "/v1/config", `{"lease_ttl":"15s"}`) // as the profile of the nodes requires
	c.send(http.MethodPut, "/v1/pools/rooms", `{"slots":90}`)
	tab := browser.open(c.http[c.follower()] + "/")
	tab.sees("Pool rooms has no workers. So 90 chains have no owner.")
	for i := range 30 {
		go c.work(c.http[c.follower()]+"/v1/pools/rooms/sync", fmt.Sprint("pod-", i), i)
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
	tab.sees("Drawn are 24 of 30 names")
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
	tab.until(`document.querySelectorAll('.past .peg').length >= 2`)
	tab.fits("pool-chain")
	tab.do(`document.querySelector('.story li:last-child a').click()`)
	tab.sees("owned rooms-7.")
	smallPool(c, tab)

	tab.expected = []string{"net::ERR_", "status of 503"}
	c.kill("n3", "n4", "n5")
	tab.sees("The owner of rooms-7 is not known.")
	tab.do(`location.hash = '#/'`)
	tab.sees("owners not known")
	tab.sees("has heard none since then")
}

// smallPool draws each chain of a pool. A worker that has left keeps its name, and one that is replaced
// under its name keeps its row.
func smallPool(c *cluster, tab *tab) {
	c.send(http.MethodPut, "/v1/pools/jobs", `{"slots":8,"settings":{"worker_chains_max":5}}`)
	address := c.http[c.follower()] + "/v1/pools/jobs/sync"
	go c.work(address, "job-a", 100)
	tab.do(`location.hash = '#/pool/jobs'`)
	tab.sees("Pool jobs has 1 worker, and 3 of 8 chains without an owner.")
	then := tab.text(`new Date().toISOString()`)
	go c.work(address, "job-b", 101)
	tab.sees("Pool jobs has 2 workers and 8 chains.")
	c.send(http.MethodPost, "/v1/pools/jobs/workers/job-a/cordon", `{}`)
	tab.sees("cordoned · ")
	c.send(http.MethodPost, "/v1/pools/jobs/workers/job-a/evict", `{}`) // its process joins again
	tab.sees("cordoned · 0")
	tab.fits("small-pool")
	tab.clean("small-pool")

	tab.do(`location.hash = '#/pool/jobs?at=` + then + `'`)
	tab.sees("Pool jobs had 1 worker, and 3 of 8 chains without an owner.")
	const rows = `[...document.querySelectorAll('.strands .peg .small')].map((e) => e.textContent)`
	if got := tab.text(rows); got != "5 chains,not there yet" {
		c.t.Errorf("the rows say %q", got)
	}
	tab.fits("small-pool-past")
	chain := tab.text(`document.querySelector('.strand.well .name').textContent`)
	tab.do(`location.hash = '#/chain/` + chain + `?at=` + then + `'`)
	tab.sees("Worker job-a owned jobs-")
	tab.do(`location.hash = '#/chain/rooms-7'`)
}
