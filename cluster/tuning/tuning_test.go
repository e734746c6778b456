package tuning

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/holdfast-cluster/holdfast/placement"
)

const ms = time.Millisecond

// The heartbeat that a voter reports must follow from its worst measurement, and the
// reason must name it.
func TestReport(t *testing.T) {
	for _, c := range []struct {
		m    Measurements
		want time.Duration
		why  string
	}{
		{Measurements{}, 150 * ms, "no measurement needs a longer one"},
		{Measurements{Write: 15 * ms, Trip: 15 * ms, Lag: 30 * ms}, 150 * ms, "no measurement needs a longer one"},
		{Measurements{Write: 52 * ms, Trip: 20 * ms, Peer: "n2"}, 600 * ms, "its slowest synced writes took 52ms"},
		{Measurements{Write: 5 * ms, Trip: 80 * ms, Peer: "n2"}, time.Second, "a round trip to n2 takes 80ms"},
		{Measurements{Lag: 41 * ms}, 300 * ms, "its timers fire up to 41ms late"},
		{Measurements{Write: 300 * ms}, 5 * time.Second, "its slowest synced writes took 300ms"},
		{Measurements{Write: time.Hour}, 5 * time.Second, "its slowest synced writes took 1h0m0s"},
	} {
		if got := c.m.Report(); got != (Report{c.want, c.why}) {
			t.Errorf("%+v: got %+v, want %v, %s", c.m, got, c.want, c.why)
		}
	}
}

// The steps must match docs/internals/rules.md#s17, and a lease must be a whole heartbeat timeout.
func TestSteps(t *testing.T) {
	want := []time.Duration{150 * ms, 300 * ms, 600 * ms, 1000 * ms, 2500 * ms, 5000 * ms}
	for i, step := range want {
		if got := Step(step); got != step {
			t.Errorf("step of %v: got %v", step, got)
		}
		if got := Lease(step); got != step {
			t.Errorf("lease of %v: got %v", step, got)
		}
		if got, next := Above(step), want[min(i+1, len(want)-1)]; got != next {
			t.Errorf("above %v: got %v, want %v", step, got, next)
		}
		if got, before := Below(step), want[max(i-1, 0)]; got != before {
			t.Errorf("below %v: got %v, want %v", step, got, before)
		}
		if got, next := Step(step+1), want[min(i+1, len(want)-1)]; got != next {
			t.Errorf("step of %v: got %v, want %v", step+1, got, next)
		}
	}
}

func votes(heartbeats ...time.Duration) []Vote {
	var all []Vote
	for i, h := range heartbeats {
		all = append(all, Vote{placement.NodeID([]string{"n1", "n2", "n3"}[i]), Report{h, "why"}})
	}
	return all
}

func at(d time.Duration) placement.Time { return placement.Time(d) }

// The heartbeat must rise at once to the longest vote. It must fall to what is needed after a quiet
// time: a short one if it makes leases longer, else ten minutes.
func TestNext(t *testing.T) {
	var r Rule
	step := func(now, force, since time.Duration, missing bool, all []Vote, want time.Duration, why string) {
		t.Helper()
		if got, text := r.Next(at(now), force, 150*ms, at(since), all, missing); got != want || text != why {
			t.Errorf("at %v with %v: got %v, %q, want %v, %q", now, force, got, text, want, why)
		}
	}
	step(0, 0, 0, false, votes(150*ms, 150*ms), 150*ms, "n1: why")
	step(time.Second, 150*ms, 0, false, votes(150*ms, 2500*ms, 600*ms), 2500*ms, "n2: why")
	lower := votes(150*ms, 300*ms, 150*ms)
	step(time.Minute, 2500*ms, time.Second, false, lower, 2500*ms, "")
	step(70*time.Second-1, 2500*ms, time.Second, false, lower, 2500*ms, "")
	step(70*time.Second, 2500*ms, time.Second, false, lower, 300*ms, "for 10s the majority needed no more (n2: why)")
	step(12*time.Minute, 600*ms, 11*time.Minute, false, lower, 600*ms, "")
	step(15*time.Minute, 600*ms, 11*time.Minute, true, votes(150*ms), 600*ms, "") // one is missing, so the ten minutes start again
	step(16*time.Minute, 600*ms, 11*time.Minute, false, lower, 600*ms, "")
	step(25*time.Minute, 600*ms, 11*time.Minute, false, lower, 600*ms, "")
	step(26*time.Minute, 600*ms, 11*time.Minute, false, lower, 300*ms, "for 10m0s the majority needed no more (n2: why)")
	var first Rule
	if got, why := first.Next(at(0), 0, time.Second, at(0), votes(150*ms), false); got != time.Second || why != "the leader was elected with it" {
		t.Errorf("nothing committed, raft runs with 1s: got %v, %s", got, why)
	}
}

// A voter must ask for as long a heartbeat as leaves the lease as it is, unless it needs more.
func TestAtLeast(t *testing.T) {
	for lease, want := range map[time.Duration]time.Duration{
		time.Second: Shortest, 2 * time.Second: 300 * ms, 3600 * ms: Harmless, time.Hour: Harmless,
	} {
		if got := (Measurements{}).Report().AtLeast(lease); got.Heartbeat != want {
			t.Errorf("with a lease of %v: %v, want %v", lease, got, want)
		}
		if slow := (Report{time.Second, "why"}); slow.AtLeast(lease) != slow {
			t.Errorf("with a lease of %v, %v has become %v", lease, slow, slow.AtLeast(lease))
		}
	}
}

// For any votes, the heartbeat must be one of the steps, must not be below the longest
// vote, and must not fall before its quiet time has passed. The test
// uses random votes at random times.
func TestNextProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var r Rule
		now, force, since := placement.Time(0), Shortest, placement.Time(0)
		for range rapid.IntRange(1, 60).Draw(t, "passes") {
			now = now.Add(time.Duration(rapid.IntRange(1, 400).Draw(t, "seconds")) * time.Second)
			longest := time.Duration(0)
			var all []Vote
			for range rapid.IntRange(1, 3).Draw(t, "votes") {
				m := Measurements{Write: time.Duration(rapid.IntRange(0, 200).Draw(t, "ms")) * ms}
				all = append(all, Vote{"n", m.Report()})
				longest = max(longest, m.Report().Heartbeat)
			}
			next, _ := r.Next(now, force, force, since, all, rapid.Bool().Draw(t, "missing"))
			switch {
			case next != Step(next), next < longest:
				t.Fatalf("%v with votes up to %v", next, longest)
			case next < force && (now.Sub(since) < LowerSoonAfter || force <= Harmless && now.Sub(since) < LowerAfter):
				t.Fatalf("from %v to %v after %v", force, next, now.Sub(since))
			}
			if next != force {
				force, since = next, now
			}
		}
	})
}

// One stall must not count, however many writes have waited for it. A second one must, for a while.
func TestRepeatedMax(t *testing.T) {
	var r RepeatedMax
	for _, step := range []struct{ at, took, want time.Duration }{
		{0, 2 * ms, 0},
		{1000 * ms, 400 * ms, 2 * ms},
		{1001 * ms, 390 * ms, 2 * ms},
		{5000 * ms, 300 * ms, 300 * ms},
		{3 * time.Minute, 500 * ms, 0},
	} {
		at := time.Unix(1e9, 0).Add(step.at)
		if r.Add(at, step.took); r.Get(at) != step.want {
			t.Errorf("after %v at %v: %v, want %v", step.took, step.at, r.Get(at), step.want)
		}
	}
}

// A slow minority must not count, unless it is needed for a majority.
func TestMajority(t *testing.T) {
	all := votes(5000*ms, 150*ms, 300*ms)
	for voters, want := range map[int]time.Duration{3: 300 * ms, 4: 5000 * ms, 5: 5000 * ms, 7: 5000 * ms} {
		if got := LongestOf(Majority(all, voters)).Heartbeat; got != want {
			t.Errorf("three answers of %d voters: %v, want %v", voters, got, want)
		}
	}
}

// Each rise soon after a fall must double the quiet time, and a calm while must reset it.
func TestPatience(t *testing.T) {
	var p Patience
	for i, step := range []struct{ now, committed, want time.Duration }{
		{time.Minute, Longest, LowerSoonAfter},
		{2 * time.Minute, Shortest, LowerSoonAfter},
		{3 * time.Minute, Longest, 2 * LowerSoonAfter},
		{4 * time.Minute, Harmless, 2 * LowerSoonAfter},
		{5 * time.Minute, time.Second, 4 * LowerSoonAfter},
		{6 * time.Minute, Longest, 4 * LowerSoonAfter},
		{7 * time.Minute, time.Second, 4 * LowerSoonAfter},
		{8 * time.Minute, Longest, 8 * LowerSoonAfter},
		{9 * time.Minute, Shortest, 8 * LowerSoonAfter},
		{time.Hour, Longest, LowerSoonAfter},
	} {
		if got := p.Observe(step.now, step.committed); got != step.want {
			t.Errorf("step %d: %v, want %v", i, got, step.want)
		}
	}
}
