package pools

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/leases"
	"github.com/holdfast-cluster/holdfast/internal/pools/pace"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
)

// What work takes on the one processor that all servers share. It carries about capacity workers.
const (
	capacity    = 1000
	messageCost = 450 * time.Microsecond // a request, or its answer
	dialCost    = time.Millisecond
	hopCost     = 300 * time.Microsecond // of a batch: to the leader, to the voters, and back
	itemCost    = 25 * time.Microsecond  // of a request in a batch
	changeCost  = 30 * time.Microsecond  // of a revision of the state
)

const busyPool = "p"

// busyWorld is one pool on servers with a bounded processor. The state machine, the leader's rules and package
// pace are the real ones. Each step waits for all work that was queued before it, as goroutines do.
type busyWorld struct {
	*World // for its clock and its log

	free    time.Duration // when the processor has done what is queued
	used    time.Duration // by all work so far
	steward leases.Steward
	servers [3]*busyServer
	fleet   []*busyWorker
	owners  map[placement.ChainID]*busyWorker // the last of each
	lost    int                               // ownerships that have ended with a lease

	returning map[placement.ChainID]*busyWorker // who must be the next owner
}

func newBusyWorld(seed uint64, workers int) *busyWorld {
	w := &busyWorld{owners: map[placement.ChainID]*busyWorker{}, World: &World{
		log: simcluster.New(), rng: rand.New(rand.NewPCG(seed, 41)), tokens: map[placement.ChainID]placement.Token{},
	}}
	for _, body := range []fsm.Body{
		&fsm.Genesis{ClusterID: "c", Name: "sim", Lineage: "l"}, &fsm.RaiseLevel{Level: fsm.Level},
		&fsm.PutPool{Pool: busyPool, Slots: 10 * workers, OnSilence: placement.SilenceStop},
	} {
		w.apply([]fsm.Op{{Body: body}})
	}
	for i := range w.servers {
		w.servers[i] = &busyServer{w: w}
	}
	w.lead()
	for range workers {
		w.add()
	}
	return w
}

// work does something once the processor has spent that time on it.
func (w *busyWorld) work(cost time.Duration, then func()) {
	w.used += cost
	w.free = max(w.free, w.now) + cost
	w.after(w.free-w.now, then)
}

func (w *busyWorld) usage() (used time.Duration, processors float64) { return w.used, 1 }

func (w *busyWorld) clusterTime() placement.Time { return placement.Time(time.Second + w.now) }

func (w *busyWorld) apply(ops []fsm.Op) []fsm.Result {
	results, err := w.log.Commit(fsm.Batch{Now: w.clusterTime(), Ops: ops})
	if err != nil {
		w.fail("%w", err)
	}
	return results
}

// lead begins a term.
func (w *busyWorld) lead() {
	w.log.Term++
	began := w.clusterTime()
	s := leases.New(leases.Config{
		Actor: "leader", View: w.state, Clock: func() (now, steady placement.Time) { return w.clusterTime(), began },
	})
	w.steward = s
	var pass func()
	pass = func() {
		if w.steward == s {
			r, _ := s.Pass()
			w.settle(s, r, func() { w.after(leases.PassEvery/2, pass) })
		}
	}
	pass()
}

// settle commits a round, and goes on when all servers have applied it.
func (w *busyWorld) settle(s leases.Steward, r *leases.Round, then func()) {
	before := w.state().Revision
	var results []fsm.Result
	for _, ops := range r.Entries() {
		results = append(results, w.apply(ops)...)
	}
	s.Settle(r, results)
	w.work(hopCost+time.Duration(w.state().Revision-before)*changeCost, then)
}

// busyServer is a server's side, as in package dispatch.
type busyServer struct {
	w       *busyWorld
	down    bool
	refuses bool // connections, while it is down
	joins   pace.Joins
	delay   pace.Delay
	reserve pace.Reserve
	backlog sessions.Backlog
	queue   []*busyRequest
	calling bool
}

type busyRequest struct {
	sessions.Sync
	arrived, wait time.Duration
	reply         func(code placement.Code, session placement.Incarnation, retryAfter time.Duration)
}

func (s *busyServer) receive(r *busyRequest) {
	r.arrived = s.w.now
	enqueue := func() {
		s.queue = append(s.queue, r)
		s.collect()
	}
	if r.Session != 0 {
		enqueue()
	} else if wait, ok := s.joins.Turn(s.w.now, s.backlog); ok {
		s.w.after(wait, enqueue)
	} else {
		r.reply(placement.Overloaded, 0, max(wait.Truncate(time.Second), time.Second))
	}
}

func (s *busyServer) collect() {
	if !s.calling && len(s.queue) > 0 {
		s.calling = true
		s.w.after(s.w.upTo(batchEvery), s.call)
	}
}

func (s *busyServer) call() {
	w, leader, sent := s.w, s.w.steward, s.w.now
	done := func() {
		s.calling = false
		s.collect()
	}
	s.queue = slices.DeleteFunc(s.queue, func(r *busyRequest) bool { return s.down || w.now > r.arrived+patience })
	if leader == nil {
		done()
		return
	}
	requests, b := s.queue, sessions.Batch{Delay: s.delay.Get(w.now), Busy: s.reserve.Short(w.now, w.usage)}
	s.queue = nil
	for _, r := range requests {
		b.Syncs = append(b.Syncs, r.Sync)
	}
	w.work(hopCost+time.Duration(len(requests))*itemCost, func() {
		if w.steward != leader {
			s.queue = append(requests, s.queue...)
			done()
			return
		}
		round := leader.Record(b)
		w.settle(leader, round, func() {
			a, _ := leader.Answer(round, w.state())
			w.work(hopCost, func() {
				s.backlog = a.Backlog
				s.delay.Add(w.now, w.now-sent, a.TTL)
				for i, r := range requests {
					s.answer(r, a.Syncs[i])
				}
				done()
			})
		})
	})
}

// answer replies when the wait is over. It looks for changes four times meanwhile.
func (s *busyServer) answer(r *busyRequest, v sessions.Verdict) {
	due := r.arrived + r.wait
	if v.Code == placement.Overloaded {
		due = r.arrived + sessions.RenewEvery(s.w.state())
	}
	x := s.w.state().Worker(r.Session)
	changed := v.Code != placement.Overloaded && (v.Code != "" || x == nil || x.Revision != r.Revision)
	switch {
	case s.down:
	case changed || s.w.now >= due:
		r.reply(v.Code, v.Session, 0)
	default:
		s.w.after(min(due-s.w.now, r.wait/4+batchEvery), func() { s.answer(r, v) })
	}
}

// busyWorker waits and retries as package worker does.
type busyWorker struct {
	w        *busyWorld
	name     string
	server   int
	dialed   bool
	ended    bool
	newest   int
	failures int
	broken   func()        // ends its open request; nil = it has none
	late     time.Duration // recent answers

	secret   placement.ProcessHash
	session  placement.Incarnation
	revision placement.Revision
	until    time.Duration
	chains   []fsm.Ownership
	lapsed   []fsm.Ownership
}

func (w *busyWorld) add() {
	x := &busyWorker{w: w, name: fmt.Sprint("w", w.started), server: w.rng.IntN(len(w.servers))}
	w.fleet = append(w.fleet, x)
	x.join()
}

func (x *busyWorker) join() {
	x.w.started++
	x.secret = sha256.Sum256(fmt.Append(nil, x.w.started))
	x.session = 0
	x.revision = 0
	x.lapsed = nil
	x.ask(0)
}

func (x *busyWorker) acts() bool { return !x.ended && x.w.now < x.until }

// lapse ends the ownerships if the lease has ended.
func (x *busyWorker) lapse() {
	if !x.acts() && !x.ended {
		x.w.lost += len(x.chains)
		x.lapsed = append(x.lapsed, x.chains...)
		x.chains = nil
	}
}

func (x *busyWorker) ask(wait time.Duration, released ...fsm.WorkerRelease) {
	x.lapse()
	x.newest++
	w, s, number, asked := x.w, x.w.servers[x.server], x.newest, x.w.now
	current := func() bool { return x.newest == number && !x.ended }
	r := &busyRequest{wait: wait, Sync: sessions.Sync{
		Pool: busyPool, Process: x.secret, Session: x.session, Revision: x.revision,
		Join: &sessions.Join{Name: x.name}, Released: released, Lapsed: slices.Clone(x.lapsed),
	}}
	r.reply = func(code placement.Code, session placement.Incarnation, retryAfter time.Duration) {
		view := w.state()
		w.work(messageCost, func() {
			if late := w.now - asked - wait; late >= 0 && code == "" {
				x.late = max(late, x.late*3/4)
			}
			if current() {
				x.hear(r, code, session, retryAfter, asked, view)
			}
		})
	}
	cost := messageCost
	if !x.dialed {
		cost += dialCost
	}
	x.dialed = true
	x.broken = func() { x.retry(current, released) }
	if !s.down {
		w.work(cost, func() { s.receive(r) })
	} else if s.refuses {
		x.broken()
	}
	limit := overdue
	if x.session == 0 {
		limit = 3 * time.Second
	}
	if x.acts() {
		spare := x.until - w.now - wait
		usual := min(spare*time.Duration(min(x.failures+1, 2))/3, 2*time.Second)
		limit = max(limit, usual, min(2*x.late, spare*3/4))
	} else {
		limit = min(max(limit<<min(x.failures, 5), 2*x.late), 10*time.Second)
	}
	w.after(wait+limit, func() { x.retry(current, released) })
}

// retry asks another server after a random time, unless the answer comes first.
func (x *busyWorker) retry(current func() bool, released []fsm.WorkerRelease) {
	spread := time.Second
	if x.acts() {
		spread = max((x.until-x.w.now)/4, time.Millisecond)
	}
	x.w.after(x.w.upTo(spread), func() {
		if current() {
			x.failures++
			x.server = (x.server + 1) % len(x.w.servers)
			x.dialed = false
			x.ask(0, released...)
		}
	})
}

func (x *busyWorker) hear(
	r *busyRequest, code placement.Code, session placement.Incarnation, retryAfter, asked time.Duration, v *fsm.View,
) {
	x.lapse()
	x.newest++
	number := x.newest
	current := func() bool { return x.newest == number && !x.ended }
	state := v.Worker(x.session)
	switch {
	case retryAfter > 0:
		x.dialed = retryAfter < 10*time.Second
		x.w.after(retryAfter+x.w.upTo(time.Second), func() {
			if current() {
				x.ask(0)
			}
		})
	case code == placement.UnknownSession || (code == "" && x.session != 0 && state == nil):
		x.join()
	case code != "":
		x.retry(current, r.Released)
	case x.session == 0:
		x.session = session
		x.ask(0)
	default:
		x.failures = 0
		x.lapsed = x.lapsed[len(r.Lapsed):]
		x.revision = state.Revision
		x.until = max(x.until, asked+sessions.ValidFor(v.LeaseTTL()))
		wait := sessions.RenewEvery(v)
		if x.acts() {
			wait = min(wait, (x.until-x.w.now)/2)
		}
		yielded := x.follow(v, state)
		if len(yielded)+len(x.lapsed) > 0 {
			wait = 0
		}
		x.ask(wait, yielded...)
	}
}

// follow starts the chains of a list, and returns those that it gives back.
func (x *busyWorker) follow(v *fsm.View, state *placement.Worker) (yielded []fsm.WorkerRelease) {
	w, had := x.w, x.chains
	x.chains = nil
	v.OwnedOn(state.Node()).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		o := v.Owner(id)
		mine := fsm.Ownership{Chain: id, Token: o.Token}
		switch last := w.owners[id]; {
		case slices.Contains(x.lapsed, mine):
		case o.Yielding != "":
			yielded = append(yielded, fsm.WorkerRelease{Chain: id, Token: o.Token})
		case slices.Contains(had, mine):
			x.chains = append(x.chains, mine)
		case !x.acts():
			x.lapsed = append(x.lapsed, mine)
		case o.Token <= w.tokens[id]:
			w.fail("token-grows: %s starts chain %s with token %d after %d", x.name, id, o.Token, w.tokens[id])
		case last != nil && last.acts() && slices.Contains(last.chains, fsm.Ownership{Chain: id, Token: w.tokens[id]}):
			w.fail("one-owner: %s starts chain %s, for which %s acts", x.name, id, last.name)
		case w.returning[id] != nil && w.returning[id] != x:
			w.fail("after the outage, chain %s of %s has gone to %s", id, w.returning[id].name, x.name)
		default:
			delete(w.returning, id)
			w.owners[id] = x
			w.tokens[id] = o.Token
			x.chains = append(x.chains, mine)
		}
		return true
	})
	return yielded
}
