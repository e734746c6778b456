package bench

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Sizes of the measurement of decisions.
const (
	proposers  = 16
	batchSize  = 100
	applyReach = 0.7
	// With a heap as small as this one, the garbage collector would run all the time.
	applyGCPercent = 400
)

// Apply measures committed decisions per second on one server and on three. Sixteen callers
// propose them in batches of a hundred. The baseline is raft alone with entries of the same
// size on the same disk.
func Apply(ctx context.Context, cfg Config) (*Report, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	dir, remove, err := cfg.directory()
	if err != nil {
		return nil, err
	}
	defer remove()
	defer debug.SetGCPercent(debug.SetGCPercent(applyGCPercent))
	r := new(Report)
	r.add(Figure{Key: "proposers", What: "proposers", Value: proposers}, Figure{Key: "batch", What: "decisions a batch", Value: batchSize})
	for _, servers := range []int{1, 3} {
		cfg.progress("decisions, servers: %d", servers)
		if err := race(ctx, cfg, dir, servers, r); err != nil {
			return nil, err
		}
	}
	r.note("A decision assigns the first copy of a chain to a node, or cancels that. Bare raft is hashicorp/raft with raft-boltdb and a state machine that does nothing, with as many callers and entries of the same size. Both take turns on the same disk, at GOGC=%d.", applyGCPercent)
	return r, nil
}

// race measures a cluster of one size.
func race(ctx context.Context, cfg Config, dir string, servers int, r *Report) (err error) {
	c, err := cfg.newNodes(ctx, dir, servers)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	decisions, err := newDecisions(ctx, c)
	if err != nil {
		return err
	}
	b, err := newBare(ctx, dir, servers)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	d, err := openDisk(dir)
	if err != nil {
		return err
	}
	defer d.close()
	ours := &crowd{size: proposers, do: func(caller int) (int, error) { return decisions[caller].next(ctx) }}
	entries, err := decisions[0].entries()
	if err != nil {
		return err
	}
	turns := make([]int, proposers)
	raw := &crowd{size: proposers, do: func(caller int) (int, error) {
		turns[caller]++
		return batchSize, b.propose(ctx, entries[turns[caller]%len(entries)])
	}}
	if err := inTurn(ctx, cfg.Length, raw.measure, ours.measure); err != nil {
		return err
	}
	if err := d.measure(ctx, min(cfg.Length, time.Second)); err != nil {
		return err
	}
	key, on := "", " on one server"
	if servers > 1 {
		key, on = fmt.Sprintf("_%d", servers), fmt.Sprintf(" on %d servers", servers)
	}
	r.add(
		Figure{
			Key: "decisions_per_second" + key, What: "decisions committed" + on, Value: ours.rate(), Unit: PerSecond,
			Goal: AtLeast, Limit: raw.rate(), Reach: applyReach, Against: "of bare raft",
		},
		Figure{Key: "bare_per_second" + key, What: "the same entries through bare raft" + on, Value: raw.rate(), Unit: PerSecond},
		Figure{Key: "entry_bytes" + key, What: "bytes of such an entry", Value: float64(len(entries[0])+len(entries[1])) / 2, Unit: Bytes},
		Figure{Key: "fsyncs_per_second" + key, What: "writes of a page, each synced", Value: d.rate(), Unit: PerSecond},
	)
	return nil
}

// decisions is one caller's batch of chains. It assigns all of them to a node, cancels that,
// and starts again.
type decisions struct {
	nodes  *nodes
	target placement.NodeID
	chains []placement.Decision // the next decision of each chain
}

// newDecisions creates the chains of all callers.
func newDecisions(ctx context.Context, c *nodes) ([]*decisions, error) {
	var all []*decisions
	var targets []placement.NodeID
	c.leader.Load().View().Nodes.Ascend("", func(id placement.NodeID, _ *placement.Node) bool {
		targets = append(targets, id)
		return true
	})
	for caller := range proposers {
		d := &decisions{nodes: c, target: targets[caller%len(targets)]}
		var ops []fsm.Op
		for i := range batchSize {
			ops = append(ops, op(fsm.NewPutChain(chainName(caller*batchSize+i), placement.Spec{Desired: 1})))
		}
		var results []fsm.Result
		if err := c.persist(ctx, func() (err error) {
			results, err = c.propose(ctx, ops...)
			return err
		}); err != nil {
			return nil, err
		}
		for _, res := range results {
			d.chains = append(d.chains, d.following(res.Chain))
		}
		all = append(all, d)
	}
	return all, nil
}

// following returns the next decision for a chain.
func (d *decisions) following(c *placement.Chain) placement.Decision {
	next := placement.Decision{
		Kind: placement.KindAssign, Cause: placement.CauseRepair, Chain: c.ID, ChainRevision: c.Revision, To: d.target,
		Mode: placement.PlaceFirst, ScoreFrom: placement.NoScore, ScoreTo: placement.NoScore,
		Reason: placement.Reason{Name: placement.ReasonFirstCopy, Detail: "0 of 1 copies are there"},
	}
	if len(c.Moves) > 0 {
		next.Kind, next.Move, next.To = placement.KindCallOff, c.Moves[0].ID, ""
		next.Reason = placement.Reason{Name: placement.ReasonTargetLost, Detail: "the benchmark goes on"}
	}
	return next
}

func (d *decisions) ops() []fsm.Op {
	ops := make([]fsm.Op, len(d.chains))
	for i, next := range d.chains {
		ops[i] = fsm.Op{Actor: "scheduler", Reason: next.Reason.String(), Body: fsm.NewDecide(next)}
	}
	return ops
}

// next commits one batch. After a failure, it continues from what the chains have become.
func (d *decisions) next(ctx context.Context) (int, error) {
	failed := false
	err := d.nodes.persist(ctx, func() error {
		if failed {
			view := d.nodes.leader.Load().View()
			for i := range d.chains {
				d.chains[i] = d.following(view.Chain(d.chains[i].Chain))
			}
		}
		results, err := d.nodes.propose(ctx, d.ops()...)
		if failed = err != nil; failed {
			return err
		}
		for i, res := range results {
			d.chains[i] = d.following(res.Chain)
		}
		return nil
	})
	return len(d.chains), err
}

// entries returns the encoded batches that a caller proposes alternately.
func (d *decisions) entries() ([2][]byte, error) {
	var both [2][]byte
	for i := range both {
		data, err := fsm.EncodeBatch(fsm.Batch{Now: d.nodes.leader.Load().View().Now, Wall: time.Now(), Ops: d.ops()})
		if err != nil {
			return both, err
		}
		both[i] = data
		if _, err := d.next(context.Background()); err != nil {
			return both, err
		}
	}
	return both, nil
}
