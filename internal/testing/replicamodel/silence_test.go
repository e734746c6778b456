package replicamodel

import (
	"hash/maphash"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

func newLeaseWorld(machines, copies, acks int, events uint8, l lapse) leaseWorld {
	m := newModel(world{machines: machines, copies: copies, acks: acks})
	m.chain.Spec = new(placement.Spec)
	return leaseWorld{model: m, lapse: l, events: events}
}

// search visits all states in which the primary may serve, until a second one can have the chain too.
func (w leaseWorld) search() (states int, overlap bool) {
	seed := maphash.MakeSeed()
	seen := map[uint64]bool{}
	all := leaseSteps()
	for open := []leaseState{w.first()}; len(open) > 0; open = open[1:] {
		from := &open[0]
		if w.overlaps(from) {
			return len(seen), true
		}
		var s leaseState
		for _, step := range all {
			for x := range w.machines {
				s = *from
				if step.isEvent {
					s.events++
				}
				// After a gap, the primary stops for good.
				if s.events > w.events || !step.do(w, &s, x) || (s.now.ended && s.lease == 0) {
					continue
				}
				hash := maphash.Comparable(seed, s)
				if !seen[hash] {
					seen[hash] = true
					open = append(open, s)
				}
			}
		}
	}
	return len(seen), false
}

// R11: in no order of steps can a chain be granted, also by force, while its last primary has a lease from members.
func TestNoTwoPrimariesServe(t *testing.T) {
	worlds := []leaseWorld{newLeaseWorld(3, 3, 1, 2, noLapse), newLeaseWorld(3, 2, 1, 2, noLapse)}
	if sweep.All() || *long > 0 {
		worlds = append(worlds, newLeaseWorld(4, 4, 2, 2, noLapse), newLeaseWorld(4, 3, 1, 2, noLapse))
	}
	if *long > 0 {
		worlds = append(worlds, newLeaseWorld(3, 3, 1, 4, noLapse), newLeaseWorld(4, 4, 1, 3, noLapse))
	}
	for _, w := range worlds {
		states, overlap := w.search()
		t.Logf("%v, %d events: %d states", w.world, w.events, states)
		if overlap {
			t.Errorf("%v: two primaries may serve", w.world)
		}
	}
}

// Each part of R11 is needed: without it, two primaries may serve.
func TestLapses(t *testing.T) {
	for _, c := range []struct {
		name   string
		lapse  lapse
		acks   int
		events uint8
	}{
		{"a seal counts before the last renewal has run out", sealCountsAtOnce, 1, 0},
		{"a member renews a token that has ended", renewsAfterEnd, 1, 0},
		{"a member renews before it has read the present state", renewsBeforeCurrent, 1, 1},
		{"one renewal less is enough", oneRenewalLess, 2, 0},
		{"a member that restarts assumes no renewal", restartForgets, 1, 1},
		{"it assumes one of the present lease_ttl", restartTrustsLease, 1, 2},
		{"it assumes none after on_silence has changed", restartTrustsSetting, 1, 2},
		{"a new process of the old primary's node does not wait", oldPrimaryDoesNotWait, 1, 1},
		{"an empty machine with its name seals for the old primary", blankPrimaryCounts, 1, 1},
		{"a primary asks without writing to its disk", primarySkipsDisk, 1, 1},
		{"a member renews without writing to its disk", memberSkipsDisk, 1, 1},
		{"a member that is leaving renews", leavingRenews, 1, 1},
		{"a member leaves while its renewal counts", leavesWhileCounted, 1, 1},
	} {
		if _, overlap := newLeaseWorld(3, 3, c.acks, c.events, c.lapse).search(); !overlap {
			t.Errorf("no harm is found if %s", c.name)
		}
	}
}
