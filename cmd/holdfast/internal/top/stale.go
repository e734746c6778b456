package top

import "github.com/holdfast-cluster/holdfast/api"

// staleness returns how far the state can be trusted, as the server says, or "" if fully.
func (s *State) staleness() string {
	switch status := &s.Overview.Status; {
	case s.past:
		return ""
	case s.silent:
		return api.StaleUnconfirmed
	case status.Stale != nil:
		return status.Stale.State
	case status.Leader == nil: // of an older server
		return api.StaleUnconfirmed
	}
	return ""
}

// unanswered returns the state to show while no node answers: without what held only for a moment.
func (s *State) unanswered(ask Ask) *State {
	out := *s
	out.silent = true
	out.Answer = Answer{Ask: ask, Trouble: "no node answers"}
	return &out
}

// stalePool says what is known of the owners in a pool that no leader confirms.
func (w *world) stalePool(pool *api.Pool) span {
	switch {
	case w.silent:
	case pool.Stale == api.StaleExpired:
		return span{gone, "not known: leases have ended"}
	case pool.Stale == api.StaleContinuing:
		return span{short, "not known: workers may go on"}
	}
	return span{short, "not known"}
}

// owned returns the verb for the owner of a chain.
func (c *chain) owned() string {
	if c.stale {
		return "last owned"
	}
	return "owned"
}
