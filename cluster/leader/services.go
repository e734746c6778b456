package leader

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/internal/servicecheck"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times and limits of the health checks of services.
const (
	serviceEvery   = time.Second
	witnessTimeout = servicecheck.Timeout + time.Second
	servicesMax    = 128 // that are checked concurrently
)

// serviceRecords has the results of the health checks in one term, by process.
type serviceRecords map[placement.Incarnation]*servicecheck.Record

// checkServices has the services of all nodes checked in rounds until ctx ends, and commits
// [placement.ConditionService] (docs/internals/rules.md#o13).
func (t *leadership) checkServices(ctx context.Context) {
	if t.CheckService == nil {
		return
	}
	var records serviceRecords
	for ctx.Err() == nil {
		due := beat.Next(ctx, serviceEvery)
		view := t.Consensus.View()
		records = records.of(view)
		cases, ops := t.serviceCases(view, records)
		t.checkRound(ctx, view, cases)
		for _, v := range servicecheck.Judge(cases) {
			ops = append(ops, t.condition(view, v.Node, placement.ConditionService, v.Why)...)
		}
		for part := range slices.Chunk(ops, fsm.BatchOpsMax) { // together, so that no plan sees only some of them
			proposing, cancel := context.WithTimeout(ctx, proposeTimeout)
			if _, err := t.term.Propose(proposing, consensus.Fence{}, part...); err != nil && ctx.Err() == nil {
				t.Logger.Warn("cannot commit the results of health checks", "error", err) // the next round tries again
			}
			cancel()
		}
		wait.Sleep(ctx, time.Until(due))
	}
}

// of returns the records of the processes in a view. Those that are new since the last call are
// starting; in the first call of a term, none is.
func (old serviceRecords) of(view *fsm.View) serviceRecords {
	records := serviceRecords{}
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		r := old[n.Incarnation]
		if r == nil {
			if r = new(servicecheck.Record); old != nil {
				r.Starting()
			}
		}
		records[n.Incarnation] = r
		return true
	})
	return records
}

// serviceCases returns the services to check now, and the operations that end the condition of those
// that are no longer checked. Nodes name their check when they renew their lease, which they do only
// while some chain needs an owner.
func (t *leadership) serviceCases(view *fsm.View, records serviceRecords) (cases []servicecheck.Case, ops []fsm.Op) {
	if view.FeatureLevel < placement.ConditionsLevel {
		return nil, nil
	}
	unused := !view.NodesOwn()
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		last, r := t.leader.Leases.Last(n), records[n.Incarnation]
		switch {
		case unused || !n.CanOwn() || last.Node != "" && last.Check == "":
			ops = append(ops, t.condition(view, n, placement.ConditionService, "")...)
		case last.Down: // its program is not running, which the cluster knows without a check
			r.Starting()
		case n.State != placement.NodeAlive || last.Stopping:
			*r = servicecheck.Record{}
		case last.Check != "":
			cases = append(cases, servicecheck.Case{Node: n, Check: last.Check, Record: r})
		}
		return true
	})
	return cases, ops
}

// checkRound has each service checked once, and records the results.
func (t *leadership) checkRound(ctx context.Context, view *fsm.View, cases []servicecheck.Case) {
	if len(cases) == 0 {
		return
	}
	var alive []placement.NodeID // this node first: to ask it needs no call
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if id == t.Node {
			alive = slices.Insert(alive, 0, id)
		} else if n.State == placement.NodeAlive {
			alive = append(alive, id)
		}
		return true
	})
	var all sync.WaitGroup
	slots := make(chan struct{}, servicesMax)
	for _, c := range cases {
		others := alive // in a cluster of one, the node checks itself
		if len(alive) > 1 {
			others = slices.DeleteFunc(slices.Clone(alive), func(id placement.NodeID) bool { return id == c.Node.ID })
		}
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			if round := t.askWitnesses(ctx, view, c, c.Record.Witnesses(others)); ctx.Err() == nil {
				c.Record.Add(round)
			}
		})
	}
	all.Wait()
}

// askWitnesses has some nodes check one service at the same time.
func (t *leadership) askWitnesses(ctx context.Context, view *fsm.View, c servicecheck.Case, witnesses []placement.NodeID) []servicecheck.Result {
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout)
	defer cancel()
	round := make([]servicecheck.Result, len(witnesses))
	var all sync.WaitGroup
	for i, id := range witnesses {
		all.Go(func() {
			failure, err := t.CheckService(ctx, view.Node(id), c.Node, c.Check)
			if round[i] = (servicecheck.Result{Witness: id, Failure: failure, Err: err}); failure != "" || err != nil {
				t.Logger.Debug("a health check has failed", "member", c.Node.ID, "from", id, "failure", failure, "error", err)
			}
		})
	}
	all.Wait()
	return round
}
