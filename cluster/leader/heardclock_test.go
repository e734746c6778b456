package leader

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A new leader continues only the clock that wrote the last entry, and a node that hears nothing for
// an hour counts 2 s of it.
func TestHeardClock(t *testing.T) {
	const second = placement.Time(time.Second)
	view := &fsm.View{}
	view.Term = 5
	view.Lineage = "ours"
	view.Now = 10 * second
	for name, c := range map[string]struct {
		heard          rpc.ClockReading
		resumes, shows placement.Time
	}{
		"last leader":        {rpc.ClockReading{Term: 5, Lineage: "ours", Now: 60 * second}, 60, 62},
		"before its entry":   {rpc.ClockReading{Term: 5, Lineage: "ours", Now: 3 * second}, 10, 10},
		"deposed leader":     {rpc.ClockReading{Term: 4, Lineage: "ours", Now: 60 * second}, 10, 10},
		"this node lags":     {rpc.ClockReading{Term: 6, Lineage: "ours", Now: 60 * second}, 10, 62},
		"before the restore": {rpc.ClockReading{Term: 5, Lineage: "other", Now: 60 * second}, 10, 10},
		"older build":        {rpc.ClockReading{}, 10, 10},
	} {
		var elapsed time.Duration
		l := New(Config{Elapsed: func() time.Duration { return elapsed }})
		l.HearClock(c.heard)
		elapsed = time.Hour
		if got := l.clockStartTime(view); got != c.resumes*second {
			t.Errorf("%s: resumes at %v s, want %d", name, got.Seconds(), c.resumes)
		}
		if got := l.ClusterTime(view); got != c.shows*second {
			t.Errorf("%s: shows %v s, want %d", name, got.Seconds(), c.shows)
		}
	}
}
