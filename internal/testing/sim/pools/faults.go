package pools

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// fault is one kind of fault, or of an operator's act. It may find nothing to strike.
type fault struct {
	name   string
	weight int
	strike func() (struck bool)
}

// striking returns a fault that strikes one worker.
func (w *World) striking(do func(*worker)) func() bool {
	return func() bool {
		if len(w.workers) == 0 {
			return false
		}
		x := pick(w, w.workers...)
		w.note("the next fault strikes %s", x)
		do(x)
		return true
	}
}

func (w *World) workerFaults() []fault {
	one := w.striking
	many := func(do func(*worker)) func() bool {
		return func() bool {
			all := w.workersOf(pick(w, w.pools...))
			for _, x := range all[w.rng.IntN(len(all)/2+1):] {
				do(x)
			}
			return len(all) > 0
		}
	}
	pause := func(x *worker) { x.resume = max(x.resume, w.now+w.aWhile()) }
	stop := func(x *worker) {
		x.stopping = true
		x.run(func() { x.ask(0) })
	}
	return []fault{
		{"worker killed", 4, one((*worker).end)},
		{"worker stopped", 4, one(stop)},
		{"worker paused", 4, one(pause)},
		{"worker cannot send", 4, one(func(x *worker) { x.mute = w.now + w.aWhile() })},
		{"worker cannot hear", 4, one(func(x *worker) { x.deaf = w.now + w.aWhile() })},
		{"chain given up", 3, one(func(x *worker) {
			if len(x.calls) > 0 {
				x.finish(pick(w, x.calls...), 0, false)
			}
		})},
		{"many workers killed", 1, many((*worker).end)},
		{"many workers stopped", 1, many(stop)},
		{"many workers paused", 1, many(pause)},
	}
}

func (w *World) serverFaults() []fault {
	one := func(do func(*server)) func() bool {
		return func() bool {
			do(pick(w, w.servers[:]...))
			return true
		}
	}
	replace := func(gap time.Duration) {
		w.depose()
		w.after(w.upTo(gap), w.elect)
	}
	return []fault{
		{"server lags", 3, one(func(s *server) { s.lagging = w.now + w.aWhile() })},
		{"server cannot send", 2, one(func(s *server) { s.mute = w.now + w.aWhile() })},
		{"server cannot hear", 2, one(func(s *server) { s.deaf = w.now + w.aWhile() })},
		{"server restarted", 2, one((*server).restart)},
		{"leader paused", 2, w.led(func() { w.leader.pause(w.aWhile()) })},
		{"log stalled", 2, w.led(func() { w.leader.stalled = w.now + w.aWhile() })},
		{"leader changed", 4, w.led(func() { replace(time.Second) })},
		{"leader in a minority", 2, w.led(func() { // with one server, which goes on asking it
			old, d := w.leader, 2*w.aWhile()
			pick(w, w.servers[:]...).lagging = w.now + d
			replace(time.Second)
			old.notices = w.now + d
		})},
		{"quorum lost", 1, w.led(func() { replace(30 * time.Second) })},
	}
}

func (w *World) operatorFaults() []fault {
	chain := func(body func(placement.ChainID) fsm.Body) func() bool {
		return func() bool {
			var all []placement.ChainID
			w.state().Chains.Ascend("", func(id placement.ChainID, _ *placement.Chain) bool {
				all = append(all, id)
				return true
			})
			return len(all) > 0 && w.led(func() { w.command(body(pick(w, all...))) })()
		}
	}
	return []fault{
		{"hand-over", 4, chain(func(id placement.ChainID) fsm.Body {
			return &fsm.HandOver{Chain: id, Cause: placement.YieldOperator}
		})},
		{"chain deleted", 2, chain(func(id placement.ChainID) fsm.Body { return &fsm.DeleteChain{Chain: id} })},
		{"lease_ttl changed", 2, w.led(func() {
			config := w.state().Config
			config.LeaseTTL = pick(w, 2*time.Second, 5*time.Second, 10*time.Second, 20*time.Second)
			w.command(fsm.NewPutConfig(config))
		})},
		{"leases stretched", 2, w.led(func() { w.command(&fsm.StretchLeases{On: true}) })}, // the leader ends that
		{"pool deleted", 1, w.led(func() {
			p := pick(w, w.pools...)
			w.shape(p)
			w.command(&fsm.DeletePool{Pool: p.Pool})
		})},
		{"snapshot restored", 1, w.led(func() {
			saved := w.saved
			if w.saved = w.state(); saved == nil {
				saved = w.saved
			}
			w.rewrite(saved, w.state())
		})},
		{"raft recovered", 1, w.led(func() {
			w.depose()
			survivor := pick(w, w.recent...)
			present := *survivor
			present.ClusterID = fmt.Sprint("c", w.log.Index)
			w.rewrite(survivor, &present)
			w.after(w.upTo(time.Second), w.elect)
		})},
	}
}

// led returns a fault that needs a leader.
func (w *World) led(do func()) func() bool {
	return func() bool {
		if w.leader == nil {
			return false
		}
		do()
		return true
	}
}

// rewrite replaces the state by a saved one.
func (w *World) rewrite(saved, present *fsm.View) {
	var in, out bytes.Buffer
	_, err := saved.WriteTo(&in)
	if err == nil {
		err = fsm.RewriteAt(&in, present, fmt.Sprint("l", w.log.Index), time.Unix(1_900_000_000, 0).Add(w.now), &out)
	}
	if err == nil {
		err = w.check.Restored(out.Bytes())
	}
	if err == nil {
		err = w.log.Machine.Restore(&out)
	}
	if err != nil {
		w.fail("restore: %w", err)
	}
	if w.recent = nil; w.leader != nil { // its clock does not go back, and follows a state that is ahead
		l := w.leader
		if now, _ := l.clock(); now < w.state().Now {
			l.base += w.state().Now - now
		}
	}
	w.commit(fsm.Batch{})
}

// allFaults returns every kind of fault that a seed may choose.
func (w *World) allFaults() []fault {
	all := slices.Concat(w.workerFaults(), w.serviceFaults(), w.serverFaults(), w.operatorFaults())
	if w.Scoring != Unscored {
		all = append(all, w.scorerFaults()...)
	}
	return all
}

// chooseFaults returns about half of the kinds, each as often as its weight says. Some mistakes show only
// when other faults are absent.
func (w *World) chooseFaults() (chosen []fault) {
	for _, f := range w.allFaults() {
		if w.oneIn(2) || len(chosen) == 0 {
			chosen = append(chosen, slices.Repeat([]fault{f}, f.weight)...)
		}
	}
	return chosen
}

// strike is the loop of faults. They come in bursts.
func (w *World) strike(faults []fault) {
	w.after(w.upTo(pick(w, 200*time.Millisecond, 3*time.Second, 30*time.Second)), func() {
		if w.healed {
			return
		}
		if f := pick(w, faults...); f.strike() {
			w.note("fault: %s", f.name)
			w.Faults[f.name]++
		}
		w.strike(faults)
	})
}
