package leases

import (
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Answer returns the verdicts on a batch. All operations of its round must be settled with their results,
// and the term confirmed afterwards, with that state (docs/internals/rules.md#o2). wake says that a
// worker can now get chains that could not before, so a pass may find something to do.
func (s *steward) Answer(r *Round, confirmed *fsm.View) (answer sessions.Answer, wake bool) {
	b := &r.batch
	answer = sessions.Answer{
		Lineage: confirmed.Lineage, Index: confirmed.Index, TTL: b.ttl,
		Syncs: make([]sessions.Verdict, len(b.Syncs)), Uses: make([]sessions.Verdict, len(b.Uses)),
	}
	for i := range b.Syncs {
		if asked := &b.Syncs[i]; asked.Session == 0 {
			answer.Syncs[i] = r.joinVerdict(asked, b.syncs[i], confirmed)
		} else {
			answer.Syncs[i] = syncVerdict(asked, b.syncs[i], confirmed)
		}
	}
	for i, u := range b.Uses {
		answer.Uses[i] = r.useVerdict(u, b.uses[i], confirmed)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow()
	for i := range b.Syncs {
		if x := s.sessions[b.Syncs[i].Session]; x != nil && b.syncs[i].renewed && answer.Syncs[i].Code == "" {
			wake = s.confirm(x, b.arrived) || wake
			answer.Syncs[i].Blameless = s.isBlameless(x)
		}
	}
	answer.Backlog = s.backlog()
	return answer, wake
}

// overtaken is the verdict on a request that the state has overtaken since it was recorded.
func overtaken() sessions.Verdict {
	return refusal(placement.NotReady, "the state changed while the request was handled; retry")
}

func (r *Round) joinVerdict(asked *sessions.Sync, out outcome, confirmed *fsm.View) sessions.Verdict {
	verdict := out.verdict
	if out.proposed {
		result := r.results[out.op]
		return sessions.Verdict{Code: result.Code, Detail: result.Detail, Session: result.Incarnation}
	}
	ended := verdict.Code == "" && confirmed.Worker(verdict.Session) == nil
	if ended || verdict.Code != missing(confirmed, asked.Pool).Code {
		return overtaken()
	}
	return verdict
}

// syncVerdict judges the request of a session. Whether that has ended, only the confirmed state can tell
// (docs/internals/rules.md#w6). A wrong process or pool gets the same answer, and so learns nothing.
func syncVerdict(asked *sessions.Sync, out outcome, confirmed *fsm.View) sessions.Verdict {
	w := confirmed.Worker(asked.Session)
	switch {
	case w == nil || w.Pool != asked.Pool || w.Process != asked.Process:
		return refusal(placement.UnknownSession, "pool %s has no session %d of this process: it has ended, or never began",
			asked.Pool, asked.Session)
	case out.verdict.Code != "":
		return out.verdict
	case !out.renewed && !out.verdict.Unrenewed:
		return refusal(placement.NotReady, "session %d is about to expire; retry", asked.Session)
	case asked.Stopping && !w.Stopping:
		return overtaken()
	}
	// A follower may have told the worker of a grant before the leader had applied it.
	for _, item := range asked.Released {
		if holds(confirmed, w.ID, item.Chain, item.Token) != nil {
			return overtaken()
		}
	}
	for _, item := range asked.Lapsed {
		if holds(confirmed, w.ID, item.Chain, item.Token) != nil {
			return overtaken()
		}
	}
	return out.verdict
}

func (r *Round) useVerdict(u sessions.Use, out outcome, confirmed *fsm.View) sessions.Verdict {
	switch gone := missing(confirmed, u.Pool); {
	case gone.Code != "":
		return gone
	case out.verdict.Code == placement.UnknownPool || out.verdict.Code == placement.Unsupported:
		return overtaken()
	case !out.proposed:
		return out.verdict
	}
	result := r.results[out.op]
	if !result.OK() {
		return sessions.Verdict{Code: result.Code, Detail: result.Detail}
	}
	return useRefusal(confirmed.Pool(u.Pool), result.Items[out.item])
}
