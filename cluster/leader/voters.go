package leader

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/voters"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/internal/verdict"
)

// Times of the voter management.
const (
	voterCheckEvery = 500 * time.Millisecond
	transferTimeout = 5 * time.Second
)

func (t *leadership) newVoterPlanner() *verdict.Voters {
	return verdict.NewVoters(t.Consensus.Instance(), t.Founders, t.reconciler.Probes)
}

// reconcileVoters applies the voter plan to the raft configuration, one change at a time,
// until ctx ends.
func (t *leadership) reconcileVoters(ctx context.Context) {
	for ctx.Err() == nil {
		again := false
		if t.term.Lock(ctx) == nil {
			again = t.makeNextVoterChange(ctx)
			t.forgetMajorityZone(ctx)
			t.raiseFeatureLevel(ctx)
			t.term.Unlock()
		}
		if !again {
			beat.Wait(ctx, voterCheckEvery)
		}
	}
}

// makeNextVoterChange makes the next planned change to the raft configuration, if there is one, and reports
// whether it succeeded. The caller must hold the term's lock.
func (t *leadership) makeNextVoterChange(ctx context.Context) bool {
	change, ok := t.voterPlanner.Next(t.Consensus.View(), t.servers(), t.clock.read())
	return ok && t.tryVoterChange(ctx, change)
}

// tryVoterChange makes and logs a change to the raft configuration, and reports whether it succeeded.
func (t *leadership) tryVoterChange(ctx context.Context, change voters.Change) bool {
	t.Logger.Info("changing the raft configuration", "action", change.Action, "instance", change.ID, "reason", change.Reason)
	if err := t.applyVoterChange(ctx, change); err != nil {
		if ctx.Err() == nil {
			t.Logger.Warn("a change of the raft configuration failed", "action", change.Action, "instance", change.ID, "error", err)
		}
		t.voterPlanner.Failed(change, t.clock.read())
		return false
	}
	return true
}

func (t *leadership) applyVoterChange(ctx context.Context, c voters.Change) error {
	id := raft.ServerID(c.ID)
	address := raft.ServerAddress(t.configuredAddress(id))
	switch c.Action {
	case voters.AddNonvoter:
		return t.term.AddNonvoter(ctx, id, address)
	case voters.Promote:
		return t.term.Promote(ctx, id, address)
	case voters.Demote:
		return t.term.Demote(ctx, id)
	case voters.Remove:
		return t.term.Remove(ctx, id)
	case voters.Transfer:
		ctx, cancel := context.WithTimeout(ctx, transferTimeout)
		defer cancel()
		return t.term.TransferLeadership(ctx, &raft.Server{ID: id, Address: address})
	}
	panic("leader: unknown action in the voter plan")
}

// voters returns the servers that vote. The caller may modify the slice.
func (t *leadership) voters() []raft.Server {
	standby := func(s raft.Server) bool { return s.Suffrage != raft.Voter }
	return slices.DeleteFunc(slices.Clone(t.raft.Servers()), standby)
}

// servers returns the raft configuration.
func (t *leadership) servers() (list []verdict.Server) {
	for _, s := range t.term.Servers() {
		list = append(list, verdict.Server{Instance: string(s.ID), Votes: s.Suffrage == raft.Voter})
	}
	return list
}

// configuredAddress returns a server's address in the raft configuration, or else its
// last known address.
func (t *leadership) configuredAddress(id raft.ServerID) string {
	for _, s := range t.term.Servers() {
		if s.ID == id {
			return string(s.Address)
		}
	}
	return t.Consensus.AddressOf(string(id))
}
