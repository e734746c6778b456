package leases

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// W3: a worker that renews but does not yield loses the chain from its list after handover_timeout, and
// the chain is freed one lease later, or at its release. The worker keeps its other chains.
func TestRevocation(t *testing.T) {
	const timeout = 3 * time.Second
	for _, name := range []string{"freed", "released", "new leader", "paused leader"} {
		t.Run(name, func(t *testing.T) {
			r := started(t, 4, 2)
			r.configure(func(c *placement.Config) { c.HandoverTimeout = timeout })
			r.do(&fsm.SetFreeze{})
			w := r.workers[0]
			w.stubborn = true
			o := r.first(w)
			r.do(&fsm.HandOver{Chain: o.Chain, Cause: placement.YieldOperator})
			r.run(time.Second)
			if why := r.s.Why(o.Chain); !strings.Contains(why, "has 2s left") {
				t.Errorf("after a second: %q", why)
			}
			revoked := func() bool { return r.view().Owner(o.Chain).Revoked }
			justAfter(t, "revoked", time.Second+r.until("revoked", time.Minute, revoked), timeout)
			wait := lease
			switch name {
			case "released":
				r.ask(release(w, o))
				wait = 0
			case "new leader":
				r.run(lease - time.Second)
				r.elect()
			case "paused leader":
				r.run(lease - time.Second)
				r.steady = r.Clock
			}
			moved := func() bool { return r.view().Owner(o.Chain).Node == r.workers[1].node() }
			justAfter(t, "the next owner came", r.until("moved", time.Minute, moved), wait)
			if r.owned(w) != 1 {
				t.Errorf("the worker owns %d chains, want its other one", r.owned(w))
			}
		})
	}
}

// W4: a session ends one lease after its last renewal, or after the leader's clock became steady, and its
// chains have new owners at once. One that has only joined ends too.
func TestExpiry(t *testing.T) {
	for _, name := range []string{"renewed", "only joined", "new leader", "paused leader"} {
		t.Run(name, func(t *testing.T) {
			r := started(t, 4, 2)
			w := r.workers[0]
			if name == "only joined" {
				w = r.start("p", 1)[0]
				r.step()
			}
			w.silent = true
			r.ask(w.Sync)
			switch name {
			case "new leader":
				r.run(lease - time.Second)
				r.elect()
			case "paused leader":
				r.run(lease - time.Second)
				r.steady = r.Clock
			}
			justAfter(t, "expired", r.until("expired", time.Minute, r.gone(w)), lease)
			if !r.allOwned() || r.ask(w.Sync).Code != placement.UnknownSession {
				t.Errorf("%d chains are vacant, and the worker is told %+v", r.vacant(), r.ask(w.Sync))
			}
		})
	}
}

// W4: a worker gets chains only within half a lease of a confirmed renewal. A join is none.
func TestGrantsNeedConfirmedRenewal(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", OnDemand: true})
	w := r.start("p", 1)[0]
	r.step()
	w.silent = true
	keys := 0
	granted := func() bool {
		keys++
		return r.use("p", strconv.Itoa(keys))[0].Code == ""
	}
	if granted() {
		t.Error("a worker that has only joined got a chain")
	}
	round := r.s.Record(sessions.Batch{Syncs: []sessions.Sync{w.Sync}})
	if granted() {
		t.Error("a worker got a chain before its renewal was confirmed")
	}
	r.run(time.Second) // the lease counts from the arrival
	if _, wake := r.s.Answer(round, r.view()); !wake {
		t.Error("the first renewal causes no pass")
	}
	justAfter(t, "grants ended", time.Second+r.until("refused", lease, func() bool { return !granted() }), lease/2)
}

// W4: while the outcome of an expiry is unknown, the session is not renewed. Nor is it told that it has ended.
func TestUndecidedExpiry(t *testing.T) {
	r := started(t, 2, 1)
	w := r.workers[0]
	w.silent, r.failing = true, true
	r.run(lease + step)
	if verdict := r.ask(w.Sync); verdict.Code != placement.NotReady {
		t.Errorf("while the expiry is undecided, the worker is told %+v", verdict)
	}
	r.failing = false
	if r.step(); r.exists(w) {
		t.Error("the expiry was not proposed again")
	}
}

// W4: a worker that names the same outdated revision for a whole lease is not renewed and gets no chains,
// until it hears an answer. Otherwise it expires. One that is merely always behind is renewed.
func TestOutdatedRevision(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", OnDemand: true})
	w := r.start("p", 1)[0]
	r.run(time.Second)
	w.deaf = true
	for i := range 2 * int(lease/time.Second) {
		w.Revision = r.view().Worker(w.Session).Revision
		r.use("p", strconv.Itoa(i))
		if r.run(time.Second); w.verdict != (sessions.Verdict{Blameless: true}) {
			t.Fatalf("a worker that is one change behind is told %+v", w.verdict)
		}
	}
	unrenewed := func() bool { return w.verdict.Unrenewed }
	r.until("unrenewed", lease, unrenewed)
	if verdict := r.use("p", "more")[0]; verdict.Code != placement.NoWorker {
		t.Errorf("first use with an unrenewed worker: %+v", verdict)
	}
	w.deaf = false
	if r.step(); unrenewed() || r.use("p", "more")[0].Code != "" {
		t.Errorf("after it has caught up, the worker is told %+v", w.verdict)
	}
	w.deaf = true
	if took := r.until("expired", 3*lease, r.gone(w)); took < 2*lease-time.Second {
		t.Errorf("a deaf worker expired after %v", took)
	}
}

// W5: when lease_ttl is shortened, answers have the new length at once, but expiry waits for the old one.
func TestShorterLease(t *testing.T) {
	r := started(t, 2, 2)
	w := r.workers[0]
	w.silent = true
	r.ask(w.Sync)
	r.configure(func(c *placement.Config) { c.LeaseTTL = time.Second })
	if ttl := r.batch(sessions.Batch{}).TTL; ttl != time.Second {
		t.Errorf("new leases last %v", ttl)
	}
	justAfter(t, "expired", r.until("expired", time.Minute, r.gone(w)), lease)
}

// W6: only the confirmed state says that a session is unknown. The wrong process or pool gets the same
// answer, and renews, stops and releases nothing.
func TestUnknownSession(t *testing.T) {
	r := started(t, 2, 1)
	r.do(&fsm.PutPool{Pool: "other"})
	w := r.workers[0]
	w.silent = true
	r.ask(w.Sync)
	process, pool := release(w, r.first(w)), w.Sync
	process.Process[31]++
	process.Stopping, pool.Pool = true, "other"
	took := r.until("expired", 2*lease, func() bool {
		index := r.Index
		if a, b := r.ask(process), r.ask(pool); a.Code != placement.UnknownSession || b.Code != a.Code || r.Index != index {
			t.Fatalf("verdicts %+v and %+v, %d entries", a, b, r.Index-index)
		}
		return !r.exists(w)
	})
	justAfter(t, "expired", took, lease)

	next := sessions.Sync{Pool: "p", Session: placement.Incarnation(r.view().Revision + 1)}
	round := r.s.Record(sessions.Batch{Syncs: []sessions.Sync{next}}) // the leader has not applied the join yet
	if joined := r.ask(sessions.Sync{Pool: "p"}); joined.Session != next.Session {
		t.Fatalf("joined as %+v, want %d", joined, next.Session)
	}
	if answer, _ := r.s.Answer(round, r.view()); answer.Syncs[0].Code != placement.NotReady {
		t.Errorf("a session of the confirmed state is told %+v", answer.Syncs[0])
	}
}

// W6: after a restore, no chain is granted until a leader has seen the new lineage for the longest lease.
func TestRestoreHoldsGrants(t *testing.T) {
	for _, newLeader := range []bool{false, true} {
		r := started(t, 4, 1)
		r.run(lease)
		r.restore("second")
		if verdict := r.ask(r.workers[0].Sync); verdict.Code != placement.UnknownSession {
			t.Errorf("after a restore, a worker is told %+v", verdict)
		}
		r.start("p", 1)
		if newLeader {
			r.run(lease - time.Second)
			r.elect()
		}
		if why := r.s.Why("p-0"); !strings.Contains(why, "restore") {
			t.Errorf("vacant because %q", why)
		}
		justAfter(t, "granted", r.until("granted", time.Minute, func() bool { return r.vacant() < 4 }), lease)
	}
}

// W8: releases and loads count only for the session's own chains.
func TestOwnChainsOnly(t *testing.T) {
	r := started(t, 2, 2)
	own, foreign := r.first(r.workers[0]), r.first(r.workers[1])
	s := release(r.workers[0], foreign)
	s.Released = append(s.Released, fsm.WorkerRelease{Chain: own.Chain, Token: own.Token + 1}, fsm.WorkerRelease{Chain: "none"})
	s.Loads = []sessions.Load{{Chain: foreign.Chain, Value: 7}, {Chain: own.Chain, Value: 9}, {Chain: "none", Value: 1}}
	index := r.Index
	if verdict := r.ask(s); verdict.Code != "" || r.Index != index {
		t.Errorf("verdict %+v, %d entries", verdict, r.Index-index)
	}
	r.run(loadsEvery)
	if load, measured := r.view().Measured(foreign.Chain); measured {
		t.Errorf("another worker's chain has load %d", load.Value)
	}
	if load, _ := r.view().Measured(own.Chain); load.Value != 9 {
		t.Errorf("its own chain has load %d", load.Value)
	}
}

// A release of a grant that the leader had not applied when it arrived must not be answered as committed.
func TestReleaseBeforeGrant(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", OnDemand: true})
	w := r.start("p", 1)[0]
	r.run(time.Second)
	chain, _ := r.view().Pool("p").ChainOf("k")
	o := &placement.Owner{Chain: chain, Token: placement.Token(r.view().Revision + 1)}
	round := r.s.Record(sessions.Batch{Syncs: []sessions.Sync{release(w, o)}})
	if r.use("p", "k"); r.first(w).Token != o.Token {
		t.Fatalf("the token is %d, not %d", r.first(w).Token, o.Token)
	}
	if answer, _ := r.s.Answer(round, r.view()); answer.Syncs[0].Code != placement.NotReady {
		t.Errorf("verdict %+v", answer.Syncs[0])
	}
}

// Renewals write no log entry, and neither does a batch that is repeated.
func TestNoNeedlessEntries(t *testing.T) {
	r := started(t, 6, 3)
	index := r.Index
	if r.run(time.Minute); r.Index != index {
		t.Errorf("%d entries while idle", r.Index-index)
	}
	if status := r.s.Status(); status != (sessions.Status{RenewalsPerSecond: 3, Sessions: 3, Ready: 3}) {
		t.Errorf("status %+v", status)
	}
	if ago, ok := r.s.Renewed(r.workers[0].Session); !ok || ago != r.Clock.Sub(r.workers[0].asked) {
		t.Errorf("renewed %v ago, %v", ago, ok)
	}
	r.do(&fsm.PutPool{Pool: "d", OnDemand: true})
	r.start("d", 1)
	r.run(time.Second)
	stop(r.workers[1:2])
	b := usesOfKeys("d", "k")
	b.Syncs = []sessions.Sync{release(r.workers[0], r.first(r.workers[0])), r.workers[1].Sync, {Pool: "p"}}
	first := r.batch(b)
	index = r.Index
	if again := r.batch(b); r.Index != index || again.Syncs[2] != first.Syncs[2] || again.Syncs[0].Code+again.Uses[0].Code != "" {
		t.Errorf("the repeated batch wrote %d entries, and got %+v after %+v", r.Index-index, again, first)
	}
}

// W10: first uses create and grant in shared entries, also those of concurrent batches, which spread over the
// workers. Without a worker or beyond chains_max they fail, and write nothing.
func TestFirstUse(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", OnDemand: true, ChainsMax: 5})
	refused := func(pool placement.PoolID, key string, want placement.Code) {
		t.Helper()
		index := r.Index
		if got := r.use(pool, key)[0]; got.Code != want || got.Detail == "" || r.Index != index {
			t.Errorf("key %q of pool %s: %+v and %d entries, want %s", key, pool, got, r.Index-index, want)
		}
	}
	refused("p", "a", placement.NoWorker)
	refused("p", "", placement.Invalid)
	refused("none", "a", placement.UnknownPool)
	r.start("p", 4)
	r.run(time.Second)

	index := r.Index
	one, two := r.s.Record(usesOfKeys("p", "a", "b", "a")), r.s.Record(usesOfKeys("p", "b", "c", "d"))
	r.s.Settle(one, r.propose(one))
	r.s.Settle(two, r.propose(two))
	if r.Index != index+2 || r.spread("p") != [2]int{1, 1} {
		t.Errorf("%d entries, workers own %v", r.Index-index, r.spread("p"))
	}
	if got := r.use("p", "e", "f", "a"); got[0].Code != "" || got[1].Code != placement.PoolFull || got[2].Code != "" {
		t.Errorf("at the limit: %+v", got)
	}
	refused("p", "f", placement.PoolFull)

	idle := release(r.workers[0], r.first(r.workers[0]))
	idle.Released[0].Idle = true
	if r.ask(idle); r.use("p", "f")[0].Code != "" || r.owned(r.workers[0]) != 1 {
		t.Errorf("after an idle release, workers own %v", r.spread("p"))
	}

	r.elect()
	r.do(&fsm.PutPool{Pool: "p", OnDemand: true})
	refused("p", "g", placement.NotReady) // a new leader has not heard of the workers yet
}

// A batch that exceeds the limits of an entry, in operations and in bytes, is split.
func TestLargeBatch(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", OnDemand: true})
	r.start("p", fsm.BatchOpsMax+1)
	r.run(2 * time.Second) // so many must first have renewed
	keys := make([]string, 2*(fsm.BatchOpsMax+1))
	for i := range keys {
		keys[i] = strconv.Itoa(i) + strings.Repeat("k", placement.KeyBytesMax-4)
	}
	if r.use("p", keys...); r.spread("p") != [2]int{2, 2} {
		t.Errorf("workers own %v", r.spread("p"))
	}
}

// What a proposal that failed had chosen must be chosen again.
func TestFailedProposal(t *testing.T) {
	r := started(t, 8, 2)
	r.start("p", 2)
	r.run(2 * step)
	r.failing = true
	r.run(3 * time.Second)
	r.failing = false
	r.until("even", time.Second, r.even)
}

// W11: nothing is kept of sessions and pools that have ended.
func TestMemoryIsFreed(t *testing.T) {
	r := started(t, 20, 5)
	r.workers[0].load = func(placement.ChainID) int64 { return 1 }
	r.workers[1].stubborn = true
	r.run(time.Second)
	silence(r.workers[2:3], true)
	r.do(&fsm.DeletePool{Pool: "p"})
	r.until("the pool is gone", time.Minute, func() bool { return Idle(r.view()) })
	s := r.s
	if left := len(s.sessions) + len(s.processes) + s.pools.Len() + len(s.yields.tokens) + s.yields.asked.Len() +
		s.yields.revoked.Len() + len(s.loads.averages) + s.loads.changed.Len() + s.index.Len(); left != 0 {
		t.Errorf("%d things are left: %+v", left, s)
	}
}
