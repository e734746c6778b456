package server

import (
	"context"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// changedChains returns the chains and nodes that changed after a revision. With ?wait= it waits
// for a change.
func (s *Server) changedChains(ctx context.Context, in *chainsRead, since uint64, limit int) (*api.ChainList, error) {
	x := exchangeOf(ctx)
	v, err := s.readOnce(ctx, x)
	leads := s.cfg.Leadership.Status().IsLeader
	if err == nil && leads && since > uint64(v.Revision) {
		// Only the leader knows that there is no such revision. Confirm that this node still is
		// the leader.
		v, err = s.cfg.State.Read(ctx, true)
	}
	if err != nil {
		return nil, err
	}
	if x.wait > 0 {
		v = s.await(ctx, x, v, since, changedAfter(placement.Revision(since), in.Prefix))
	}
	s.stamp(x, v)
	return s.collect(x, v, leads, in, since, limit), nil
}

// changedAfter returns a function that is called with successive views. It reports whether a
// watcher of the prefix needs an update after the revision since. During the wait, a change of a
// node counts only if it changes the node's state.
func changedAfter(since placement.Revision, prefix string) func(*fsm.View) bool {
	var last *fsm.View // nil on the first call
	return func(v *fsm.View) bool {
		if since > v.Revision {
			return false // this node is behind the client
		}
		found := false
		known := v.ChangedSince(since, func(c fsm.Change) bool {
			switch c.Kind {
			case fsm.ChangeChain:
				found = strings.HasPrefix(c.ID, prefix)
			case fsm.ChangeNode:
				found = recordChanged(v, c.ID, since) && (last == nil || stateOf(last, c.ID) != stateOf(v, c.ID))
			default:
			}
			return !found
		})
		since, last = v.Revision, v
		return found || !known
	}
}

// recordChanged reports whether the record of a node was changed or deleted after since. Changes
// of its unlisted copies, of which there may be thousands, do not count.
func recordChanged(v *fsm.View, id string, since placement.Revision) bool {
	n := v.Node(placement.NodeID(id))
	return n == nil || n.Revision > since
}

// stateOf returns the state of a node, or "" if the node is unknown.
func stateOf(v *fsm.View, id string) placement.NodeState {
	if n := v.Node(placement.NodeID(id)); n != nil {
		return n.State
	}
	return ""
}

func emptyList(v *fsm.View) *api.ChainList {
	return &api.ChainList{Chains: []api.Chain{}, Deleted: []string{}, Nodes: []api.NodeState{}, Revision: uint64(v.Revision)}
}

// collect returns the chains and nodes that changed after since, in the order of their first
// change, and the revision to continue from.
func (s *Server) collect(x *exchange, v *fsm.View, leads bool, in *chainsRead, since uint64, limit int) *api.ChainList {
	out := emptyList(v)
	behind := since > uint64(v.Revision) && x.level == api.Stale && !leads
	switch {
	case x.lineage != "" && x.lineage != v.Lineage:
		out.Reset = true
		return out
	case behind:
		out.Revision = since // this node is behind the client
		return out
	}
	seen, nodes, room := map[string]bool{}, map[string]bool{}, newPageRoom(limit)
	out.Reset = !v.ChangedSince(placement.Revision(since), func(c fsm.Change) bool {
		if c.Kind == fsm.ChangeNode && !nodes[c.ID] && recordChanged(v, c.ID, placement.Revision(since)) {
			nodes[c.ID] = true
			out.Nodes = append(out.Nodes, renderNodeState(v, placement.NodeID(c.ID), in.Fields))
		}
		if c.Kind != fsm.ChangeChain || !strings.HasPrefix(c.ID, in.Prefix) || seen[c.ID] {
			return true
		}
		if room.full() {
			out.Revision = uint64(c.Revision) - 1
			return false
		}
		seen[c.ID] = true
		chain := v.Chain(placement.ChainID(c.ID))
		room.take(chain, in.Fields)
		if chain != nil {
			addChain(out, v, chain, in.Fields)
		} else {
			out.Deleted = append(out.Deleted, c.ID)
		}
		return true
	})
	return out
}

// addChain adds a chain to an answer, or only the given fields of it.
func addChain(to *api.ChainList, v *fsm.View, c *placement.Chain, fields string) {
	if fields != api.FieldsOwners {
		to.Chains = append(to.Chains, renderChain(v, c))
		return
	}
	out := api.ChainOwner{Chain: string(c.ID), Revision: uint64(c.Revision), Copies: make([]string, 0, len(c.Holders))}
	switch o := v.Owner(c.ID); {
	case o == nil:
	case o.Vacant():
		out.Vacant = api.NullString(v.WhyVacant(c))
	default:
		out.Owner, out.Token = api.NullString(o.Node), o.Token
	}
	for i := range c.Holders {
		if h := &c.Holders[i]; h.Phase == placement.Ready && !h.Lost && !h.Unconfirmed {
			out.Copies = append(out.Copies, string(h.Node))
		}
	}
	to.Owners = append(to.Owners, out)
}

func renderNodeState(v *fsm.View, id placement.NodeID, fields string) api.NodeState {
	out := api.NodeState{ID: string(id), State: api.NullString(stateOf(v, string(id)))}
	if fields == api.FieldsOwners {
		n := v.Node(id)
		out.Address, out.Zone = serviceOn(n)
		out.ServiceFails = n != nil && n.Condition(placement.ConditionService) != nil
	}
	return out
}
