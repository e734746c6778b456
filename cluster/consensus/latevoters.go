package consensus

import (
	"context"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/placement"
)

// LateVoters returns the voters that the state lists as alive, but that fail to answer promptly or lack committed
// entries. It writes nothing to the log. It returns nil if this node does not lead.
func (r *Runtime) LateVoters(ctx context.Context) []placement.NodeID {
	t := r.Term()
	if t == nil {
		return nil
	}
	server := r.server.Load()
	ctx, cancel := context.WithTimeout(ctx, max(minConfirmTimeout, r.effectiveTimeout()))
	defer cancel()
	committed := t.CommitIndex()
	voters := t.otherVoters()
	late := make([]placement.NodeID, len(voters))
	var asking sync.WaitGroup
	for i, voter := range voters {
		n := r.NodeOf(string(voter.ID))
		if n == nil || n.State != placement.NodeAlive {
			continue
		}
		asking.Go(func() {
			_, err := t.verifier.fetchTerm(ctx, voter) // call the voter: in an idle cluster, even a dead one has all entries
			if err != nil || len(server.trans.commitNotifier.awaitMatch(ctx, []raft.Server{voter}, 1, committed)) == 0 {
				late[i] = n.ID
			}
		})
	}
	asking.Wait()
	return slices.DeleteFunc(late, func(id placement.NodeID) bool { return id == "" })
}
