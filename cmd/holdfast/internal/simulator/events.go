package simulator

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// What happens to a drained node when it is empty.
const (
	thenStay     = "stay"
	thenUncordon = "uncordon"
	thenRemove   = "remove"
)

// How the leader treats a node that does not answer.
const (
	deadAfter   = 2 * time.Second  // until a suspect node is dead
	absentEvery = 10 * time.Second // between two looks at a node in maintenance
)

// happen does an event of the scenario.
func (w *world) happen(e *Event) error {
	w.sample()
	w.endMark()
	if err := w.change(e); err != nil {
		return fmt.Errorf("the event %q: %w", e.Name, err)
	}
	w.mark(e.Name)
	w.sample()
	w.planBy(w.Clock)
	return each(w.nodes, w.markLost) // the event may have changed a repair delay
}

func (w *world) change(e *Event) error {
	switch {
	case e.Add != nil:
		err := w.addNodes(e.Add.group, e.Add.Count)
		w.measureLoad()
		return err
	case e.Lose != nil:
		return each(w.pick(e.Lose, true), w.lose)
	case e.Return != nil:
		return each(w.pick(e.Return, false), w.boot)
	case e.Drain != nil:
		w.drains = append(w.drains, &drain{order: e.Drain, waiting: w.pick(&e.Drain.Pick, true)})
		w.measured.pending++
		return nil
	case e.Uncordon != nil:
		return each(w.pick(e.Uncordon, true), func(n *node) error { return w.order(eligibility(n, placement.Eligible)) })
	case e.Weight != nil:
		weight, _ := placement.ScoreOf(e.Weight.Weight)
		return each(w.pick(&e.Weight.Pick, true), func(n *node) error { return w.order(&fsm.SetWeight{Node: n.id, Weight: weight}) })
	case e.Config != nil:
		cfg, err := override(w.Machine.View().Config, e.Config)
		if err != nil {
			return err
		}
		return w.order(fsm.NewPutConfig(cfg))
	case e.Noise != nil:
		w.noise = e.Noise
		w.measureLoad()
		w.measureNoise()
		return nil
	case e.Put != nil:
		return w.putChains(e.Put)
	case e.Delete != nil:
		return w.deleteChains(e.Delete)
	case e.Drift != nil:
		return w.beginDrift(e.Drift)
	case e.Load != nil:
		return w.changeLoads(e.Load)
	case e.Grow != nil:
		return w.beginGrowth(e.Grow)
	}
	return w.order(&fsm.ResumeRepair{})
}

// order commits what an operator wants.
func (w *world) order(bodies ...fsm.Body) error {
	var ops []fsm.Op
	for _, b := range bodies {
		ops = append(ops, fsm.Op{Actor: "scenario", Reason: "scenario", Body: b})
	}
	_, err := w.Do(ops...)
	return err
}

func eligibility(n *node, e placement.Eligibility) fsm.Body {
	return &fsm.SetEligibility{Node: n.id, Eligibility: e}
}

func each(nodes []*node, do func(*node) error) error {
	for _, n := range nodes {
		if err := do(n); err != nil {
			return err
		}
	}
	return nil
}

// pick returns the members that p selects of those that are up, or down.
func (w *world) pick(p *Pick, up bool) []*node {
	var list []*node
	for _, n := range w.nodes {
		if n.up == up && w.Machine.View().Node(n.id) != nil && p.matches(n) && (p.Count == 0 || len(list) < p.Count) {
			list = append(list, n)
		}
	}
	return list
}

func (p *Pick) matches(n *node) bool {
	return (p.Group == "" || p.Group == n.group.Name) && (p.Zone == "" || p.Zone == n.self.Zone) &&
		(p.Rack == "" || p.Rack == n.self.Rack) && (len(p.Nodes) == 0 || slices.Contains(p.Nodes, string(n.id)))
}

// lose lets a node crash. The leader's probes notice it.
func (w *world) lose(n *node) error {
	n.crash()
	w.expireLater(n.incarnation)
	w.dieLater(n)
	return w.observe(n, placement.NodeSuspect)
}

// dieLater lets the leader find a suspect node dead. Only then may its copies be lost.
func (w *world) dieLater(n *node) {
	w.later(n, w.Clock.Add(deadAfter), func() error {
		if err := w.observe(n, placement.NodeDead); err != nil {
			return err
		}
		return w.markLost(n)
	})
}

func (w *world) observe(n *node, state placement.NodeState) error {
	w.planBy(w.Clock)
	_, err := w.Do(fsm.Op{Actor: "leader", Reason: "probe", Body: &fsm.Observe{Node: n.id, Incarnation: n.incarnation, State: state}})
	return err
}

// markLost marks the copies of a dead node lost whose repair delay is over, and
// returns for the others.
func (w *world) markLost(n *node) error {
	v := w.Machine.View()
	m := v.Node(n.id)
	if n.up || m == nil || m.State == placement.NodeSuspect {
		return nil
	}
	lost, next := reconcile.LostCopies(&v.View, m, w.Clock)
	if m.Absent() {
		next = w.Clock.Add(absentEvery)
		w.planBy(w.Clock) // an entry ends the maintenance
	}
	if next != placement.Never {
		w.later(n, next, func() error { return w.markLost(n) })
	}
	if lost == nil {
		return nil
	}
	w.measured.moving = w.Clock
	w.planBy(w.Clock)
	_, err := w.Do(reconcile.Op("leader", "unreachable", lost))
	return err
}

// deleteChains deletes chains of a group, and their copies.
func (w *world) deleteChains(d *DeleteChains) error {
	count := w.groups[d.Group]
	if d.Count > 0 {
		count = min(count, d.Count)
	}
	for i := range count {
		c := w.Machine.View().Chain(chainID(d.Group, i))
		if c == nil {
			continue
		}
		if err := w.order(&fsm.DeleteChain{Chain: c.ID}); err != nil {
			return err
		}
		for _, h := range c.Holders {
			if n := w.byID[h.Node]; n != nil && n.up {
				w.dropAt(n, c.ID, h.Epoch, w.Clock)
			}
		}
	}
	return nil
}

// drain empties nodes, some at a time.
type drain struct {
	order   *Drain
	waiting []*node
	active  []*node
}

// continueDrains releases the nodes that are empty, and begins with the next.
func (w *world) continueDrains() error {
	var rest []*drain
	for _, d := range w.drains {
		if err := w.continueDrain(d); err != nil {
			return err
		}
		if len(d.active)+len(d.waiting) > 0 {
			rest = append(rest, d)
		} else {
			w.measured.pending--
			w.measured.active = w.Clock
		}
	}
	w.drains = rest
	return nil
}

func (w *world) continueDrain(d *drain) error {
	var active []*node
	for _, n := range d.active {
		m := w.Machine.View().Node(n.id)
		switch {
		case !n.up || m == nil:
		case m.Eligibility != placement.Drained:
			active = append(active, n)
		default:
			w.measured.event, w.measured.active = w.Clock, w.Clock
			if err := w.endDrain(n, d.order.Then); err != nil {
				return err
			}
		}
	}
	for len(d.waiting) > 0 && (d.order.AtOnce == 0 || len(active) < d.order.AtOnce) {
		n := d.waiting[0]
		d.waiting = d.waiting[1:]
		if !n.up {
			continue
		}
		if err := w.order(eligibility(n, placement.Draining)); err != nil {
			return err
		}
		active = append(active, n)
		w.planBy(w.Clock) // an empty node is drained already
	}
	d.active = active
	return nil
}

func (w *world) endDrain(n *node, then string) error {
	switch then {
	case thenUncordon:
		return w.order(eligibility(n, placement.Eligible))
	case thenRemove:
		n.crash()
		return w.order(&fsm.Leave{Node: n.id, Instance: n.self.Instance}, &fsm.RemoveNode{Node: n.id})
	}
	return nil
}

// measureLoad measures the load of every node.
func (w *world) measureLoad() {
	samples := make(map[placement.NodeID]placement.Sample, len(w.nodes))
	for _, n := range w.nodes {
		load := n.group.Load
		if share := w.noiseOf(n); share > 0 {
			load *= 1 + share*(2*w.rng.Float64()-1)
		}
		samples[n.id] = placement.Sample{Load: load, FreeBytes: -1, MemoryFreeBytes: -1}
	}
	w.leader.Facts = placement.Facts{Samples: placement.TableOf(samples)}
}

// commitOverloads commits which nodes a leader would call overloaded.
func (w *world) commitOverloads() error {
	changes, wake := w.overload.Next(w.Machine.View(), w.leader.Facts, w.Clock)
	w.planBy(wake)
	for _, change := range changes {
		if _, err := w.Do(reconcile.Op("leader", "overloaded", change)); err != nil {
			return err
		}
	}
	return nil
}

func (w *world) noiseOf(n *node) float64 {
	if w.noise != nil {
		return *w.noise
	}
	return n.group.Noise
}

// measureNoise measures the load again and again while any node's varies.
func (w *world) measureNoise() {
	if w.measuring || !slices.ContainsFunc(w.nodes, func(n *node) bool { return w.noiseOf(n) > 0 }) {
		return
	}
	w.measuring = true
	w.queue.add(w.Clock.Add(w.scenario.Telemetry.Duration), func() error {
		w.measuring = false
		w.measureLoad()
		w.planBy(w.Clock)
		w.measureNoise()
		return nil
	})
}
