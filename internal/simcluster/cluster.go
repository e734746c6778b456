// Package simcluster is what all simulated clusters share: the real state machine with
// its log, a clock that only the caller moves, a leader's planner, and the reports of
// nodes. Disks, faults and measurements belong to the packages that build on it.
//
// Nothing here is safe for concurrent use. The simulations that use it test it.
package simcluster

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// Cluster is a replicated state and its log.
type Cluster struct {
	Machine *fsm.Machine
	Clock   placement.Time // cluster time of the next entry
	Term    uint64         // of the next entry
	Index   uint64         // of the last entry
	// OnEntry is called with every entry after it was applied. It may be nil.
	OnEntry func(index, term uint64, data []byte) error
}

// New returns a cluster in its first term, before [fsm.Genesis].
func New() Cluster { return Cluster{Machine: fsm.New(), Term: 1} }

// Commit applies a batch as the next entry. Operations may be refused.
func (c *Cluster) Commit(b fsm.Batch) ([]fsm.Result, error) {
	data, err := fsm.EncodeBatch(b)
	if err != nil {
		return nil, fmt.Errorf("encode an entry: %w", err)
	}
	c.Index = max(c.Index, c.Machine.View().Index) + 1 // the state may be that of a snapshot
	results, err := c.Machine.Apply(c.Index, c.Term, data)
	if err == nil && c.OnEntry != nil {
		err = c.OnEntry(c.Index, c.Term, data)
	}
	return results, err
}

// Do commits operations that must be accepted, in as many entries as they need.
// Without operations it commits the time.
func (c *Cluster) Do(ops ...fsm.Op) ([]fsm.Result, error) {
	var all []fsm.Result
	for first := true; first || len(ops) > 0; first = false {
		count, bytes := 0, 0
		for count < min(len(ops), fsm.BatchOpsMax) {
			size, err := fsm.EncodedSize(ops[count])
			if err != nil {
				return nil, fmt.Errorf("%T: %w", ops[count].Body, err)
			}
			if bytes += size; count > 0 && bytes > fsm.BatchBytesMax*3/4 {
				break
			}
			count++
		}
		results, err := c.Commit(fsm.Batch{Now: c.Clock, Ops: ops[:count]})
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(results, func(r fsm.Result) bool { return !r.OK() }); i >= 0 {
			return nil, fmt.Errorf("%T was refused: %s: %s", ops[i].Body, results[i].Code, results[i].Detail)
		}
		all, ops = append(all, results...), ops[count:]
	}
	return all, nil
}

// Proposal returns the batch with which the leader proposes a plan, bound to the term
// and the configuration (docs/internals/rules.md#s11).
func (c *Cluster) Proposal(decisions []placement.Decision) fsm.Batch {
	ops := reconcile.DecisionOps(decisions)
	return fsm.Batch{Now: c.Clock, Term: c.Term, ConfigAt: c.Machine.View().ConfigGeneration, Ops: ops}
}

// reportItems is how many copies fit one report.
const reportItems = 2000

// Report returns what a node says of its copies, in as many reports as it takes. An
// inventory is the complete list, sorted by chain.
func (c *Cluster) Report(node placement.NodeID, inventory bool, items []placement.ReportItem) []fsm.Op {
	v := c.Machine.View()
	n := v.Node(node)
	if !inventory {
		items = withReplacedCopies(v, node, items)
	}
	var ops []fsm.Op
	var after placement.ChainID
	for first := inventory; first || len(items) > 0; first = false {
		part := items[:min(len(items), reportItems)]
		items = items[len(part):]
		r := &fsm.Report{
			Node: node, Lineage: v.Lineage, Incarnation: n.Incarnation, Revision: v.Revision, NoSpace: n.NoSpace, Inventory: inventory, Items: part,
		}
		if inventory {
			r.After = after
			if len(items) > 0 {
				after = part[len(part)-1].Chain
				r.Until = after
			}
		}
		ops = append(ops, fsm.Op{Actor: string(node), Reason: "report", Body: r})
	}
	return ops
}

// withReplacedCopies reports, before each new copy, that the unsaved ones which it replaces are gone.
func withReplacedCopies(v *fsm.View, node placement.NodeID, items []placement.ReportItem) []placement.ReportItem {
	all := make([]placement.ReportItem, 0, len(items))
	for _, item := range items {
		if item.Phase == placement.ReportReady {
			for _, old := range v.ReplacedCopies(node, item.Chain) {
				all = append(all, placement.ReportItem{Chain: old.Chain, Epoch: old.Epoch, Phase: placement.ReportDropped})
			}
		}
		all = append(all, item)
	}
	return all
}

// Work lets every living node finish what the state asks of it: it reports the copies
// that it should make as ready, and those that it should drop as gone.
func (c *Cluster) Work() error {
	v := c.Machine.View()
	var ops []fsm.Op
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if u := v.Usage(id); n.State != placement.NodeAlive || u.Pulling+u.Dropping == 0 {
			return true
		}
		var items []placement.ReportItem
		v.ChainsOn(id, func(c *placement.Chain, h *placement.Holder) bool {
			switch h.Phase {
			case placement.Pulling:
				items = append(items, placement.ReportItem{Chain: c.ID, Epoch: h.Epoch, Phase: placement.ReportReady, SHA256: c.SHA256(), SizeBytes: v.SizeOf(c)})
			case placement.Dropping:
				items = append(items, placement.ReportItem{Chain: c.ID, Epoch: h.Epoch, Phase: placement.ReportDropped})
			default:
			}
			return true
		})
		ops = append(ops, c.Report(id, false, items)...)
		return true
	})
	_, err := c.Do(ops...)
	return err
}

// Leader is what a leader knows besides the state.
type Leader struct {
	Planner *scheduler.Planner
	Scorer  scheduler.PlacementScorer // nil = no balance
	Facts   placement.Facts
	Cursor  scheduler.Cursor // where the last pass ended
}

// Input returns what a pass over the state depends on.
func (l *Leader) Input(v *fsm.View) scheduler.Input {
	return scheduler.Input{
		View: &v.View, Facts: l.Facts, Now: v.Now, Config: v.Config, Scorer: l.Scorer, Cursor: l.Cursor, Work: scheduler.WorkUsual,
	}
}

// Plan makes a pass. changes tells the planner what is new since the last one.
func (l *Leader) Plan(in scheduler.Input, changes scheduler.Changes) scheduler.Plan {
	plan := l.Planner.Plan(in, changes)
	l.Cursor = plan.Next
	return plan
}
