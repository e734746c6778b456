package voters

import (
	"fmt"
	"slices"
)

// Successor returns the server that should lead when the leader is removed: a voter or, if the leader
// is the only one, a standby, which must be promoted first. It returns false if no server can.
func Successor(in Input) (Server, bool) {
	in.StabilizationTime = 0 // an operator is waiting, so a standby need not have been healthy for long
	p := newPlan(in)
	if to, ok := p.successor(); ok {
		return to, true
	}
	if i := slices.IndexFunc(p.standbys, mayLead); i >= 0 && p.voterCount == 1 {
		return p.standbys[i], true
	}
	return Server{}, false
}

// mayLead reports whether leadership may be transferred to s once it votes.
func mayLead(s Server) bool { return s.Healthy && s.CaughtUp && s.Remove == "" && !s.Slow && !s.Away }

// successor returns the voter to transfer leadership to. It prefers voters that may keep their votes; see Server.Unfit.
func (p *plan) successor() (to Server, ok bool) {
	for _, s := range p.servers {
		if s.Member && s.Voter && s.ID != p.input.Leader && mayLead(s) && (!ok || to.Unfit != "" && s.Unfit == "") {
			to, ok = s, true
		}
	}
	return to, ok
}

// unfitVoter returns a voter that should hand over its vote. It returns the leader only if no other voter is unfit.
func (p *plan) unfitVoter() (found Server, ok bool) {
	for _, s := range p.servers {
		if s.Member && s.Voter && s.Unfit != "" && s.Remove == "" && (!ok || found.ID == p.input.Leader) {
			found, ok = s, true
		}
	}
	return found, ok
}

// handOverLead takes leadership from an unfit leader.
//
// The leader leaves its demotion to the successor. Suppose that n1 demotes itself, and stops before n2, the only
// other voter, has that entry. Then n1 has the longer log but does not stand for election, and n2 needs its vote.
func (p *plan) handOverLead() (Change, bool) {
	to, ok := p.successor()
	if p.leader.Unfit == "" || !ok || to.Unfit != "" {
		return Change{}, false
	}
	reason := fmt.Sprintf("%s takes over from leader %s: %s", to.ID, p.leader.ID, p.leader.Unfit)
	return Change{Transfer, to.ID, reason}, true
}

// replaceUnfit promotes a standby in place of an unfit voter, which demoteExcess then demotes.
func (p *plan) replaceUnfit() (Change, bool) {
	s, ok := p.unfitVoter()
	if !ok || p.voterCount%2 == 0 {
		return Change{}, false
	}
	for _, standby := range p.standbys {
		if s.ID != p.input.Leader || mayLead(standby) { // the leader keeps its vote until it has a successor
			return Change{Promote, standby.ID, fmt.Sprintf("it replaces %s: %s", s.ID, s.Unfit)}, true
		}
	}
	return Change{}, false
}
