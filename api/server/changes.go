package server

import (
	"context"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/chainindex"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/placement"
)

// changedChains returns the chains and nodes that changed after a revision. With ?wait= it waits
// for a change.
func (s *Server) changedChains(ctx context.Context, sel chainFilter, fields string, since uint64, limit int) (*api.ChainList, error) {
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
		w := watcher{sel: sel, quiet: placement.Revision(since)}
		v = s.await(ctx, x, v, since, w.hasNews)
		if sel.pool != "" { // else a busy pool would push the position of a quiet one out of the kept changes
			since = uint64(w.quiet)
		}
	}
	if p := x.passGate(ctx); p != nil {
		return nil, p
	}
	s.stamp(x, v)
	return s.collect(x, v, leads, sel, fields, since, limit), nil
}

// watcher is a request that waits for a change of some chains.
type watcher struct {
	sel   chainFilter
	quiet placement.Revision // up to which it needs no update
	last  *fsm.View          // nil before the first one
}

// hasNews is called with successive views, and reports whether the watcher needs an update. During the
// wait, a change of a node counts only if it changes the node's state.
func (w *watcher) hasNews(v *fsm.View) bool {
	if w.quiet > v.Revision {
		return false // this node is behind the client
	}
	found := false
	known := v.ChangedSince(w.quiet, func(c fsm.Change) bool {
		switch c.Kind {
		case fsm.ChangeChain:
			found = w.sel.concerns(c)
		case fsm.ChangeNode:
			found = w.sel.concerns(c) && recordChanged(v, c.ID, w.quiet) && (w.last == nil || stateOf(w.last, c.ID) != stateOf(v, c.ID))
		default:
		}
		return !found
	})
	if found || !known {
		return true
	}
	w.quiet, w.last = v.Revision, v
	return false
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
func (s *Server) collect(x *exchange, v *fsm.View, leads bool, sel chainFilter, fields string, since uint64, limit int) *api.ChainList {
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
	present := s.present(v)
	out.Reset = !v.ChangedSince(placement.Revision(since), func(c fsm.Change) bool {
		if !sel.concerns(c) {
			return true
		}
		if c.Kind == fsm.ChangeNode && !nodes[c.ID] && recordChanged(v, c.ID, placement.Revision(since)) {
			nodes[c.ID] = true
			out.Nodes = append(out.Nodes, renderNodeState(v, placement.NodeID(c.ID), fields))
		}
		if c.Kind != fsm.ChangeChain || seen[c.ID] {
			return true
		}
		if room.full() {
			out.Revision = uint64(c.Revision) - 1
			return false
		}
		seen[c.ID] = true
		chain := v.Chain(placement.ChainID(c.ID))
		room.take(chain, fields)
		if sel.has(chain) { // another pool may have reused the id
			addChain(out, present, chain, fields, status.Known{}) // as every node would tell this revision
		} else {
			out.Deleted = append(out.Deleted, c.ID)
		}
		return true
	})
	return out
}

// addChain adds a chain to an answer, or only the given fields of it.
func addChain(to *api.ChainList, v *fsm.View, c *placement.Chain, fields string, known status.Known) {
	if fields != api.FieldsOwners {
		chain := renderChain(v, c)
		if x := known.Of(&v.View, c); x != nil && known.Standings != nil {
			chain.Replication.NoWrites = api.NullString(x.WhyNoWrites())
			chain.Owner, chain.Vacant = renderOwner(v, c, known)
		}
		to.Chains = append(to.Chains, chain)
		return
	}
	out := api.ChainOwner{
		Chain: string(c.ID), Revision: uint64(c.Revision), Copies: make([]string, 0, len(c.Holders)), Pool: api.NullString(c.Spec.Pool),
	}
	switch o := v.Owner(c.ID); {
	case o == nil:
	case o.Vacant():
		out.Vacant = api.NullString(known.WhyVacant(&v.View, c))
		out.Failing = c.Spec.Pool != "" && chainindex.GivenUp(o, v.Now) >= chainindex.FailingFrom
	default:
		out.Owner, out.Token = api.NullString(o.Node), o.Token
		if w := v.WorkerAt(o.Node); w != nil {
			out.Address, out.Zone = api.NullString(w.Address), api.NullString(w.Zone)
			out.Yielding = o.Yielding != ""
		}
	}
	if r := v.Replication(c.ID); r != nil {
		out.Members = map[string]string{}
		for _, m := range r.Members {
			out.Members[string(m.Node)] = m.Address
		}
		out.Address = api.NullString(out.Members[string(out.Owner)])
	}
	for i := range c.Holders {
		h := &c.Holders[i]
		if h.Phase == placement.Ready && !h.Lost && !h.Unconfirmed && (c.Spec.Acks == nil || out.Members[string(h.Node)] != "") {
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
