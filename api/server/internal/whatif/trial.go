package whatif

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/internal/scoretable"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

const (
	actor     = "what-if"
	budgetMax = 1 << 20 // the maximum that a configuration allows
)

// Trial is a copy of the replicated state to which changes can be applied.
type Trial struct {
	fork     *fsm.Fork
	in       scheduler.Input // the scheduler's input, except for the view and the configuration
	planner  *scheduler.Planner
	stranded stranded
}

func newTrial(v *fsm.View, in scheduler.Input) *Trial {
	// A forecast skips time, in which the sources would renew their scores.
	start := *v
	for _, table := range v.Scores {
		if table.Expires > max(in.Now, v.Now) {
			lasting := *table
			lasting.Expires = forever
			start.Scores = scoretable.With(start.Scores, table.Source, &lasting)
		}
	}
	return &Trial{fork: start.Fork(), in: in, planner: scheduler.NewPlanner(), stranded: stranded{}}
}

// New returns a trial that starts with the view's state, but without limits on the number
// of moves, a freeze or a repair pause: these only delay decisions. in is the current input
// of the cluster's scheduler.
func New(v *fsm.View, in scheduler.Input) (*Trial, error) {
	t := newTrial(v, in)
	c := v.Config
	c.MovesMax, c.BalanceMovesMax, c.DrainMovesMax = budgetMax, budgetMax, budgetMax
	c.NodeMovesInMax, c.NodeMovesOutMax, c.RepairMovesInMax = budgetMax, budgetMax, budgetMax
	if err := t.Apply(fsm.NewPutConfig(c), &fsm.Thaw{}, &fsm.ResumeRepair{}); err != nil {
		return nil, err
	}
	return t, nil
}

// input returns the scheduler's input for the present state.
func (t *Trial) input() scheduler.Input {
	v, in := t.fork.View(), t.in
	in.View, in.Config = &v.View, v.Config
	return in
}

// Apply applies operations. It returns an error if one is refused, but ignores refused
// items of [fsm.PutChains].
func (t *Trial) Apply(bodies ...fsm.Body) error {
	ops := make([]fsm.Op, len(bodies))
	for i, b := range bodies {
		ops[i] = fsm.Op{Actor: actor, Reason: actor, Body: b}
	}
	for i, r := range t.fork.Apply(fsm.Batch{Now: t.in.Now, Ops: ops}) {
		if !r.OK() {
			return fmt.Errorf("what-if: %T: %s (%s)", bodies[i], r.Detail, r.Code)
		}
	}
	return nil
}

// FinishPulls makes every node that is alive report its pulling copies of these chains as
// ready.
func (t *Trial) FinishPulls(chains []placement.ChainID) error {
	v := t.fork.View()
	var all reports
	for _, id := range chains {
		c := v.Chain(id)
		if c == nil {
			continue
		}
		for i := range c.Holders {
			if h := &c.Holders[i]; h.Phase == placement.Pulling && alive(v.Node(h.Node)) {
				all.add(v, h.Node, readyItem(c, h))
			}
		}
	}
	return t.Apply(all.bodies...)
}

func alive(n *placement.Node) bool { return n != nil && n.State == placement.NodeAlive }

// reports collects one report for each node.
type reports struct {
	bodies []fsm.Body
	byNode map[placement.NodeID]*fsm.Report
}

func (r *reports) add(v *fsm.View, node placement.NodeID, item placement.ReportItem) {
	if r.byNode == nil {
		r.byNode = map[placement.NodeID]*fsm.Report{}
	}
	if r.byNode[node] == nil {
		r.byNode[node] = reportOf(v, v.Node(node))
		r.bodies = append(r.bodies, r.byNode[node])
	}
	if item.Phase == placement.ReportReady {
		for _, old := range v.ReplacedCopies(node, item.Chain) {
			r.add(v, node, placement.ReportItem{Chain: old.Chain, Epoch: old.Epoch, Phase: placement.ReportDropped})
		}
	}
	r.byNode[node].Items = append(r.byNode[node].Items, item)
	if n := v.Node(node); item.Phase == placement.ReportDropped && n.HasAdapter() && n.CapacityBytes == 0 {
		r.byNode[node].NoSpace = false // else all copies would leave; the room on the volume says how many do
	}
}

// reportOf returns an empty report of a node.
func reportOf(v *fsm.View, n *placement.Node) *fsm.Report {
	return &fsm.Report{Node: n.ID, Lineage: v.Lineage, Incarnation: n.Incarnation, Revision: v.Revision, NoSpace: n.NoSpace}
}

func readyItem(c *placement.Chain, h *placement.Holder) placement.ReportItem {
	return placement.ReportItem{Chain: c.ID, Epoch: h.Epoch, Phase: placement.ReportReady, SHA256: c.SHA256(), SizeBytes: sizeOf(c)}
}

// Outlook is what the scheduler would do.
type Outlook struct {
	Groups []Group // in the order of their first decisions
	Moves  int     // of all groups
	More   bool    // there are more decisions

	examples int // limit per group
}

// Group has the decisions with one cause.
type Group struct {
	Cause    placement.Cause
	Moves    int
	Bytes    int64 // bytes to be copied
	Examples []placement.Decision
	Done     time.Duration // until the last of the moves has ended; only in a [Forecast]
}

// Next runs the scheduler until it has nothing more to do, or has opened at least most
// moves. No move ends, and no time passes.
func (t *Trial) Next(most int) Outlook {
	out := Outlook{examples: 3}
	for {
		plan, accepted := t.pass(&out)
		if len(plan.Decisions) == 0 {
			return out
		}
		if !accepted || out.Moves >= most {
			out.More = true
			return out
		}
	}
}

// pass makes one pass of the scheduler, applies its decisions, and adds the new moves to out. It
// reports whether any decision was accepted.
func (t *Trial) pass(out *Outlook) (plan scheduler.Plan, accepted bool) {
	v := t.fork.View()
	plan = t.planner.Plan(t.stranded.hold(t.input()), v.Touched)
	if plan.Wake == forever {
		plan.Wake = placement.Never
	}
	t.in.Cursor = plan.Next
	if len(plan.Decisions) == 0 {
		return plan, false
	}
	batch := fsm.Batch{Now: t.in.Now, Term: v.Term, ConfigAt: v.ConfigGeneration}
	batch.Ops = reconcile.DecisionOps(plan.Decisions)
	for i, r := range t.fork.Apply(batch) {
		if !r.OK() {
			continue
		}
		accepted = true
		if d := &plan.Decisions[i]; isMove(v.Chain(d.Chain), d) {
			out.add(d, sizeOf(v.Chain(d.Chain)))
		}
	}
	return plan, accepted
}

// isMove reports whether a decision about c begins to make, move or delete a copy.
func isMove(c *placement.Chain, d *placement.Decision) bool {
	switch d.Kind {
	case placement.KindAssign:
		return d.Move == 0 // else it is the second half of a move
	case placement.KindDrop:
		return !c.Holder(d.From).Lost // else it only ends a repair
	default:
		return d.Kind == placement.KindOpenMove
	}
}

// sizeOf returns the size of a new copy of c in bytes. A chain without content counts with at least the size
// in its spec, even if its real copies are empty and take no time.
func sizeOf(c *placement.Chain) int64 {
	size := c.SizeBytes()
	for i := 0; i < len(c.Holders) && c.Content == nil; i++ {
		size = max(size, c.Holders[i].SizeBytes)
	}
	return size
}

// group returns the group of a cause, or nil.
func (o *Outlook) group(cause placement.Cause) *Group {
	if i := slices.IndexFunc(o.Groups, func(g Group) bool { return g.Cause == cause }); i >= 0 {
		return &o.Groups[i]
	}
	return nil
}

func (o *Outlook) add(d *placement.Decision, size int64) {
	if o.group(d.Cause) == nil {
		o.Groups = append(o.Groups, Group{Cause: d.Cause})
	}
	g := o.group(d.Cause)
	o.Moves++
	g.Moves++
	if d.To != "" {
		g.Bytes += size
	}
	if len(g.Examples) < o.examples {
		g.Examples = append(g.Examples, *d)
	}
}
