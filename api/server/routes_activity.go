package server

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/story"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	activityStep    = 20 * time.Second // default length of an interval
	activityPeriod  = 2 * time.Hour    // default period
	intervalsMax    = limits.ActivityIntervals
	activityStepMax = 24 * time.Hour
)

type activityRead struct {
	ReadParams
	PeriodParams
	Step string `query:"step" doc:"length of an interval; default 20s"`
}

func (s *Server) addActivityRoute() {
	handle(s, route{method: http.MethodGet, path: "/v1/activity", id: "get-activity", summary: "Copies that came to nodes or left them, counted by interval; up to 20s old", kind: read, stale: true}, s.getActivity)
}

func (s *Server) getActivity(ctx context.Context, in *activityRead) (*api.Activity, error) {
	step, err := duration(in.Step, activityStep, activityStepMax)
	if err != nil || step < time.Millisecond {
		return nil, api.InvalidField("step", "step: %.40q is not a duration from 1ms to 24h", in.Step)
	}
	w, err := in.walk("")
	if err != nil {
		return nil, err
	}
	until := w.Until
	if until.IsZero() {
		until = time.Now()
	}
	if w.Since.IsZero() {
		w.Since = until.Add(-activityPeriod)
	}
	from := w.Since.Truncate(step).UTC()
	n := int(until.Sub(from)/step) + 1
	if n < 1 || n > intervalsMax {
		return nil, api.InvalidField("step", "step: %v makes %d intervals since %s, at most %d are allowed", step, n, from.Format(time.RFC3339), intervalsMax)
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	c := &s.activities
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last != nil && c.from.Equal(from) && c.until.Equal(w.Until) && c.step == step && time.Since(c.made) < activityStep {
		return c.last, nil
	}
	c.last, c.from, c.until, c.step, c.made = s.activity(v, w, from, step, n), from, w.Until, step, time.Now()
	return c.last, nil
}

// activityCache has the last answer, so that many open pages cost no more than one.
type activityCache struct {
	mu          sync.Mutex
	last        *api.Activity
	from, until time.Time
	step        time.Duration
	made        time.Time
}

// activity counts what the history has in n intervals.
func (s *Server) activity(v *fsm.View, w fsm.Walk, from time.Time, step time.Duration, n int) *api.Activity {
	a := activity{from: from, step: step, nodes: map[placement.NodeID]map[int][2]int{}}
	out := &api.Activity{From: from, Step: api.Seconds(step), Intervals: n, Nodes: map[string][]int{}}
	w.Since, w.Kind = from, fsm.ChangedRecords
	out.Gaps = newest(s, v, w, decisionsOf(v), func(r *story.Record) bool {
		goesOn, wanted := within(&w, r.Revision, r.Wall)
		if wanted && r.Verdict == placement.Accepted {
			a.add(r)
		}
		return goesOn
	})
	for id, counts := range a.nodes {
		for i := range n {
			if c, some := counts[i]; some {
				out.Nodes[string(id)] = append(out.Nodes[string(id)], i, c[0], c[1])
			}
		}
	}
	slices.Reverse(a.states)
	out.States = append([]api.StateChange{}, a.states...)
	return out
}

// activity counts decisions by node and interval.
type activity struct {
	from   time.Time
	step   time.Duration
	nodes  map[placement.NodeID]map[int][2]int // copies that came and left
	states []api.StateChange                   // newest first
}

func (a *activity) add(r *story.Record) {
	d := &r.Decision
	switch d.Kind {
	case placement.KindAssign, placement.KindOpenMove:
		a.count(r.Wall, d.To, 0)
	case placement.KindCallOff:
		a.count(r.Wall, d.To, 1)
	case placement.KindComplete, placement.KindDrop:
		a.count(r.Wall, d.From, 1)
	case fsm.KindNode:
		if r.IsCondition() {
			return // a condition is no state
		}
		a.states = append(a.states, api.StateChange{Node: string(d.To), State: string(d.Reason.Name), Was: r.Was(), At: api.Seconds(r.Wall.Sub(a.from))})
	default:
	}
}

// count adds a copy that came (0) or left (1).
func (a *activity) count(at time.Time, node placement.NodeID, which int) {
	if node == "" {
		return
	}
	if a.nodes[node] == nil {
		a.nodes[node] = map[int][2]int{}
	}
	i := int(at.Sub(a.from) / a.step)
	c := a.nodes[node][i]
	c[which]++
	a.nodes[node][i] = c
}
