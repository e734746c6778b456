package simcluster

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/placement"
)

// PrimaryOps returns what the leader proposes for the chains with acks, as far as it fits one entry, if no
// copy on a running node lags or has lost data, and all answer at once.
func PrimaryOps(v *placement.View, runs func(*placement.Node) bool) []fsm.Op {
	return PrimaryOpsWith(v, runs, IdealStandings(v, runs))
}

// PrimaryOpsWith is [PrimaryOps] for copies with other standings, derived from [IdealStandings].
func PrimaryOpsWith(v *placement.View, runs func(*placement.Node) bool, all placement.Standings) []fsm.Op {
	adapters := false
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		adapters = n.HasAdapter()
		return !adapters
	})
	if !adapters {
		return nil
	}
	plan := new(primaries.Planner).Plan(primaries.Input{View: v, Now: late(v), Renewed: runs, Standings: all})
	for i := range plan.Ops {
		plan.Ops[i].Actor = "leader"
	}
	return plan.Ops
}

// late returns a time at which no wait for more seals is left.
func late(v *placement.View) placement.Time { return v.Now.Add(time.Hour) }

// IdealStandings returns what the running nodes say if no copy lags or has lost data. The caller may change
// a standing.
func IdealStandings(v *placement.View, runs func(*placement.Node) bool) placement.Standings {
	return func(chain placement.ChainID, node placement.NodeID) *placement.Standing {
		if n := v.Node(node); !n.HasAdapter() || !runs(n) {
			return nil
		}
		s := idealStanding(v, v.Chain(chain), node, runs)
		s.Heard = late(v)
		return s
	}
}

func idealStanding(v *placement.View, c *placement.Chain, node placement.NodeID, runs func(*placement.Node) bool) *placement.Standing {
	o := v.Owner(c.ID)
	r := o.Replication
	s := &placement.Standing{ID: r.ID, Position: new(placement.Position), Sealed: r.Seal}
	if m := r.Member(node); m != nil {
		s.Address, s.Position.Token = m.Address, max(r.Seal, o.Token)
	}
	if o.Node != node {
		return s
	}
	s.Leads, s.DetachedAt = o.Token, r.Revision
	attached := 0
	for _, m := range r.Members {
		switch n := v.Node(m.Node); {
		case m.Node == node:
		case !c.Wanted(m.Node):
			s.Detached = append(s.Detached, m.Node)
		case n != nil && runs(n):
			attached++
		}
	}
	if attached < r.Acks {
		s.Detached = nil
	}
	return s
}
