package pools

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of a real server.
const (
	batchEvery  = 100 * time.Millisecond
	callTimeout = 3 * time.Second
	patience    = 5 * time.Second // of a request, for the leader's word
)

// server passes requests between workers and the leader, as package dispatch does.
type server struct {
	w      *World
	view   *fsm.View
	leader *leader // the one that it knows

	lagging, mute, deaf time.Duration // until then it gets no entries, reaches no leader, or hears none

	queue   []*request
	uses    []sessions.Use
	busy    bool       // a batch is being collected, or is on its way
	waiting []*request // confirmed by the leader
}

// request is a request of a worker at a server.
type request struct {
	sessions.Sync
	arrived, wait time.Duration
	reply         func(answer)

	confirmed *sessions.Answer
	verdict   sessions.Verdict
}

// answer is what a worker hears.
type answer struct {
	code     placement.Code
	session  placement.Incarnation
	revision placement.Revision
	valid    time.Duration
	owned    []*placement.Owner // nil = unchanged
	slots    int                // of the pool, for the checks
}

// replicate brings a state to the server, and with it the news of a leader.
func (s *server) replicate(v *fsm.View, l *leader) {
	s.w.after(max(s.lagging, s.deaf, s.w.now)-s.w.now+s.w.upTo(20*time.Millisecond), func() {
		if v.Index > s.view.Index {
			s.view, s.leader = v, l
			s.answer()
		}
	})
}

// restart closes all connections.
func (s *server) restart() { s.queue, s.uses, s.waiting = nil, nil, nil }

func (s *server) receive(r request) {
	r.arrived = s.w.now
	s.queue = append(s.queue, &r)
	s.collect()
}

// collect sends the next batch in a moment, unless one is on its way.
func (s *server) collect() {
	if !s.busy && len(s.queue)+len(s.uses) > 0 {
		s.busy = true
		s.w.after(s.w.upTo(batchEvery), s.call)
	}
}

// call sends one batch. If that fails, its requests are sent again.
func (s *server) call() {
	w, l, over := s.w, s.leader, false
	requests := slices.DeleteFunc(s.queue, func(r *request) bool { return w.now > r.arrived+patience })
	b := sessions.Batch{Uses: s.uses}
	for _, r := range requests {
		b.Syncs = append(b.Syncs, r.Sync)
	}
	s.queue, s.uses = nil, nil
	done := func(a *sessions.Answer) {
		if over {
			return
		}
		over, s.busy = true, false
		if a == nil {
			s.queue = slices.Concat(requests, s.queue)
		} else {
			s.confirm(requests, a)
		}
		s.collect()
	}
	if l == nil || l.ended || w.now < s.mute {
		done(nil)
		return
	}
	w.after(callTimeout, func() { done(nil) })
	w.send("batch", func() {
		l.run(func() {
			l.sync(b, func(a *sessions.Answer) {
				if w.now >= s.deaf {
					w.send("leader's answer", func() { done(a) })
				}
			})
		})
	})
}

func (s *server) confirm(requests []*request, a *sessions.Answer) {
	for i, r := range requests {
		r.confirmed, r.verdict, r.wait = a, a.Syncs[i], min(r.wait, a.TTL/5)
		s.w.after(r.arrived+r.wait-s.w.now, s.answer)
	}
	s.waiting = append(s.waiting, requests...)
	s.answer()
}

// answer answers the requests that need not wait any longer.
func (s *server) answer() {
	s.waiting = slices.DeleteFunc(s.waiting, func(r *request) bool {
		v := s.view
		if v.Index < r.confirmed.Index { // docs/internals/rules.md#w2
			return false
		}
		switch x := v.Worker(r.Session); {
		case r.verdict.Code != "":
			r.reply(answer{code: r.verdict.Code})
		case v.Lineage != r.confirmed.Lineage:
			r.reply(answer{code: placement.NotReady})
		case r.Session == 0:
			r.reply(answer{session: r.verdict.Session})
		case x == nil:
			r.reply(answer{code: placement.UnknownSession})
		case x.Revision != r.Revision || r.verdict.Unrenewed || s.w.now >= r.arrived+r.wait:
			r.reply(list(v, x, r))
		default:
			return false
		}
		return true
	})
}

// list returns the answer to a renewal.
func list(v *fsm.View, x *placement.Worker, r *request) answer {
	a := answer{session: x.ID, revision: x.Revision, slots: v.Pool(x.Pool).Slots}
	if !r.verdict.Unrenewed {
		a.valid = sessions.ValidFor(r.confirmed.TTL)
	}
	if x.Revision != r.Revision {
		a.owned = []*placement.Owner{}
		v.OwnedOn(x.Node()).Ascend("", func(id placement.ChainID, _ struct{}) bool {
			if o := v.Owner(id); !o.Revoked {
				a.owned = append(a.owned, o)
			}
			return true
		})
	}
	return a
}

// use is the loop of the callers of pools with chains on demand.
func (w *World) use() {
	if w.healed {
		return
	}
	if p, s := pick(w, w.pools...), pick(w, w.servers[:]...); p.OnDemand {
		s.uses = append(s.uses, sessions.Use{Pool: p.Pool, Key: fmt.Sprint("key-", w.rng.IntN(12))})
		s.collect()
	}
	w.after(w.upTo(3*time.Second), w.use)
}
