package cluster

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When the leader's process dies and starts again at once, another node must win the election
// before any heartbeat times out, and must admit the new process without delay: until then,
// nobody gets the chains that the old one owned. The new process votes, too, so two candidates
// that start together could split the vote.
func TestLeaderRestarts(t *testing.T) {
	for _, size := range []int{3, 5} {
		inBubble(t, func(t *testing.T, w *world) {
			w.startAll(size, size)
			w.settle(size)
			w.until("all vote", time.Minute, func() bool { return len(w.voters(w.lead())) == size })
			for range 10 {
				old := w.settle(size)
				w.until("all run with the usual heartbeat", time.Minute, w.allRun(tuning.Harmless))
				advance(time.Second) // kill waits for a broadcast of the node's new metadata, which is no election
				term, process, began := old.node.Status().Term, old.nodeRecord(old.name).Incarnation, time.Now()
				old.kill()
				advance(50 * time.Millisecond)
				w.start(old.number(), size)
				w.until("a new leader", 10*time.Second, func() bool { l := w.leader(); return l != nil && l.node.Status().Term > term })
				elected := time.Since(began)
				if elected >= tuning.Shortest+10*time.Millisecond {
					t.Errorf("of %d: without a leader for %v", size, elected)
				}
				w.until("the new process is admitted", 10*time.Second, func() bool {
					return w.lead().nodeRecord(old.name).Incarnation != process
				})
				if took := time.Since(began); took > elected+50*time.Millisecond {
					t.Errorf("of %d: admitted %v after the election", size, took-elected)
				}
			}
		})
	}
}

// A node that stops, whether it leads or not, must ask for the next owners of its chains before it
// gives them back: each of them starts with the log entry that releases the chain.
func TestStopLeavesNoGap(t *testing.T) {
	withOwners(t, []float64{1, 1, 1}, 12, func(o *owners) {
		for _, leads := range []bool{false, true} {
			owner := o.owner(leads)
			before := o.lead().node.View().Revision
			owner.stop()
			o.owned(time.Second, owner.cfg.Node)
			granted, released := map[placement.ChainID]uint64{}, 0 // index of the entry
			o.lead().node.View().Decisions(0, func(r *placement.Record) bool {
				switch d := r.Decision; {
				case r.Revision <= before:
					return false
				case d.Kind == placement.KindGrant:
					granted[d.Chain] = r.Index
				case d.Kind == placement.KindRelease && d.From == owner.cfg.Node:
					if released++; granted[d.Chain] != r.Index {
						o.t.Errorf("chain %s was given back in entry %d, and got the next owner in %d", d.Chain, r.Index, granted[d.Chain])
					}
				}
				return true
			})
			if released == 0 {
				o.t.Error("nothing was given back")
			}
			o.start(owner.number(), 3, o.on)
			o.settle(3)
		}
	})
}
