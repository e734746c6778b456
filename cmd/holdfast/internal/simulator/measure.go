package simulator

import (
	"math"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A run ends when nothing has been decided for so many cooldowns. A shorter
// cooldown counts as cooldownMin.
const (
	quietCooldowns = 3
	cooldownMin    = time.Minute
)

// measurements is what has been measured of a run so far.
type measurements struct {
	result  Result
	counted placement.Revision // decisions up to here are in the result
	pending int                // events and drains still to come
	event   placement.Time     // when the last event happened
	active  placement.Time     // when something last happened or was decided
	moving  placement.Time     // when a move was last open, or a repair was held back
	lacking placement.Time     // when a chain last lacked a copy
	before  int                // moves before the last event
}

// gauge is the state of the chains now.
type gauge struct {
	chains, copies     int
	under, unavailable int
	open               Counts // moves that copy bytes or hold a budget
	moving             int    // chains with an open move in any phase, or a copy that is being made
}

// add counts a chain as it is in a view, sign times.
func (g *gauge) add(v *fsm.View, id placement.ChainID, sign int) {
	if v == nil || v.Chain(id) == nil {
		return
	}
	c := v.Chain(id)
	g.chains += sign
	g.copies += sign * c.Spec.Desired
	live := v.LiveCount(c)
	if live < c.Spec.Desired {
		g.under += sign
	}
	if live == 0 {
		g.unavailable += sign
	}
	if len(c.Moves) > 0 || slices.ContainsFunc(c.Holders, func(h placement.Holder) bool { return h.Phase == placement.Pulling }) {
		g.moving += sign
	}
	for i := range c.Moves {
		if m := &c.Moves[i]; fsm.Booked(m) || m.Unbudgeted {
			g.open.add(m.Cause, sign)
		}
	}
}

// beginMeasuring forgets what the setup did.
func (w *world) beginMeasuring() {
	w.measured = measurements{
		result:  Result{Name: w.scenario.Name, Seed: w.scenario.Seed, Events: []Mark{}, Notes: append(w.scenario.warnings(), w.scenario.notes...)},
		counted: w.Machine.View().Decided(), event: w.Clock, active: w.Clock, lacking: w.Clock,
	}
	w.sample()
}

// quiet reports whether nothing has been decided for three cooldowns, and no event or repair is left
// that could change that. No move may have been open for one cooldown: its end can make room for others.
// No average of a load may still be on its way.
func (w *world) quiet() bool {
	m, v := &w.measured, w.Machine.View()
	cooldown := max(v.Config.Cooldown, cooldownMin)
	if v.Owners != nil {
		cooldown = max(cooldown, v.Config.OwnerCooldown)
	}
	return m.pending == 0 && w.gauge.moving == 0 &&
		w.Clock.Sub(m.moving) >= cooldown && w.Clock.Sub(m.active) >= quietCooldowns*cooldown && !w.repairWaits() &&
		w.loadsSettled()
}

// repairWaits reports whether a repair pause or a repair delay is still running.
func (w *world) repairWaits() bool {
	v := w.Machine.View()
	return v.RepairPause != nil || slices.ContainsFunc(w.nodes, func(n *node) bool {
		u := v.Usage(n.id)
		return !n.up && u.Lost < u.Ready+u.Pulling+u.Dropping
	})
}

// measureDecisions counts the decisions since the last call.
func (w *world) measureDecisions() {
	m, v := &w.measured, w.Machine.View()
	v.Decisions(0, func(r *placement.Record) bool {
		if r.Revision <= m.counted {
			return false
		}
		if r.Verdict == placement.Accepted {
			m.active = w.Clock
			m.count(v, &r.Decision)
		}
		return true
	})
	m.counted = v.Decided()
	if w.gauge.under > 0 {
		m.lacking = w.Clock
	}
	p := &m.result.Peak
	p.Open, p.Under, p.Unavailable = max(p.Open, w.gauge.open.Total), max(p.Under, w.gauge.under), max(p.Unavailable, w.gauge.unavailable)
}

func (m *measurements) count(v *fsm.View, d *placement.Decision) {
	switch d.Kind {
	case placement.KindComplete:
		m.result.Moves.add(d.Cause, 1)
		if c := v.Chain(d.Chain); c != nil {
			m.result.Bytes += v.SizeOf(c)
		}
	case placement.KindCallOff:
		m.result.CalledOff.add(d.Cause, 1)
	case placement.KindHandOver:
		m.result.HandOvers++
	case placement.KindDrop:
		m.result.Surplus++
	default:
	}
}

// mark begins the time after an event.
func (w *world) mark(name string) {
	m := &w.measured
	m.pending--
	m.event, m.active, m.lacking, m.before = w.Clock, w.Clock, w.Clock, m.result.Moves.Total
	m.result.Events = append(m.result.Events, Mark{Seconds: w.seconds(), Name: name})
}

// endMark measures the effect of the last event.
func (w *world) endMark() {
	m := &w.measured
	if n := len(m.result.Events); n > 0 {
		e := &m.result.Events[n-1]
		e.Moves, e.RefillSeconds = m.result.Moves.Total-m.before, w.sinceEvent(m.lacking, w.gauge.under == 0)
	}
}

// seconds returns the time since the start of the scenario.
func (w *world) seconds() float64 { return inSeconds(w.Clock.Sub(w.start)) }

func inSeconds(d time.Duration) float64 {
	return float64(d.Round(time.Millisecond).Milliseconds()) / 1000
}

// sinceEvent returns the seconds from the last event to t, or nil.
func (w *world) sinceEvent(t placement.Time, ok bool) *float64 {
	if !ok {
		return nil
	}
	s := inSeconds(max(t.Sub(w.measured.event), 0))
	return &s
}

func (w *world) sample() {
	loads := utilisation(w.Machine.View(), w.realLoads())
	s := Sample{Seconds: w.seconds(), Nodes: len(loads), Open: w.gauge.open, Under: w.gauge.under, Unavailable: w.gauge.unavailable}
	if len(loads) > 0 {
		s.Min, s.Max = slices.Min(loads), slices.Max(loads)
	}
	for _, u := range loads {
		s.StdDev += (u - 1) * (u - 1) / float64(len(loads))
	}
	s.StdDev = math.Sqrt(s.StdDev)
	w.measured.result.Samples = append(w.measured.result.Samples, s)
}

// utilisation returns the weight per capacity of each node that may be given
// copies, relative to the mean.
func utilisation(v *fsm.View, measured map[placement.NodeID]int64) []float64 {
	var nodes []*placement.Node
	plain := &placement.Chain{Spec: &placement.Spec{}}
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if v.EligibleTarget(plain, id).OK() {
			nodes = append(nodes, n)
		}
		return true
	})
	loads, sum, capacity := make([]float64, len(nodes)), 0.0, loadCapacity(nodes)
	for i, n := range nodes {
		loads[i] = float64(realWeight(v, n.ID, measured[n.ID])) / capacity(n)
		sum += loads[i]
	}
	for i := range loads {
		if sum > 0 {
			loads[i] *= float64(len(loads)) / sum
		} else {
			loads[i] = 1
		}
	}
	return loads
}

// loadCapacity returns the function by which the loads of some nodes are compared: their load
// capacities if all have one, else their disks if all have a size. Otherwise all count alike.
func loadCapacity(nodes []*placement.Node) func(*placement.Node) float64 {
	for _, capacity := range []func(*placement.Node) float64{
		func(n *placement.Node) float64 { return n.LoadCapacity.Float() },
		func(n *placement.Node) float64 { return float64(n.CapacityBytes) },
	} {
		if !slices.ContainsFunc(nodes, func(n *placement.Node) bool { return capacity(n) == 0 }) {
			return capacity
		}
	}
	return func(*placement.Node) float64 { return 1 }
}

// finish completes the result.
func (w *world) finish() *Result {
	w.endMark()
	w.sample()
	m, r := &w.measured, &w.measured.result
	r.Nodes, r.Chains, r.Copies = w.Machine.View().Nodes.Len(), w.gauge.chains, w.gauge.copies
	r.SimulatedSeconds, r.Quiet, r.Refilled = w.seconds(), w.quiet(), w.gauge.under == 0
	r.RestSeconds, r.RefillSeconds = w.sinceEvent(m.active, r.Quiet), w.sinceEvent(m.lacking, r.Refilled)
	r.PerNode, r.Sharing, r.Vacant = w.nodeResults(), sharing(w.Machine.View()), w.Machine.View().OwnedOn("").Len()
	return r
}
