package pools

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of a worker.
const (
	lookEvery = 100 * time.Millisecond // at its clock, so it acts that much too long
	overdue   = 500 * time.Millisecond // docs/internals/rules.md#w14
)

// worker is a process that keeps the five duties, and takes every liberty that they leave.
type worker struct {
	process
	service
	pool     *pool
	rate     float64 // of its clock
	stubborn bool    // it ignores yield, and gives nothing back that has left its list
	measures bool    // it reports loads
	stopping bool

	mute, deaf time.Duration // until then, its requests or their answers are lost

	secret   placement.ProcessHash
	session  placement.Incarnation
	revision placement.Revision
	slots    int
	server   *server
	newest   int           // number of its newest request
	wait     time.Duration // for an answer, at most
	until    time.Duration // true time at which it notices that its lease has ended
	calls    []*call
	released []fsm.WorkerRelease
	lapsed   map[placement.Token]bool // ownerships that have ended with the lease
}

// call is the work for one chain.
type call struct {
	chain    placement.ChainID
	token    placement.Token
	yielding bool
}

func (w *World) startWorker(p *pool) {
	x := &worker{
		process: process{w: w}, service: w.newService(p), lapsed: map[placement.Token]bool{},
		pool: p, rate: w.clockRate(), server: pick(w, w.servers[:]...),
		stubborn: !w.healed && w.oneIn(8), measures: w.Seed%4 == 0,
	}
	if x.stubborn {
		w.Faults["worker never yields"]++
	}
	w.workers = append(w.workers, x)
	x.join()
}

func (x *worker) String() string { return string(placement.WorkerNode(x.pool.Pool, x.session)) }

// join begins a session with a new process.
func (x *worker) join() {
	x.w.started++
	x.secret = sha256.Sum256(fmt.Append(nil, x.w.started))
	x.session, x.revision, x.until, x.wait, x.calls, x.released = 0, 0, 0, 0, nil, nil
	x.ask(0)
}

// end ends the process.
func (x *worker) end() {
	x.ended = true
	x.w.workers = slices.DeleteFunc(x.w.workers, func(y *worker) bool { return y == x })
}

// ask sends a request, and another one if its answer is overdue.
func (x *worker) ask(wait time.Duration) {
	x.lapse()
	x.newest++
	w, s, number, asked := x.w, x.server, x.newest, x.w.now
	r := request{wait: wait, Sync: sessions.Sync{
		Pool: x.pool.Pool, Process: x.secret, Session: x.session, Revision: x.revision,
		Released: slices.Clone(x.released), Stopping: x.stopping,
	}}
	for i := 0; x.measures && i < len(x.calls); i++ {
		id := x.calls[i].chain
		r.Loads = append(r.Loads, sessions.Load{Chain: id, Value: 1000 * int64(id[len(id)-1]%8)})
	}
	told := len(r.Released)
	x.describe(&r.Sync)
	r.reply = func(a answer) {
		w.send("answer", func() {
			if w.now >= x.deaf {
				x.run(func() { x.hear(number, asked, told, a) })
			}
		})
	}
	if w.now >= x.mute {
		w.send("request", func() { s.receive(r) })
	}
	x.retry(wait + overdue + w.upTo(overdue))
}

// retry asks another server after a while, unless something else has happened by then.
func (x *worker) retry(d time.Duration) {
	number := x.newest
	x.after(d, func() {
		if x.newest == number {
			x.server = pick(x.w, x.w.servers[:]...)
			x.ask(0)
		}
	})
}

// hear reads the answer to a request that was sent at that time, with that many releases.
func (x *worker) hear(number int, asked time.Duration, told int, a answer) {
	if number != x.newest {
		return
	}
	x.newest++ // the answer may arrive again
	switch x.lapse(); a.code {
	case placement.UnknownSession:
		x.sentAway()
		return
	case placement.Accepted:
	default:
		x.retry(x.w.upTo(overdue))
		return
	}
	x.session, x.revision, x.slots, x.released = a.session, a.revision, a.slots, x.released[told:]
	if a.valid > 0 {
		x.until, x.wait = max(x.until, asked+time.Duration(float64(a.valid+lookEvery)/x.rate)), a.valid/4
	}
	if a.owned != nil {
		x.follow(a.owned)
	}
	x.ask(x.wait)
}

func (x *worker) sentAway() {
	if x.w.state().Worker(x.session) != nil {
		x.w.fail("sent-away: worker %s hears that its session has ended, but the state has it", x)
	}
	if x.stopping {
		x.end()
		return
	}
	x.join()
}

// acts reports whether the worker's calls go on now.
func (x *worker) acts() bool { return x.leased() || x.pool.OnSilence == placement.SilenceContinue }

func (x *worker) leased() bool { return x.w.now < x.until }

// lapse gives back the chains whose calls have ended with the lease.
func (x *worker) lapse() {
	for !x.acts() && len(x.calls) > 0 {
		x.lapsed[x.calls[0].token] = true
		x.release(x.calls[0], false)
	}
}

// release ends a call, or one that has not begun.
func (x *worker) release(c *call, idle bool) {
	x.w.note("%s releases %s, token %d", x, c.chain, c.token)
	x.calls = slices.DeleteFunc(x.calls, func(other *call) bool { return other == c })
	x.released = append(x.released, fsm.WorkerRelease{Chain: c.chain, Token: c.token, Idle: idle})
}

// finish ends a call after a while, if it lasts that long, and tells the leader at once.
func (x *worker) finish(c *call, d time.Duration, idle bool) {
	x.after(d, func() {
		if slices.Contains(x.calls, c) && (c.yielding || !x.w.healed) {
			x.release(c, idle)
			x.ask(0)
		}
	})
}

// follow stops, finishes and starts calls as a list says.
func (x *worker) follow(owned []*placement.Owner) {
	for _, c := range slices.Clone(x.calls) {
		if !slices.ContainsFunc(owned, func(o *placement.Owner) bool { return o.Token == c.token }) {
			if x.release(c, false); x.stubborn {
				x.released = x.released[:len(x.released)-1]
			}
		}
	}
	for _, o := range owned {
		i := slices.IndexFunc(x.calls, func(c *call) bool { return c.token == o.Token })
		yield := o.Yielding != "" && !x.stubborn
		switch {
		case slices.ContainsFunc(x.released, func(r fsm.WorkerRelease) bool { return r.Token == o.Token }):
		case i < 0 && (yield || !x.acts()):
			x.release(&call{chain: o.Chain, token: o.Token}, false)
		case i < 0:
			x.start(&call{chain: o.Chain, token: o.Token})
		case yield && !x.calls[i].yielding:
			x.calls[i].yielding = true
			x.finish(x.calls[i], x.w.upTo(pick(x.w, 50*time.Millisecond, time.Second, 4*time.Second)), false)
		}
	}
}

func (x *worker) start(c *call) {
	w := x.w
	w.note("%s starts %s, token %d, leased until %.3fs", x, c.chain, c.token, x.until.Seconds())
	w.checkStart(x, c)
	x.calls = append(x.calls, c)
	x.serve(c)
	if x.slots == 0 {
		x.finish(c, w.upTo(time.Minute), true)
	}
}
