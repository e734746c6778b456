package leases

import (
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/internal/pools/assign"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// recorded is what a round remembers of its batch.
type recorded struct {
	sessions.Batch
	arrived     placement.Time
	ttl         time.Duration
	syncs, uses []outcome
}

// outcome is what became of one item of a batch when it was recorded.
type outcome struct {
	verdict  sessions.Verdict
	proposed bool
	op, item int // its position, if it was proposed
	renewed  bool
}

func refusal(code placement.Code, format string, args ...any) sessions.Verdict {
	return sessions.Verdict{Code: code, Detail: fmt.Sprintf(format, args...)}
}

// Record notes the arrival of a batch's renewals, and returns the operations that it needs. Renewals need
// none, nor does anything that the state already shows.
func (s *steward) Record(b sessions.Batch) *Round {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow()
	r := &Round{actor: s.cfg.Actor, batch: recorded{
		Batch: b, arrived: s.now, ttl: s.view.LeaseTTL(),
		syncs: make([]outcome, len(b.Syncs)), uses: make([]outcome, len(b.Uses)),
	}}
	for i := range b.Syncs {
		if x := &b.Syncs[i]; x.Session == 0 {
			r.batch.syncs[i] = s.join(r, x)
		} else {
			r.batch.syncs[i] = s.sync(r, x)
		}
	}
	s.noteDelay(&b)
	for i := range b.Syncs { // after all stops, so that no successor is one that stops in the same batch
		asked, out := &b.Syncs[i], &r.batch.syncs[i]
		switch x := s.sessions[asked.Session]; {
		case out.renewed && s.mustWait(x, asked):
			s.lateness.deferred = s.now
			*out = outcome{verdict: refusal(placement.Overloaded,
				"many workers are getting their chains back; session %d keeps its own: retry", x.id)}
		case out.renewed || out.verdict.Unrenewed:
			s.release(r, x, asked)
		}
	}
	s.use(r)
	return r
}

// missing refuses a request for a pool that does not exist.
func missing(v *fsm.View, id placement.PoolID) sessions.Verdict {
	switch p := v.Pool(id); {
	case v.FeatureLevel < placement.PoolsLevel:
		return refusal(placement.Unsupported, "pools need feature level %d, but the cluster has %d; %s",
			placement.PoolsLevel, v.FeatureLevel, levelcap.Advice(&v.View, placement.PoolsLevel))
	case p == nil || p.Deleted:
		return refusal(placement.UnknownPool, "pool %s does not exist", id)
	}
	return sessions.Verdict{}
}

func (s *steward) join(r *Round, asked *sessions.Sync) outcome {
	if verdict := missing(s.view, asked.Pool); verdict.Code != "" {
		return outcome{verdict: verdict}
	}
	if x := s.processes[process{asked.Pool, asked.Process}]; x != nil {
		return outcome{verdict: sessions.Verdict{Session: x.id}}
	}
	var j sessions.Join
	if asked.Join != nil {
		j = *asked.Join
	}
	op := fsm.JoinPool{Pool: asked.Pool, Process: asked.Process, Name: j.Name, Address: j.Address, Zone: j.Zone}
	if s.hasSettings() {
		op.Weight = valueOr(asked.Weight, 0)
		op.ChainsMax = valueOr(asked.ChainsMax, 0)
		op.NotReady = valueOr(asked.NotReady, "")
	}
	return outcome{proposed: true, op: r.add("", op.WithLabels(j.Labels))}
}

// sync records the renewal, the stop and the loads of a session.
func (s *steward) sync(r *Round, asked *sessions.Sync) outcome {
	x := s.sessions[asked.Session]
	if x == nil || x.process != (process{asked.Pool, asked.Process}) || x.expired() {
		if p, known := s.pools.Get(asked.Pool); known {
			p.losses.lapses.askAgain(asked, s.now)
		}
		return outcome{} // only the confirmed state can tell that it has ended
	}
	x.waits = x.waits || !asked.Polls
	s.renew(x, asked.Revision)
	if asked.Stopping && !s.view.Worker(x.id).Stopping {
		x.stop()
		s.withhold(x)
		r.add("the worker stops", &fsm.StopWorker{Session: x.id})
	}
	s.describe(r, x, asked)
	for _, l := range asked.Loads {
		if owns(s.view, x.id, l.Chain) != nil {
			s.measure(x.pool, l)
		}
	}
	return outcome{renewed: !x.unrenewed, verdict: sessions.Verdict{Unrenewed: x.unrenewed}}
}

// owns returns the ownership of a chain if it is that of a session (docs/internals/rules.md#w8).
func owns(v *fsm.View, session placement.Incarnation, chain placement.ChainID) *placement.Owner {
	if o := v.Owner(chain); !o.Vacant() && o.Pool != "" && o.Incarnation == session {
		return o
	}
	return nil
}

// holds is like owns, for one token.
func holds(v *fsm.View, session placement.Incarnation, id placement.ChainID, token placement.Token) *placement.Owner {
	if o := owns(v, session, id); o != nil && o.Token == token {
		return o
	}
	return nil
}

// release gives back the chains that a session owns, each with its successor.
func (s *steward) release(r *Round, x *session, asked *sessions.Sync) {
	var items []fsm.WorkerRelease
	for _, item := range s.regrant(r, x, asked) {
		o := holds(s.view, x.id, item.Chain, item.Token)
		if o == nil {
			continue
		}
		c, chooser := s.view.Chain(item.Chain), s.chooser(x.pool)
		item.To = 0
		finding := s.tryOut(x, o, asked, item.Idle)
		item.Idle = item.Idle || finding == assign.BadKey
		if c != nil && (!item.Idle || c.Key == "") && s.unread == nil {
			if o.Yielding == "" && !x.stopping && !item.Idle && finding == assign.NoTrial {
				chooser.GaveUp(&s.view.View, o, asked.Failure, s.now)
			}
			item.To = chooser.Successor(&s.view.View, o, s.now)
			r.chosen = append(r.chosen, item.Chain)
		}
		items = append(items, item)
	}
	addItems(r, "", items, func(part []fsm.WorkerRelease) fsm.Body {
		return &fsm.ReleaseChains{Session: x.id, Items: part}
	})
}

// use creates the chains of the batch's keys (docs/internals/rules.md#w10).
func (s *steward) use(r *Round) {
	open := map[placement.PoolID]int{} // the operation that takes the next keys of each pool
	known := map[sessions.Use]outcome{}
	for i, u := range r.batch.Uses {
		out, repeated := known[u]
		if !repeated {
			var to placement.Incarnation
			if to, out.verdict = s.firstOwner(r, u); to != 0 {
				op, ok := open[u.Pool]
				if !ok || len(usesOf(r, op).Items) == opItemsMax {
					op = r.add("first use", &fsm.UseKeys{Pool: u.Pool})
					open[u.Pool] = op
				}
				body := usesOf(r, op)
				out = outcome{proposed: true, op: op, item: len(body.Items)}
				body.Items = append(body.Items, fsm.Use{Key: u.Key, To: to})
			}
			known[u] = out
		}
		r.batch.uses[i] = out
	}
}

func usesOf(r *Round, op int) *fsm.UseKeys {
	body, _ := r.Ops[op].Body.(*fsm.UseKeys)
	return body
}

// firstOwner chooses the owner of a key's chain. It returns 0 if the chain exists, or is refused.
func (s *steward) firstOwner(r *Round, u sessions.Use) (placement.Incarnation, sessions.Verdict) {
	if verdict := missing(s.view, u.Pool); verdict.Code != "" {
		return 0, verdict
	}
	p := s.view.Pool(u.Pool)
	id, err := p.ChainOf(u.Key)
	switch {
	case err != nil:
		return 0, refusal(placement.Invalid, "%v", err)
	case s.view.Chain(id) != nil:
		return 0, sessions.Verdict{}
	case !p.OnDemand:
		return 0, refusal(placement.Invalid, "pool %s creates no chains on demand", p.ID)
	case s.index.Pool(p.ID).JustDropped(id, s.now):
		return 0, refusal(sessions.CannotStart,
			"the workers of pool %s could not start the service for this key: check the key, and see their logs", p.ID)
	case p.ChainsMax > 0 && s.view.MembersOf(p.ID).Chains.Len() >= p.ChainsMax:
		return 0, useRefusal(p, placement.PoolFull)
	case s.unread != nil:
		return 0, refusal(placement.NotReady, "a new leader is reading the chains of pool %s; retry", p.ID)
	}
	if s.spare() == 0 {
		return 0, refusal(placement.Overloaded, "the servers are behind with renewals, so new chains wait; retry")
	}
	chooser := s.chooser(s.pool(p.ID))
	to, why := chooser.First(&s.view.View, &placement.Chain{ID: id, Spec: p.DefaultSpec(), Key: u.Key}, s.now)
	switch {
	case to != 0:
		s.lateness.budget.Spend(1)
		r.chosen = append(r.chosen, id)
		return to, sessions.Verdict{}
	case why == assign.WhyPending:
		return 0, refusal(placement.NotReady, "the scorer is choosing a worker of pool %s; retry", p.ID)
	case chooser.Expects(&s.view.View, s.now):
		return 0, refusal(placement.NotReady, "the workers of pool %s are about to renew their leases; retry", p.ID)
	}
	return 0, refusal(placement.NoWorker, "no worker of pool %s can own a new chain: %s", p.ID, why)
}

// useRefusal explains the code of a first use.
func useRefusal(p *placement.Pool, code placement.Code) sessions.Verdict {
	switch code {
	case placement.Accepted:
		return sessions.Verdict{}
	case placement.PoolFull:
		return refusal(code, "pool %s is full: its chains_max is %d", p.ID, p.ChainsMax)
	case placement.NoWorker, placement.UnknownSession, placement.IneligibleTarget:
		return refusal(placement.NotReady, "the chosen worker of pool %s can no longer own a new chain; retry", p.ID)
	default:
		return refusal(code, "pool %s cannot create the chain of this key: %s", p.ID, code)
	}
}
