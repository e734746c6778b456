package leader

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/voters"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of the voter management.
const (
	votersEvery     = 500 * time.Millisecond
	stabilization   = 10 * time.Second // how long a voter is dead before it is replaced (docs/internals/rules.md#s16)
	transferTimeout = 5 * time.Second
	passOverFor     = 10 * time.Second // after a server has failed to take a vote or leadership
)

// seenServers records, during one term, which servers were known members and which never
// announced themselves.
type seenServers struct {
	nodeIDs map[string]placement.NodeID // node ids of the servers known to the state in this term, by instance
	unknown map[string]placement.Time   // servers unknown to the state, by instance, with the time since when
}

func newSeenServers() seenServers {
	return seenServers{map[string]placement.NodeID{}, map[string]placement.Time{}}
}

// voterKeeper is what keepVoters remembers during one term.
type voterKeeper struct {
	seenServers
	floor      int
	passedOver map[string]placement.Time // by instance: until when
}

// keepVoters applies the voter plan to the raft configuration, one change at a time,
// until ctx ends.
func (t *leadership) keepVoters(ctx context.Context) {
	k := &voterKeeper{seenServers: newSeenServers(), passedOver: map[string]placement.Time{}}
	for ctx.Err() == nil {
		again := false
		if t.term.Lock(ctx) == nil {
			again = t.nextChange(ctx, k)
			t.raiseLevel(ctx)
			t.term.Unlock()
		}
		if !again {
			beat.Wait(ctx, votersEvery)
		}
	}
}

// nextChange makes the next change, if one is due, and reports whether it did.
func (t *leadership) nextChange(ctx context.Context, k *voterKeeper) bool {
	view := t.Consensus.View()
	input := t.voterInput(view, k.seenServers)
	k.floor = minVoters(k.floor, input.Servers)
	if k.floor == 1 && t.Founders >= 3 && hasLostServers(view, input.Servers) {
		k.floor = 3 // it has one voter after a recovery, not by choice
	}
	if t.Founders == 1 && view.Config.MaxVoters == 1 {
		k.floor = 1 // the operator asks for what the cluster began with
	}
	input.Floor = k.floor
	now := t.clock.read()
	for i := range input.Servers {
		s := &input.Servers[i]
		s.CaughtUp = s.CaughtUp && now >= k.passedOver[s.ID]
	}
	change, ok := voters.Plan(input)
	if !ok {
		return false
	}
	t.Logger.Info("changing the raft configuration", "action", change.Action, "instance", change.ID, "reason", change.Reason)
	if err := t.makeChange(ctx, change); err != nil {
		if ctx.Err() == nil {
			t.Logger.Warn("a change of the raft configuration failed", "action", change.Action, "instance", change.ID, "error", err)
		}
		if change.Action == voters.Promote || change.Action == voters.Transfer { // so that it does not block other changes
			k.passedOver[change.ID] = t.clock.read().Add(passOverFor)
		}
		return false
	}
	return true
}

func (t *leadership) makeChange(ctx context.Context, c voters.Change) error {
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

// voterInput returns the input of the voter plan, without the floor.
func (t *leadership) voterInput(view *fsm.View, seen seenServers) voters.Input {
	now := t.clock.read()
	in := voters.Input{
		Leader: t.Consensus.Instance(), MaxVoters: view.Config.MaxVoters,
		StabilizationTime: stabilization, DeadServerTimeout: view.Config.DeadServerTimeout,
	}
	nodes := consensus.NodesByInstance(view)
	for _, s := range t.term.Servers() {
		e := voters.Server{ID: string(s.ID), Member: true, Voter: s.Suffrage == raft.Voter}
		if n := nodes[e.ID]; n != nil {
			seen.nodeIDs[e.ID] = n.ID
			delete(seen.unknown, e.ID)
			t.assess(&e, n, now)
		} else {
			e.Healthy = e.ID == in.Leader
			e.Unannounced = true
			e.Remove = seen.removalReason(e.ID, e.Voter, now, view.Config.DeadServerTimeout)
			if since, ok := seen.unknown[e.ID]; ok && !e.Healthy { // another server may take over its vote
				e.DeadFor = now.Sub(since)
			}
		}
		in.Servers = append(in.Servers, e)
	}
	return in
}

// assess fills in what the state and the probes say about a server.
func (t *leadership) assess(e *voters.Server, n *placement.Node, now placement.Time) {
	e.Zone, e.Unfit, e.Away, e.Slow = n.Zone, n.WhyNoVote(), n.Absent(), n.Slow()
	e.LastResort = n.Eligibility == placement.Draining || n.Eligibility == placement.NodeQuarantined
	if n.State == placement.NodeLeft {
		e.Remove = "it has left the cluster"
		return
	}
	seen := t.leader.Probes.Of(n)
	self := e.ID == t.Consensus.Instance()
	e.Healthy = self || n.State == placement.NodeAlive && seen.Failures == 0
	e.CaughtUp = self || (seen.CaughtUp && connected(n))
	if e.Healthy {
		e.StableFor = now.Sub(n.Since)
	}
	if n.State == placement.NodeDead && !n.Absent() { // a voter in maintenance keeps its vote
		e.DeadFor = max(now.Sub(max(n.Since, n.Unreachable)), 1)
	}
}

// removalReason returns why a server that is missing from the state must be removed: its
// node was removed, or it is in the first configuration and never started, or the leader
// failed while it joined. It returns "" if the server may stay. One that still tries to join
// is soon in the state, so a server without a vote need not wait for the timeout: until it
// is removed, the feature level cannot rise.
func (k seenServers) removalReason(instance string, votes bool, now placement.Time, timeout time.Duration) string {
	if !votes {
		timeout = min(timeout, stabilization)
	}
	if id, ok := k.nodeIDs[instance]; ok {
		return "node " + string(id) + " was removed"
	}
	since, ok := k.unknown[instance]
	if !ok {
		k.unknown[instance] = now
		return ""
	}
	if now.Sub(since) >= timeout {
		return "it never announced itself"
	}
	return ""
}

// minVoters returns the number of voters that the cluster keeps despite failures
// (docs/internals/rules.md#s16): three, unless it has only one. Two are on the way from one of these numbers,
// so the last result of this term stays; last is 0 if there is none.
func minVoters(last int, servers []voters.Server) int {
	count := 0
	for _, s := range servers {
		if s.Voter {
			count++
		}
	}
	if count == 1 || count == 2 && last == 1 {
		return 1
	}
	return 3
}

// hasLostServers reports whether the state lists a node that may vote and is missing from the raft
// configuration, as after a recovery.
func hasLostServers(view *fsm.View, servers []voters.Server) (lost bool) {
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		lost = n.State != placement.NodeLeft && n.WhyNoVote() == "" &&
			!slices.ContainsFunc(servers, func(s voters.Server) bool { return s.ID == n.Instance })
		return !lost
	})
	return lost
}
