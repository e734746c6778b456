package consensus

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// findVoterNames searches the unapplied log for the node ids of voters that the state does not list. After a
// restart, raft applies no entry until there is a leader. Without these names, the status of a leaderless
// cluster could not tell the operator which voters to start.
func (r *Runtime) findVoterNames(ctx context.Context) {
	names := map[string]placement.NodeID{}
	unnamed := map[string]bool{}
	for _, s := range r.Servers() {
		if s.Voter && s.Node == "" {
			unnamed[s.Instance] = true
		}
	}
	log := r.storage.Load().log
	last := r.Raft().LastIndex()
	for index := r.View().Index + 1; index <= last && len(names) < len(unnamed) && ctx.Err() == nil; index++ {
		var entry raft.Log
		if log.GetLog(index, &entry) != nil || entry.Type != raft.LogCommand {
			continue
		}
		batch, _ := fsm.DecodeBatch(entry.Data) // Apply reports an entry that cannot be read
		for _, op := range batch.Ops {
			if a, ok := op.Body.(*fsm.Announce); ok && unnamed[a.Instance] {
				names[a.Instance] = a.Node
			}
		}
	}
	r.voterNames.Store(&names)
}

// voterName returns the node id of a voter, from the state or else from the log. It returns "" if neither has it.
func (r *Runtime) voterName(s Server) placement.NodeID {
	if names := r.voterNames.Load(); s.Node == "" && names != nil {
		return (*names)[s.Instance]
	}
	return s.Node
}
