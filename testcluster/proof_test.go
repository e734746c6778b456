package testcluster_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
)

// loseLogsAfter writes each chain up to a number, stops all nodes, and starts a new cluster on a new node. It
// returns the old nodes, and a snapshot from before those writes.
func (d *drill) loseLogsAfter(writes int) (old []int, saved []byte) {
	_, saved = d.snapshot()
	for _, id := range d.chains {
		for number := 1; number <= writes; number++ {
			d.must(d.put(d.t.Context(), d.Client(), id, number))
		}
	}
	d.Settle()
	old = d.Nodes()
	d.kill(old)
	d.Allow("one-cluster")
	d.alone = d.Len() + 1
	d.waitListed(d.Add())
	return old, saved
}

// S38: every log is lost, and a service creates its chain again and saves, before the old nodes have joined.
// Whatever happens next, the old content stays on their disks, and an operator can go back to it.
func TestS38SavedBeforeOldNodesJoin(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	create := func(d *drill) {
		_, err := d.Client(d.alone).PutChain(d.t.Context(), d.chains[0], spec(1))
		d.must(err)
		d.must(d.put(d.t.Context(), d.Client(d.alone), d.chains[0], 1000))
	}
	for name, next := range map[string]func(d *drill, saved []byte){
		"nothing": func(*drill, []byte) {},
		"it is purged and created again": func(d *drill, _ []byte) {
			_, err := d.Client(d.alone).PurgeChain(d.t.Context(), d.chains[0], "test")
			d.must(err)
			create(d)
		},
		"the old snapshot is restored": func(d *drill, saved []byte) { d.restore(saved, client.Foreign()) },
		"its own snapshot is restored": func(d *drill, _ []byte) {
			_, own := d.snapshot()
			d.restore(own)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				d := startDrill(t, 1, 3)
				old, saved := d.loseLogsAfter(3)
				create(d)
				next(d, saved)
				d.waitListed(d.alone)
				d.rejoin(old)
				d.Advance(3 * time.Minute)

				id := d.chains[0]
				cl := d.Client(d.WaitLeader())
				l, err := cl.Versions(t.Context(), id)
				d.must(err)
				i := slices.IndexFunc(l.Versions, func(v api.Version) bool { return d.writes[string(v.SHA256)].number == 3 })
				if got := d.served(id); got != 1000 || i < 0 || len(l.Versions[i].Nodes) != 3 {
					t.Fatalf("the chain serves write %d, and has the versions %+v", got, l.Versions)
				}
				if state := l.Versions[i].State; state != "foreign" && state != "found" {
					t.Errorf("the old content is %s, and so would expire", state)
				}
				_, err = cl.RevertChain(t.Context(), id, string(l.Versions[i].SHA256), "test")
				d.must(err)
				d.Advance(time.Minute)
				if got := d.served(id); got != 3 {
					t.Errorf("after the revert, the chain serves write %d", got)
				}
			})
		})
	}
}

// S38: without a snapshot, the chains are adopted from the first old node. The copies of the others have the same
// bytes, so none is left as an orphan.
func TestS38LateDuplicatesGo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := startDrill(t, 1, 3)
		old, _ := d.loseLogsAfter(1)
		d.rejoin(old[:1])
		_, err := d.Client(d.alone).AdoptChains(t.Context(), api.AdoptRequest{})
		d.must(err)
		d.Advance(time.Minute)
		d.rejoin(old[1:])
		d.WaitFor("no orphan is left", 5*time.Minute, func() bool { return d.View(d.alone).OrphanCount() == 0 })
		d.Advance(time.Minute)
		for _, id := range d.chains {
			if got := d.served(id); got != 1 {
				t.Errorf("chain %s serves write %d", id, got)
			}
		}
	})
}
