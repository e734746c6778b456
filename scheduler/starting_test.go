package scheduler_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// W16: the load of starting chains moves no chain, and the explanation says so.
func TestW16ExplainsStartingChains(t *testing.T) {
	p := newScoredPool(t, 6, scorer.New(), named("a", "b")...)
	if gate := p.stopsAt(); gate != "" {
		t.Fatalf("beside running chains, the move stops at %q", gate)
	}
	p.facts.Starting = []placement.ChainID{"p-1", "p-2", "p-3", "p-4", "p-5"}
	e, _ := scheduler.ExplainInPool(p.input(), "p-0", "")
	got := fmt.Sprint(e.Gates)
	if p.stopsAt() != scheduler.GateLasting || !strings.Contains(got, "chains that have just been started") {
		t.Errorf("beside starting chains, the gates are %s", got)
	}
	if moves := p.evict(); len(moves) > 0 {
		t.Errorf("%d chains move", len(moves))
	}
}

// W16: many starting chains make a difference of workers look like chance, but not after a worker has returned.
func TestW16UncordonBesideStartingChains(t *testing.T) {
	for _, hasReturned := range []bool{false, true} {
		p := newScoredPool(t, 9, scorer.New(), named("a", "b")...)
		p.facts.Starting = []placement.ChainID{"p-6", "p-7", "p-8"}
		p.Clock = p.Clock.Add(time.Minute)
		if hasReturned {
			p.facts.Arrived = p.Clock
		}
		if moves := p.evict(); (len(moves) > 0) != hasReturned {
			t.Errorf("a worker has returned: %v; %d chains move", hasReturned, len(moves))
		}
	}
}
