package simulator

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Comparison is what the rebalancer costs and gains under a file of loads.
type Comparison struct {
	With    Outcome `json:"with_rebalancer"`
	Without Outcome `json:"without_rebalancer"`
}

// Outcome sums up a run. The busiest node is the Max of the samples while the file plays.
type Outcome struct {
	Moves          int     `json:"moves"` // of all causes
	Bytes          int64   `json:"bytes_moved"`
	BusiestAverage float64 `json:"busiest_average"` // over time
	BusiestPeak    float64 `json:"busiest_peak"`
}

// compare runs s without the rebalancer, and compares that with r, the result of s.
func compare(ctx context.Context, s *Scenario, r *Result) (*Comparison, error) {
	baseline, err := run(ctx, s.withoutRebalancer(), nil)
	if err != nil {
		return nil, fmt.Errorf("without the rebalancer: %w", err)
	}
	// After the file, each run ends when it is quiet. Only the time before is the same for both.
	until := inSeconds(min(s.Loads.trace.Length(), s.Duration.Duration))
	return &Comparison{With: r.outcome(until), Without: baseline.outcome(until)}, nil
}

// withoutRebalancer returns a copy of s in which balance_moves_max is 0 throughout.
func (s *Scenario) withoutRebalancer() *Scenario {
	off := func(config map[string]any) map[string]any {
		changed := map[string]any{}
		maps.Copy(changed, config)
		maps.DeleteFunc(changed, func(key string, _ any) bool { // a key has several spellings
			return strings.EqualFold(strings.ReplaceAll(key, "_", ""), "balancemovesmax")
		})
		changed["balance_moves_max"] = "0"
		return changed
	}
	c := *s
	c.Config = off(s.Config)
	c.Events = slices.Clone(s.Events)
	for i, e := range c.Events {
		if e.Config != nil {
			c.Events[i].Config = off(e.Config)
		}
	}
	return &c
}

// outcome sums up r, with the samples before until, in seconds. Each counts until the next one, so
// the extra samples at events do not distort the average.
func (r *Result) outcome(until float64) Outcome {
	o := Outcome{Moves: r.Moves.Total, Bytes: r.Bytes}
	for i, s := range r.Samples[:len(r.Samples)-1] {
		if s.Seconds < until {
			share := (min(r.Samples[i+1].Seconds, until) - s.Seconds) / until
			o.BusiestAverage += s.Max * share
			o.BusiestPeak = max(o.BusiestPeak, s.Max)
		}
	}
	return o
}
