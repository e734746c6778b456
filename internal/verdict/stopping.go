package verdict

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/voters"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// stopsWithin is how long a process may still run after it has said that it stops.
const stopsWithin = 20 * time.Second

// Stops records that a process is about to end, so that it gets neither a vote nor leadership.
func (k *Voters) Stops(process placement.Incarnation, now placement.Time) {
	k.stopping[process] = now.Add(stopsWithin)
}

// HandOver returns the next changes that take the vote from an instance that stops. No other change may come between
// them. If there are none, wait reports whether there might be some in a moment.
//
// Most stops are restarts, so a hand-over must leave the cluster as safe as it was. The only voter keeps its vote,
// because the operator relies on that machine. With voters in the zones a, a and b, no vote goes from a to b, because
// the loss of b would then stop the cluster. The exception is a stop that would end the quorum at once, as when the
// machines of a are replaced by machines in b. If those of a return, so does their majority; see
// [Voters.RecordMajority].
func (k *Voters) HandOver(
	view *fsm.View, servers []Server, instance string, now placement.Time,
) (changes []voters.Change, wait bool) {
	input := k.planInput(view, servers, now)
	for i, s := range input.Servers {
		// A standby that has just started is better than a voter that is about to be gone.
		input.Servers[i].StableFor = max(s.StableFor, stabilization)
	}
	node := nodesByInstance(view)[instance]
	at := slices.Index(servers, Server{Instance: instance, Votes: true})
	if at < 0 && node != nil && node.Incarnation == k.savedQuorum {
		return replaceStopped(view, input, node.Zone)
	}
	if at < 0 || node == nil || node.Absent() { // a voter in maintenance keeps its vote
		return nil, false
	}
	count := 0
	byZone := map[string]int{}
	for _, s := range input.Servers {
		if s.Voter {
			count++
			byZone[s.Zone]++
		}
	}
	if node.WhyNoVote() != "" { // it is losing its vote anyway, and must not end before that
		if change, ok := plan(view, input); ok {
			changes = append(changes, change)
		}
		return changes, true
	}
	if count < 3 {
		return nil, false
	}

	const reason = "it is stopping"
	input.Servers[at].Unfit = reason
	leads := instance == k.leader
	keepZones := !strandsServers(input.Servers, instance)
	isUnsure := mayStrandServers(input.Servers, instance)
	for i, s := range input.Servers {
		switch {
		case s.Voter:
		case keepZones && s.Zone != node.Zone && byZone[s.Zone] == count/2:
			input.Servers[i].Away = true // one more vote would give its zone the majority
			wait = wait || isUnsure
		default:
			wait = true
		}
	}
	change, _ := voters.Plan(input)
	switch {
	case change.Action == voters.Transfer:
		changes = []voters.Change{change}
	case change.Action == voters.Promote && !leads && count%2 == 1:
		changes = []voters.Change{change, {Action: voters.Demote, ID: instance, Reason: reason}}
		if !keepZones {
			k.savedQuorum = node.Incarnation
		}
	}
	return changes, wait || count%2 == 0 // with an even number of voters, another change is under way
}

// replaceStopped continues a hand-over that has saved the quorum. It replaces one more voter of the zone that is down
// already. That voter kept its vote for the sake of the zones, which no longer count, and one crash would end the
// quorum before it is found dead. The results are those of [Voters.HandOver].
func replaceStopped(view *fsm.View, input voters.Input, zone string) (changes []voters.Change, wait bool) {
	nodes := nodesByInstance(view)
	at := slices.IndexFunc(input.Servers, func(s voters.Server) bool {
		isDown := (!s.Healthy || s.Away) && s.ID != input.Leader
		return s.Voter && isDown && s.Zone == zone && nodes[s.ID] != nil && !nodes[s.ID].Absent()
	})
	hasStandby := slices.ContainsFunc(input.Servers, func(s voters.Server) bool {
		return !s.Voter && s.Healthy && !s.Away && s.Unfit == ""
	})
	if at < 0 || !hasStandby {
		return nil, false
	}
	stopped := &input.Servers[at]
	stopped.Unfit = "it has stopped"
	if change, _ := voters.Plan(input); change.Action == voters.Promote && countVoters(input.Servers)%2 == 1 {
		changes = []voters.Change{change, {Action: voters.Demote, ID: stopped.ID, Reason: stopped.Unfit}}
	}
	return changes, true // a new leader may not have probed the standby yet
}

// strandsServers reports whether the stop of an instance would end the quorum, although enough servers keep running
// to form one.
func strandsServers(servers []voters.Server, instance string) bool {
	staying := slices.DeleteFunc(slices.Clone(servers), func(s voters.Server) bool {
		return s.ID == instance || !s.Healthy || s.Away
	})
	quorum := countVoters(servers)/2 + 1
	return countVoters(staying) < quorum && len(staying) >= quorum
}

// mayStrandServers is strandsServers, but relies only on the voters that a probe has found up to date. A new leader
// does not know which voters have told the last leader that they stop.
func mayStrandServers(servers []voters.Server, instance string) bool {
	probed := slices.Clone(servers)
	for i, s := range probed {
		probed[i].Healthy = s.Healthy && (s.CaughtUp || !s.Voter)
	}
	return strandsServers(probed, instance)
}
