package verdict

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/voters"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of the voter management.
const (
	stabilization = 10 * time.Second // how long a voter is dead before it is replaced (docs/internals/rules.md#s16)
	passOverFor   = 10 * time.Second // after a server has failed to take a vote or leadership
)

// Server is a member of the raft configuration.
type Server struct {
	Instance string
	Votes    bool
}

// Voters decides the changes of the raft configuration during one term. It tells package voters what the state and
// the probes say about each server.
type Voters struct {
	leader   string // an instance
	founders int
	probes   *reconcile.Probes

	floor      int
	nodeIDs    map[string]placement.NodeID              // of the servers known to the state in this term, by instance
	unknown    map[string]placement.Time                // servers unknown to the state, by instance, with the time since when
	passedOver map[string]placement.Time                // by instance: until when
	stopping   map[placement.Incarnation]placement.Time // by process: until when

	savedQuorum placement.Incarnation // the last process that has handed over its vote regardless of zones
}

// NewVoters returns the rules of a term that the instance leads. founders is how many servers bootstrapped the
// cluster; 0 = unknown.
func NewVoters(leader string, founders int, probes *reconcile.Probes) *Voters {
	return &Voters{
		leader:     leader,
		founders:   founders,
		probes:     probes,
		nodeIDs:    map[string]placement.NodeID{},
		unknown:    map[string]placement.Time{},
		passedOver: map[string]placement.Time{},
		stopping:   map[placement.Incarnation]placement.Time{},
	}
}

// ReturnToOne records that the two voters with which the term begins were one before. The last leader was handing
// over the only vote, and this leader must complete that. Two voters that were three before both keep their votes.
func (k *Voters) ReturnToOne() { k.floor = 1 }

// Next returns the next change, if one is due.
func (k *Voters) Next(view *fsm.View, servers []Server, now placement.Time) (voters.Change, bool) {
	return plan(view, k.planInput(view, servers, now))
}

// plan is [voters.Plan], except that the only voter demotes itself if its successor runs an older build. Such a
// successor would keep both voters.
func plan(view *fsm.View, input voters.Input) (voters.Change, bool) {
	change, ok := voters.Plan(input)
	if change.Action != voters.Transfer || countVoters(input.Servers) != 2 || voters.Target(input) != 1 {
		return change, ok
	}
	if to := nodesByInstance(view)[change.ID]; to != nil && to.FeatureLevel < feature.OnlyVote {
		change.Action = voters.Demote
		change.ID = input.Leader
	}
	return change, ok
}

// planInput completes Input with the floor, and with the servers that have just failed to take a vote.
func (k *Voters) planInput(view *fsm.View, servers []Server, now placement.Time) voters.Input {
	input := k.Input(view, servers, now)
	k.floor = minVoters(k.floor, input.Servers)
	if k.floor == 1 && k.founders >= 3 && hasLostServers(view, input.Servers) {
		k.floor = 3 // it has one voter after a recovery, not by choice
	}
	if k.founders == 1 && view.Config.MaxVoters == 1 {
		k.floor = 1 // the operator asks for what the cluster began with
	}
	input.Floor = k.floor
	for i := range input.Servers {
		s := &input.Servers[i]
		s.CaughtUp = s.CaughtUp && now >= k.passedOver[s.ID]
		if s.PreferredZone { // after a restart, its zone should be as safe as before without delay
			s.StableFor = max(s.StableFor, stabilization)
		}
	}
	return input
}

// Failed records that a change has failed, so that its server does not block other changes.
func (k *Voters) Failed(c voters.Change, now placement.Time) {
	if c.Action == voters.Promote || c.Action == voters.Transfer {
		k.passedOver[c.ID] = now.Add(passOverFor)
	}
}

// Input returns the input of the voter plan, without the floor.
func (k *Voters) Input(view *fsm.View, servers []Server, now placement.Time) voters.Input {
	in := voters.Input{
		Leader: k.leader, MaxVoters: view.Config.MaxVoters,
		StabilizationTime: stabilization, DeadServerTimeout: view.Config.DeadServerTimeout,
	}
	nodes := nodesByInstance(view)
	preferred, prefersZone := view.MajorityZone()
	for _, s := range servers {
		e := voters.Server{ID: s.Instance, Member: true, Voter: s.Votes}
		if n := nodes[e.ID]; n != nil {
			k.nodeIDs[e.ID] = n.ID
			delete(k.unknown, e.ID)
			k.assess(&e, n, now)
			e.PreferredZone = prefersZone && n.Zone == preferred
		} else {
			e.Healthy = e.ID == in.Leader
			e.Unannounced = true
			e.Remove = k.removalReason(e.ID, e.Voter, now, view.Config.DeadServerTimeout)
			if since, ok := k.unknown[e.ID]; ok && !e.Healthy { // another server may take over its vote
				e.DeadFor = now.Sub(since)
			}
		}
		in.Servers = append(in.Servers, e)
	}
	return in
}

// assess fills in what the state and the probes say about a server.
func (k *Voters) assess(e *voters.Server, n *placement.Node, now placement.Time) {
	e.Zone = n.Zone
	e.Unfit = n.WhyNoVote()
	e.Away = n.Absent() || now < k.stopping[n.Incarnation]
	e.Slow = n.Slow()
	e.LastResort = n.Eligibility == placement.Draining || n.Eligibility == placement.NodeQuarantined
	if n.State == placement.NodeLeft {
		e.Remove = "it has left the cluster"
		return
	}
	seen := k.probes.Of(n)
	self := e.ID == k.leader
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
func (k *Voters) removalReason(instance string, votes bool, now placement.Time, timeout time.Duration) string {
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
	count := countVoters(servers)
	if count == 1 || count == 2 && last == 1 {
		return 1
	}
	return 3
}

func countVoters(servers []voters.Server) (count int) {
	for _, s := range servers {
		if s.Voter {
			count++
		}
	}
	return count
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
