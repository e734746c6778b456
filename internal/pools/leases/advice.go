package leases

import (
	"maps"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/pools/assign"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// Limits of the questions of one pool.
const (
	answersMax = 256    // in one call of Advise
	scannedMax = 50_000 // workers that are looked at under the lock between two calls
)

// advice has the questions of a pool to the scorer. A scorer may be slow, so it is never called under the
// steward's lock: a chain that needs an owner waits until an [Adviser] has answered.
type advice struct {
	questions map[placement.ChainID]*question
	queue     []*question // those without an answer
	scanned   int
	asked     chan struct{} // see Adviser.Advise; nil = no adviser has come yet
}

// question asks who should own a chain. Only to, answered and live change.
type question struct {
	chain   *placement.Chain
	owner   *placement.Owner               // at that time; may be nil
	among   map[placement.Incarnation]bool // nil = the sound workers that take chains
	refused map[placement.Incarnation]bool // by earlier answers

	to       placement.Incarnation // 0 = none of them
	answered placement.Time        // Never = not yet
	live     int                   // workers with a fresh lease at that time
}

// grown reports whether a pool has so many more workers that earlier choices would make it uneven.
func grown(from, to int) bool { return to > from+from/10 }

// outdated reports whether an answer no longer counts. One for a hand-over lasts until the release.
func (s *steward) outdated(p *pool, q *question) bool {
	o := s.view.Owner(q.chain.ID)
	switch {
	case q.answered == placement.Never:
		return false
	case grown(q.live, p.fresh.Len()), !o.Vacant() && (q.owner.Vacant() || o.Token != q.owner.Token):
		return true
	case !o.Vacant() && o.Yielding != "" && o.To == "":
		return false
	}
	return s.now.Sub(q.answered) >= assign.AdviceLasts
}

// placeIn returns [assign.Pool.Place] for a pool.
func (s *steward) placeIn(p *pool) func(*placement.Chain, func(placement.Incarnation) bool) placement.Incarnation {
	return func(c *placement.Chain, admit func(placement.Incarnation) bool) placement.Incarnation {
		return s.place(p, c, admit)
	}
}

// place returns the scorer's answer about a chain, or asks for one. The first question guesses whom admit
// accepts, because to find out takes time in proportion to the workers.
func (s *steward) place(p *pool, c *placement.Chain, admit func(placement.Incarnation) bool) placement.Incarnation {
	q := p.advice.questions[c.ID]
	switch {
	case s.scorer() == nil:
		return 0
	case q == nil || s.outdated(p, q):
		p.advice.ask(&question{chain: c, owner: s.view.Owner(c.ID)})
		return assign.Pending
	case q.answered == placement.Never:
		return assign.Pending
	case q.to != 0 && admit(q.to):
		return q.to
	case p.advice.scanned > scannedMax:
		p.advice.wake()
		return assign.Pending
	}
	next := &question{chain: c, owner: s.view.Owner(c.ID), among: map[placement.Incarnation]bool{}, refused: q.refused}
	if q.to == 0 && q.among != nil {
		next.refused = maps.Clone(q.among)
		maps.Copy(next.refused, q.refused)
	}
	s.view.MembersOf(p.id).Workers.Ascend(0, func(id placement.Incarnation, _ struct{}) bool {
		p.advice.scanned++
		if !next.refused[id] && admit(id) {
			next.among[id] = true
		}
		return true
	})
	if len(next.among) == 0 {
		return assign.Refused
	}
	p.advice.ask(next)
	return assign.Pending
}

// foresee asks for the successor when a hand-over without one begins, so that the release finds the answer.
func (s *steward) foresee(o *placement.Owner) {
	c := s.view.Chain(o.Chain)
	if o.To == "" && c != nil && c.Spec.Pool == o.Pool && s.view.Pool(o.Pool).Policy().Scored && s.scorer() != nil {
		s.pool(o.Pool).advice.ask(&question{chain: c, owner: o})
	}
}

func (a *advice) ask(q *question) {
	if a.questions == nil {
		a.questions = map[placement.ChainID]*question{}
	}
	a.questions[q.chain.ID] = q
	a.queue = append(a.queue, q)
	a.wake()
}

func (a *advice) wake() {
	chans.Signal(a.asked)
}

// Adviser asks the scorer who should own the chains of one pool (docs/internals/rules.md#w18). It must be used
// by one goroutine.
type Adviser struct {
	// Run asks about vacant chains and hand-overs. RunFirstUses asks only about chains that do not exist yet, which
	// can wait for longer. By default, both just call work.
	Run, RunFirstUses RunFunc

	steward Steward
	pool    placement.PoolID
	asked   chan struct{}

	// A placer serves for a while, because a new one takes time in proportion to the pool.
	placer *scheduler.Placer
	watch  *scoring.Watch // of the placer
	until  placement.Time
	live   int
}

// NewAdviser returns the adviser of a pool. Without one, a pool that the scorer places gets no owners.
func (s *steward) NewAdviser(pool placement.PoolID) *Adviser {
	return &Adviser{Run: runDirectly, RunFirstUses: runDirectly, steward: s, pool: pool, asked: make(chan struct{}, 1)}
}

// Asked returns a channel that receives when [Adviser.Advise] has work, once that has been called. Call it
// every second in any case.
func (a *Adviser) Asked() <-chan struct{} { return a.asked }

// consultation is what an adviser takes from the steward for some questions.
type consultation struct {
	in       scheduler.Input
	closed   map[placement.Incarnation]bool
	live     int
	open     []*question
	promised []question // answers that the state does not show yet
	renewed  bool       // the placer is of this consultation
}

// Advise answers waiting questions. If it returns true, a pass may find something to do, and more may wait.
func (a *Adviser) Advise() (progress bool) {
	x, progress := a.begin()
	if len(x.open) == 0 {
		if x.in.Now >= a.until {
			a.placer = nil
		}
		return progress
	}
	run := a.RunFirstUses
	if slices.ContainsFunc(x.open, func(q *question) bool { return x.in.View.Chain(q.chain.ID) != nil }) {
		run = a.Run
	}
	var answers []placement.Incarnation
	run(x.in, func(in scheduler.Input) {
		x.in = in
		for _, q := range x.open[len(answers):] { // a second run goes on where the first has ended
			answers = append(answers, a.answer(x, q))
		}
	})
	s := stewardOf(a.steward)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow()
	for i, q := range x.open {
		q.to = answers[i]
		q.answered = s.now
		q.live = x.live
	}
	return true
}

// answer returns the worker that should own the chain of a question, or 0.
func (a *Adviser) answer(x *consultation, q *question) placement.Incarnation {
	outdated := x.in.Now >= a.until || grown(a.live, x.live)
	if a.placer == nil || a.watch != x.in.Watch || (outdated && !x.renewed) {
		a.renew(x)
	}
	admit := x.admits(q)
	to := a.placer.Place(q.chain, admit)
	if to == 0 && !x.renewed { // a worker may have come, or got room
		a.renew(x)
		to = a.placer.Place(q.chain, admit)
	}
	x.promised = append(x.promised, question{chain: q.chain, to: to})
	return to
}

// begin takes the next questions, and forgets outdated answers. starved says that a choice has waited for it.
func (a *Adviser) begin() (x *consultation, starved bool) {
	s := stewardOf(a.steward)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow()
	p, known := s.pools.Get(a.pool)
	if !known {
		return new(consultation), false
	}
	starved = p.advice.scanned > scannedMax
	p.advice.asked, p.advice.scanned = a.asked, 0
	maps.DeleteFunc(p.advice.questions, func(_ placement.ChainID, q *question) bool { return s.outdated(p, q) })
	n := min(len(p.advice.queue), answersMax)
	x = &consultation{in: s.input(), open: slices.Clone(p.advice.queue[:n])}
	if n == 0 {
		p.advice.queue = nil
		return x, starved
	}
	p.advice.queue = p.advice.queue[n:]
	x.closed = s.facts(a.pool).Closed
	x.live = p.fresh.Len()
	for _, id := range slices.Sorted(maps.Keys(p.advice.questions)) {
		q := p.advice.questions[id]
		if o := s.view.Owner(q.chain.ID); q.to != 0 && (o.Vacant() || o.To == "") {
			x.promised = append(x.promised, *q)
		}
	}
	return x, starved
}

// renew replaces the placer.
func (a *Adviser) renew(x *consultation) {
	began, _ := stewardOf(a.steward).cfg.Clock()
	a.placer = scheduler.NewPlacer(x.in, a.pool)
	for i := range x.promised {
		a.placer.Reserve(x.promised[i].chain, x.promised[i].to)
	}
	a.until = began.Add(stewardOf(a.steward).restAfter(began))
	a.live = x.live
	a.watch = x.in.Watch
	x.renewed = true
}

// admits returns which workers are in question.
func (x *consultation) admits(q *question) func(placement.Incarnation) bool {
	if q.among != nil {
		return func(id placement.Incarnation) bool { return q.among[id] }
	}
	v := x.in.View
	return func(id placement.Incarnation) bool {
		w := v.Worker(id)
		if w == nil || x.closed[id] || v.Pool(w.Pool).OnProbation(w, x.in.Now) {
			return false
		}
		return q.owner == nil || (q.owner.Incarnation != id && !gaveUp(q.owner, id, x.in.Now))
	}
}

// gaveUp reports whether a worker has given the chain up lately.
func gaveUp(o *placement.Owner, id placement.Incarnation, now placement.Time) bool {
	return len(o.Backoffs) > 0 && o.BackedOff(placement.WorkerNode(o.Pool, id), now.Add(-time.Minute)) != nil
}
