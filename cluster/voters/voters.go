package voters

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Server describes a server as the leader sees it.
type Server struct {
	ID        string // raft server id
	Zone      string // "" counts as a zone, too
	Member    bool   // in the raft configuration
	Voter     bool   // has a vote
	Healthy   bool
	CaughtUp  bool          // the server's log is close behind the leader's
	StableFor time.Duration // how long the server has been healthy without interruption
	DeadFor   time.Duration // how long gossip and probes have failed; 0 = not dead
	// Remove is why the server must leave the configuration: an operator removed it, a newer instance replaces it, or
	// it has left. Empty if it stays. Such a removal may reduce the number of voters below Input.Floor.
	Remove string
	// Unfit is why the server should not vote, or empty if it may. An unfit standby is not promoted. An unfit voter
	// hands over its vote if a standby can take it.
	Unfit string
	Away  bool // the server may stop at any time: it keeps its vote, but is not promoted or made leader
	Slow  bool // the server is never made leader, and is promoted last unless its zone needs a voter
	// LastResort means that the server is promoted only to replace a voter, and only if no other standby can.
	LastResort bool
	// Unannounced means that the server has not registered yet, as just after a bootstrap, so its zone is unknown.
	Unannounced bool
	// PreferredZone means that the server's zone should have the majority, if one of two zones must have it.
	PreferredZone bool
}

func (s Server) isLastResort() bool { return s.LastResort || s.Slow }

// Input is everything that a plan depends on.
type Input struct {
	Servers           []Server
	Leader            string        // id of the planning server
	MaxVoters         int           // the cluster's max_voters
	Floor             int           // minimum number of voters, 1 or 3; only Server.Remove can go below it
	StabilizationTime time.Duration // how long a standby must be healthy, or a voter dead, before a change
	DeadServerTimeout time.Duration // when a dead server without replacement is removed; 0 = never
}

// Action says what to do with a server.
type Action string

// The actions.
const (
	AddNonvoter Action = "add"      // add the server to the configuration as a standby
	Promote     Action = "promote"  // make the standby a voter
	Demote      Action = "demote"   // make the voter a standby
	Remove      Action = "remove"   // remove the server from the configuration
	Transfer    Action = "transfer" // transfer leadership to the server
)

// Change is one change to the raft configuration.
type Change struct {
	Action Action
	ID     string
	Reason string
}

// Target returns the desired number of voters.
func Target(in Input) int { return newPlan(in).targetVoters }

func roundDownToOdd(n int) int { return n - (n+1)%2 }

// Plan returns the next change, or false if nothing needs to change. It must be called again once
// the change is committed. Without a majority of healthy voters, which could not commit a
// change, it returns false.
func Plan(in Input) (Change, bool) {
	p := newPlan(in)
	if !p.hasQuorumAfter(0, 0) {
		return Change{}, false
	}
	for _, step := range []func() (Change, bool){
		p.removeLeaving, p.addNewServer, p.handOverLead, p.replaceUnfit, p.demoteExcess,
		p.fillVoterSeats, p.replaceDead, p.removeLongDead, p.spreadOverZones,
	} {
		if change, ok := step(); ok {
			return change, true
		}
	}
	return Change{}, false
}

// plan is the sorted input with derived counts.
type plan struct {
	input              Input
	servers            []Server // by id
	leader             Server
	targetVoters       int
	canSurviveZoneLoss bool // healthy servers can form a set of voters that survives the loss of any zone
	voterCount         int
	healthyVoters      int        // healthy voters
	votersByZone       zoneCounts // voters by zone
	standbys           []Server   // servers that may be promoted, best first
}

func newPlan(in Input) *plan {
	p := &plan{input: in, votersByZone: zoneCounts{}}
	staying := zoneCounts{} // voters that are not about to be replaced
	p.servers = slices.Clone(in.Servers)
	slices.SortFunc(p.servers, func(a, b Server) int { return cmp.Compare(a.ID, b.ID) })
	for i := range p.servers {
		s := &p.servers[i]
		if s.ID == in.Leader {
			s.Healthy = true // the leader is running this plan, so it works
			p.leader = *s
		}
		if !s.Member || !s.Voter {
			continue
		}
		p.voterCount++
		p.votersByZone[s.Zone]++
		if s.Remove == "" && s.Unfit == "" && s.DeadFor == 0 {
			staying[s.Zone]++
		}
		if s.Healthy {
			p.healthyVoters++
		}
	}
	for _, s := range p.servers {
		if p.mayPromote(s) {
			p.standbys = append(p.standbys, s)
		}
	}
	p.setTarget()
	next := min(p.targetVoters, roundDownToOdd(p.voterCount+2))
	overloadsZone := func(s Server) bool { return p.isZoneMajority(staying[s.Zone]+1, next) }
	slices.SortStableFunc(p.standbys, func(a, b Server) int {
		return cmp.Or(compareBools(overloadsZone(a), overloadsZone(b)), compareBools(a.isLastResort(), b.isLastResort()),
			cmp.Compare(staying[a.Zone], staying[b.Zone]))
	})
	return p
}

// mayPromote reports whether s is a standby that can take a vote.
func (p *plan) mayPromote(s Server) bool {
	stable := s.StableFor >= p.input.StabilizationTime || p.voterCount < p.input.Floor
	allowed := s.Remove == "" && s.Unfit == "" && !s.Away
	return s.Member && !s.Voter && s.Healthy && s.CaughtUp && allowed && stable
}

// hasQuorumAfter reports whether the healthy voters would be a majority after the given changes to the number
// of voters and of healthy voters.
func (p *plan) hasQuorumAfter(voters, healthy int) bool {
	voters, healthy = p.voterCount+voters, p.healthyVoters+healthy
	return voters > 0 && healthy > voters/2
}

// keepsQuorumWithout reports whether the healthy voters remain a majority without s.
func (p *plan) keepsQuorumWithout(s Server) bool {
	switch {
	case s.ID == p.input.Leader:
		return false
	case s.Voter && s.Healthy:
		return p.hasQuorumAfter(-1, -1)
	}
	return true
}

// removeLeaving removes the servers that must leave, dead voters first.
func (p *plan) removeLeaving() (Change, bool) {
	var leaving []Server
	for _, s := range p.servers {
		if s.Member && s.Remove != "" {
			leaving = append(leaving, s)
		}
	}
	slices.SortStableFunc(leaving, func(a, b Server) int { return cmp.Compare(removalOrder(a), removalOrder(b)) })
	for _, s := range leaving {
		if s.ID == p.input.Leader {
			if to, ok := p.successor(); ok {
				return Change{Transfer, to.ID, fmt.Sprintf("leader %s must leave: %s", s.ID, s.Remove)}, true
			}
			continue
		}
		if s.Voter && s.Healthy && p.voterCount%2 == 1 && len(p.standbys) > 0 && p.hasQuorumAfter(1, 1) {
			return Change{Promote, p.standbys[0].ID, fmt.Sprintf("it replaces %s, which must leave: %s", s.ID, s.Remove)}, true
		}
		if p.keepsQuorumWithout(s) {
			return Change{Remove, s.ID, s.Remove}, true
		}
	}
	return Change{}, false
}

func removalOrder(s Server) int {
	switch {
	case s.Voter && !s.Healthy:
		return 0
	case !s.Voter:
		return 1
	}
	return 2
}

// addNewServer adds a server that asked to join, without a vote.
func (p *plan) addNewServer() (Change, bool) {
	for _, s := range p.servers {
		if !s.Member && s.Healthy && s.Remove == "" {
			return Change{AddNonvoter, s.ID, "a new server starts without a vote"}, true
		}
	}
	return Change{}, false
}

// fillVoterSeats promotes a standby if there are too few voters. Four voters tolerate no more failures than
// three, so an odd number grows only if two standbys are ready. Below Input.Floor, one standby is enough.
func (p *plan) fillVoterSeats() (Change, bool) {
	if p.voterCount >= p.targetVoters || len(p.standbys) == 0 || !p.hasQuorumAfter(1, 1) {
		return Change{}, false
	}
	// An unhealthy voter that is missing from the state counts as dead: it may have been removed just before the
	// last leader failed. If the standbys were promoted now, none would be left to replace it.
	unknown := func(s Server) bool { return s.Voter && s.Unannounced && !s.Healthy }
	_, dead := p.longestDeadVoter()
	dead = dead || slices.ContainsFunc(p.servers, unknown)
	if p.voterCount%2 == 1 && p.voterCount >= p.input.Floor &&
		(len(p.standbys) < 2 || p.standbys[1].isLastResort() || dead) {
		return Change{}, false
	}
	reason := fmt.Sprintf("%d of %d voters", p.voterCount, p.targetVoters)
	return Change{Promote, p.standbys[0].ID, reason}, true
}

// longestDeadVoter returns the voter that has been dead for the longest time, if that is at least
// StabilizationTime.
func (p *plan) longestDeadVoter() (Server, bool) {
	var dead []Server
	for _, s := range p.servers {
		if s.Member && s.Voter && !s.Healthy && s.DeadFor > 0 && s.DeadFor >= p.input.StabilizationTime {
			dead = append(dead, s)
		}
	}
	if len(dead) == 0 {
		return Server{}, false
	}
	return slices.MaxFunc(dead, func(a, b Server) int { return cmp.Compare(a.DeadFor, b.DeadFor) }), true
}

// replaceDead demotes a dead voter that a standby can replace; fillVoterSeats then promotes the standby. With
// an even number of voters, fillVoterSeats has already done so.
func (p *plan) replaceDead() (Change, bool) {
	dead, ok := p.longestDeadVoter()
	if !ok || len(p.standbys) == 0 || p.voterCount%2 == 0 || !p.keepsQuorumWithout(dead) {
		return Change{}, false
	}
	reason := fmt.Sprintf("dead for %v", dead.DeadFor)
	if next := p.standbys[0]; next.Zone == dead.Zone || !p.isZoneMajority(p.votersByZone[next.Zone]+1, p.voterCount) {
		reason += ", " + next.ID + " replaces it"
	}
	return Change{Demote, dead.ID, reason}, true
}

// demoteExcess demotes voters while there are too many: dead ones first, then unfit ones, then
// those in the zone with the most voters.
func (p *plan) demoteExcess() (Change, bool) {
	want := p.targetVoters
	if s, ok := p.unfitVoter(); ok && s.ID != p.input.Leader && p.voterCount%2 == 0 {
		want = min(want, max(p.voterCount-1, p.input.Floor)) // a standby has just been promoted in place of the unfit voter
	}
	if p.voterCount <= want {
		return Change{}, false
	}
	var spare []Server
	for _, s := range p.servers {
		if s.Member && s.Voter && s.Remove == "" && p.keepsQuorumWithout(s) {
			spare = append(spare, s)
		}
	}
	if len(spare) == 0 {
		return Change{}, false
	}
	overloadsZone := func(s Server) bool {
		return p.isZoneMajority(p.votersByZone[s.Zone], roundDownToOdd(p.voterCount-1))
	}
	worst := slices.MaxFunc(spare, func(a, b Server) int {
		return cmp.Or(compareBools(!a.Healthy, !b.Healthy), cmp.Compare(a.DeadFor, b.DeadFor),
			compareBools(a.Unfit != "", b.Unfit != ""), compareBools(overloadsZone(a), overloadsZone(b)),
			compareBools(a.Away, b.Away), compareBools(a.isLastResort(), b.isLastResort()),
			cmp.Compare(p.votersByZone[a.Zone], p.votersByZone[b.Zone]),
			compareBools(!a.PreferredZone, !b.PreferredZone), cmp.Compare(a.ID, b.ID))
	})
	reason := fmt.Sprintf("%d voters, %d needed", p.voterCount, want)
	if votes := p.votersByZone[worst.Zone]; p.canSurviveZoneLoss && 2*votes >= p.voterCount {
		reason = fmt.Sprintf("zone %q has %d of %d voters, so its loss would stop the cluster",
			worst.Zone, votes, p.voterCount)
	}
	return Change{Demote, worst.ID, cmp.Or(worst.Unfit, reason)}, true
}

// compareBools orders false before true.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// removeLongDead removes a server that has been dead for DeadServerTimeout, unless the number of
// voters would fall below the floor.
func (p *plan) removeLongDead() (Change, bool) {
	if p.input.DeadServerTimeout <= 0 {
		return Change{}, false
	}
	for _, s := range p.servers {
		if !s.Member || s.Healthy || s.DeadFor < p.input.DeadServerTimeout || !p.keepsQuorumWithout(s) {
			continue
		}
		if s.Voter && p.voterCount-1 < p.input.Floor {
			continue
		}
		return Change{Remove, s.ID, fmt.Sprintf("dead for %v, dead_server_timeout is %v",
			s.DeadFor, p.input.DeadServerTimeout)}, true
	}
	return Change{}, false
}
