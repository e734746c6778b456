package replicamodel

import (
	"cmp"
	"flag"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
)

var long = flag.Duration("long", 0, "try new schedules for so long, and search larger worlds")

// flaw is a way to break one rule.
type flaw int

const (
	none flaw = iota
	attachOutsider
	leaveWhileAttached
	leaveUnconfirmed
	noteBeforeDetach
	attachAfterAsking
	leaveUnderEndedToken
	leaveAtAnyRevision
	grantDropsPrimary
	positionsWithoutSeals
	oneSealLess
	earlierSeals
	sealBeforeEnd
	promoteUnchecked
	offsetsOnly
	serveBeforeToken
	sealOnDisk
	primaryResumes
	successorAlways
	emptiedLeaves
	emptiedHasPosition
	halfFullHasPosition
	newCopyIsLost
	resyncEmptiesFirst
)

// worldOf returns the world of a schedule.
func worldOf(seed uint64) world {
	shapes := [...][3]int{{3, 3, 1}, {4, 3, 1}, {4, 4, 1}, {5, 3, 1}, {3, 3, 2}, {4, 4, 2}, {5, 4, 2}}
	shape := shapes[seed%uint64(len(shapes))]
	return world{machines: shape[0], copies: shape[1], acks: shape[2], limit: counts{writes: 6, ends: 5, restarts: 3, changes: 6}}
}

func (m *model) args(of *step) int {
	if of.args == peer {
		return m.machines
	}
	return of.args
}

// schedule takes random steps, and returns the first promise that breaks, with the steps up to there. In each
// phase of a schedule, other kinds of steps are rare or wait, and other machines stand still.
func schedule(seed uint64, f flaw) (broken, trace string) {
	w := worldOf(seed)
	w.flaw = f
	m, r := newModel(w), rand.New(rand.NewPCG(seed, 0))
	s := created()
	if r.IntN(4) > 0 {
		s = m.serving()
	}
	type move struct {
		*step
		x, arg int
	}
	var taken []move
	var urn []*step
	var slow group
	for try := 0; try < 1500 && broken == ""; try++ {
		if try%100 == 0 {
			urn, slow = fill(urn[:0], r), group(r.Uint32()&r.Uint32())
		}
		next := move{step: urn[r.IntN(len(urn))], x: r.IntN(m.machines)}
		if next.args == peer && r.IntN(4) > 0 { // only a primary has peers
			next.x = int(s.now().primary)
		}
		if slow.has(next.x) {
			continue
		}
		next.arg = r.IntN(m.args(next.step))
		before := s
		if !next.do(m, &s, next.x, next.arg) || s == before {
			continue
		}
		taken = append(taken, next)
		broken = m.unsafe(&s)
		if s.confirmed != before.confirmed || s.last != before.last || s.standings != before.standings || s.losses != before.losses {
			broken = cmp.Or(broken, m.unsafeAfterFailover(s))
		}
		if len(taken)%16 == 0 && (f == none || f == newCopyIsLost) {
			broken = cmp.Or(broken, m.unavailable(&s))
		}
	}
	if broken == "" {
		return "", ""
	}
	var text strings.Builder
	for _, t := range taken {
		fmt.Fprintf(&text, " %s(%d,%d)", t.name, t.x, t.arg)
	}
	return broken, fmt.Sprintf("seed %d, %v:%s", seed, w, &text)
}

// fill adds lots for the steps of a phase.
func fill(urn []*step, r *rand.Rand) []*step {
	for i := range steps {
		for range [...]int{0, 1, 2, 4}[r.IntN(4)] * steps[i].lots {
			urn = append(urn, &steps[i])
		}
	}
	return append(urn, &steps[r.IntN(len(steps))])
}

// Under R1 to R6, no random schedule loses a confirmed write, and one dead machine never stops a chain
// with k + 2 machines.
func TestSchedules(t *testing.T) {
	first, count, began := uint64(0), uint64(sweep.Seeds(700, 10_000)), time.Now()
	if *long > 0 {
		first = rand.Uint64N(1 << 48)
	}
	seed := first
	for ; seed < first+count || time.Since(began) < *long; seed++ {
		if broken, trace := schedule(seed, none); broken != "" {
			t.Fatalf("%s\n%s", broken, trace)
		}
	}
	t.Logf("%d schedules from seed %d", seed-first, first)
}

// No order of steps in a small world breaks a promise.
func TestEveryState(t *testing.T) {
	worlds := []world{{3, 3, 1, counts{writes: 1, ends: 1}, none}}
	if sweep.All() || *long > 0 {
		worlds = append(worlds,
			world{3, 3, 1, counts{writes: 1, ends: 1, changes: 1}, none},
			world{3, 3, 1, counts{writes: 1, ends: 1, restarts: 1}, none})
	}
	if *long > 0 {
		worlds = append(worlds,
			world{3, 3, 1, counts{writes: 1, ends: 2}, none},
			world{4, 4, 2, counts{writes: 1, ends: 1}, none},
			world{3, 3, 1, counts{writes: 1, ends: 1, restarts: 1, changes: 1}, none})
	}
	for _, w := range worlds {
		states, broken := search(w)
		if t.Logf("%v, %+v: %d states", w, w.limit, states); broken != "" {
			t.Errorf("%v, %+v: %s", w, w.limit, broken)
		}
	}
	flawed := worlds[0]
	flawed.flaw = oneSealLess
	if _, broken := search(flawed); broken != primaryLacks {
		t.Errorf("with one seal less, the search finds %q", broken)
	}
}

// search visits all states that follow the first grant, until one breaks a promise. It remembers only their hashes.
func search(w world) (states int, broken string) {
	m, seed, seen := newModel(w), maphash.MakeSeed(), map[uint64]bool{}
	for open := []state{m.serving()}; len(open) > 0 && broken == ""; {
		from := open[len(open)-1]
		open = open[:len(open)-1]
		broken = cmp.Or(m.unsafe(&from), m.unavailable(&from))
		s := from
		for i := range steps {
			for n := range m.machines * m.args(&steps[i]) {
				if !steps[i].do(m, &s, n%m.machines, n/m.machines) || s == from {
					continue
				}
				if hash := maphash.Comparable(seed, s); !seen[hash] {
					seen[hash], open = true, append(open, s)
				}
				s = from
			}
		}
	}
	return len(seen), broken
}

// Each of R1 to R6 is needed: with any part of one left out, a schedule breaks a promise that it otherwise
// keeps. The search begins at a seed that is known to do so. After a change of the model it takes longer,
// and logs the new seeds.
func TestFlaws(t *testing.T) {
	for _, c := range []struct {
		name string
		flaw flaw
		seed uint64
	}{
		{"R1: a copy is attached before it enters", attachOutsider, 6},
		{"R1: a member leaves while it is attached", leaveWhileAttached, 5},
		{"R1: a member leaves before k others have all", leaveUnconfirmed, 89},
		{"R1: the offset is noted before the member is detached", noteBeforeDetach, 183},
		{"R1: a member is attached again after the request", attachAfterAsking, 187},
		{"R1: a member leaves under a token that has ended", leaveUnderEndedToken, 527},
		{"R1: a member leaves at a later revision", leaveAtAnyRevision, 10853},
		{"R1: a failover drops the old primary", grantDropsPrimary, 1},
		{"R2: positions count without seals", positionsWithoutSeals, 103},
		{"R2: one seal less is enough", oneSealLess, 1},
		{"R2: seals of earlier tokens count", earlierSeals, 1},
		{"R2: a replica seals before the end is committed", sealBeforeEnd, 173},
		{"R2: the winner does not check its position", promoteUnchecked, 5},
		{"R3: only offsets are compared", offsetsOnly, 97},
		{"R3: a primary serves before k have its token", serveBeforeToken, 2717},
		{"R4: a seal vanishes with its disk", sealOnDisk, 179},
		{"R4: a primary goes on after a restart", primaryResumes, 0},
		{"R5: the successor wins although it lags", successorAlways, 1},
		{"R6: an emptied member leaves", emptiedLeaves, 5},
		{"R6: an emptied member has a position", emptiedHasPosition, 5},
		{"R6: a half full member has a position", halfFullHasPosition, 728},
		{"R6: a new copy has no position", newCopyIsLost, 9},
		{"R6: a full sync first empties the copy", resyncEmptiesFirst, 56},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := c.seed; seed < c.seed+100_000; seed++ {
				if broken, trace := schedule(seed, c.flaw); broken != "" {
					t.Logf("%s\n%s", broken, trace)
					if broken, trace := schedule(seed, none); broken != "" {
						t.Errorf("also without the flaw: %s\n%s", broken, trace)
					}
					return
				}
			}
			t.Error("no schedule breaks a promise")
		})
	}
}
