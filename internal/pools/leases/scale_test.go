package leases

import (
	"flag"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

var large = flag.Bool("large", false, "run the scenarios with up to 10,000 workers")

func size(usual, withFlag int) int {
	if *large {
		return withFlag
	}
	return usual
}

// counted counts the owners that are read from a table.
type counted struct {
	placement.Table[placement.ChainID, *placement.Owner]
	reads *int
}

func (c counted) Get(id placement.ChainID) (*placement.Owner, bool) {
	*c.reads++
	return c.Table.Get(id)
}

func (c counted) Ascend(from placement.ChainID, visit func(placement.ChainID, *placement.Owner) bool) {
	c.Table.Ascend(from, func(id placement.ChainID, o *placement.Owner) bool {
		*c.reads++
		return visit(id, o)
	})
}

// W11: what a worker's stop and another's expiry make the leader read does not grow with the pool.
func TestCostIsIndependentOfSize(t *testing.T) {
	reads := func(workers int) (n int) {
		r := started(t, 2*workers, workers)
		r.s.cfg.View = func() *fsm.View {
			v := *r.view()
			v.Owners = counted{v.Owners, &n}
			return &v
		}
		stop(r.workers[:1])
		silence(r.workers[1:2], true)
		r.until("both are gone", 2*lease, r.gone(r.workers[:2]...))
		return n
	}
	if few, many := reads(20), reads(200); few != many {
		t.Errorf("%d owners are read with 20 workers, %d with 200", few, many)
	}
}

// If the state no longer has the changes to follow, the leader reads all again, and leases go on.
func TestChangesWereCut(t *testing.T) {
	r := started(t, 6, 3)
	silent, ended := r.workers[0], r.workers[1]
	silent.silent = true
	r.ask(silent.Sync)
	r.run(time.Second)
	r.do(&fsm.ExpireLease{Incarnation: ended.Session})
	seen := *r.s.view
	seen.Revision = r.view().Revision + 1 // ChangedSince knows nothing of it either
	r.s.view = &seen
	justAfter(t, "expired", r.until("expired", lease, r.gone(silent)), lease-time.Second)
	if r.owned(r.workers[2]) != 6 || len(r.s.sessions) != 1 {
		t.Errorf("the last of %d workers owns %d chains", len(r.s.sessions), r.owned(r.workers[2]))
	}
}

// A new leader renews leases while it reads a large pool, and chooses only when it knows what all workers own.
func TestNewLeaderReadsInParts(t *testing.T) {
	r := started(t, readMax+2, 2)
	r.s = stewardOf(New(r.s.cfg))
	failed := release(r.workers[0], r.first(r.workers[0]))
	failed.Failure = "exit status 1"
	if r.ask(r.workers[1].Sync) != (sessions.Verdict{}) || r.ask(failed).Code != "" || r.vacant() != 1 {
		t.Errorf("while the leader reads, %d chains are vacant", r.vacant())
	}
	if r.run(2 * time.Second); r.s.index.Len() != 1+readMax+2 || !r.allOwned() {
		t.Errorf("the index has %d entries, and %d chains are vacant", r.s.index.Len(), r.vacant())
	}
}

// BenchmarkLeader measures the rules with ten chains per worker. Only the last two include the state machine.
func BenchmarkLeader(b *testing.B) {
	for _, workers := range []int{1000, 10_000} {
		r, next := started(b, 10*workers, workers), 0
		r.do(&fsm.PutPool{Pool: "d", OnDemand: true})
		r.start("d", 100)
		r.run(time.Second)
		run := func(name string, one func()) {
			b.Run(fmt.Sprintf("%s/workers=%d", name, workers), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					one()
				}
			})
		}
		syncs := make([]sessions.Sync, 100)
		run("100 renewals", func() {
			for i := range syncs {
				syncs[i], next = r.workers[next%workers].Sync, next+1
			}
			r.Clock++
			r.batch(sessions.Batch{Syncs: syncs})
		})
		run("idle pass", r.pass)
		run("hand-over and pass", func() {
			w := r.workers[next%workers]
			if next++; r.owned(w) > 0 {
				o := r.first(w)
				r.do(&fsm.HandOver{Chain: o.Chain, Cause: placement.YieldOperator})
				r.ask(release(w, o))
				r.pass()
			}
		})
		keys := make([]string, 100)
		run("100 first uses", func() {
			for i := range keys {
				keys[i], next = strconv.Itoa(next), next+1
			}
			r.use("d", keys...)
		})
	}
}
