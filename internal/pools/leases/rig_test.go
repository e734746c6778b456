package leases

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	lease = 5 * time.Second
	step  = PassEvery
)

// rig is the real state machine and the rules, with workers that keep their duties unless a test says otherwise.
type rig struct {
	simcluster.Cluster
	t       testing.TB
	s       *steward
	steady  placement.Time
	workers []*worker
	started uint64 // processes
	grants  int    // in the log
	failing bool   // proposals fail
}

// worker is a process that syncs five times per lease, and at once when its list has changed.
type worker struct {
	sessions.Sync // its next request
	asked         placement.Time
	verdict       sessions.Verdict

	silent   bool
	deaf     bool                         // it hears no answer
	stubborn bool                         // it does not yield
	fails    func(placement.ChainID) bool // it gives such chains back at once
	load     func(placement.ChainID) int64
}

func newRig(t testing.TB, pools ...fsm.PutPool) *rig {
	r := &rig{Cluster: simcluster.New(), t: t}
	r.Clock = placement.Time(time.Hour)
	r.Machine.Follow(func(e *fsm.Entry) {
		for i := range e.Records {
			if e.Records[i].Decision.Kind == placement.KindGrant {
				r.grants++
			}
		}
	})
	r.do(&fsm.Genesis{ClusterID: "c", Name: "test", Lineage: "first"})
	r.do(&fsm.RaiseLevel{Level: fsm.Level})
	for _, p := range pools {
		r.do(&p)
	}
	r.elect()
	return r
}

// started returns a rig with the pool "p", whose slots n workers have owned for a while.
func started(t testing.TB, slots, n int) *rig {
	r := newRig(t, fsm.PutPool{Pool: "p", Slots: slots})
	r.start("p", n)
	r.until("all chains have owners", 30*time.Second, r.allOwned)
	r.run(2 * time.Second)
	return r
}

func (r *rig) view() *fsm.View { return r.Machine.View() }

func (r *rig) do(body fsm.Body) {
	r.t.Helper()
	if _, err := r.Do(fsm.Op{Actor: "test", Reason: "test", Body: body}); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) configure(change func(*placement.Config)) {
	c := r.view().Config
	change(&c)
	r.do(fsm.NewPutConfig(c))
}

// elect begins a term.
func (r *rig) elect() {
	r.steady = r.Clock
	clock := func() (now, steady placement.Time) { return r.Clock, r.steady }
	r.s = stewardOf(New(Config{Actor: "leader", View: r.view, Clock: clock}))
	r.pass()
}

// restore replaces the state by a copy of itself, in a new lineage.
func (r *rig) restore(lineage string) {
	var saved, rewritten bytes.Buffer
	if _, err := r.view().WriteTo(&saved); err != nil {
		r.t.Fatal(err)
	}
	if err := fsm.Rewrite(&saved, r.view(), lineage, &rewritten); err != nil {
		r.t.Fatal(err)
	}
	if err := r.Machine.Restore(&rewritten); err != nil {
		r.t.Fatal(err)
	}
}

// propose commits the entries of a round.
func (r *rig) propose(round *Round) (results []fsm.Result) {
	r.t.Helper()
	for _, ops := range round.Entries() {
		if r.failing {
			break
		}
		part, err := r.Commit(fsm.Batch{Now: r.Clock, Ops: ops})
		if err != nil {
			r.t.Fatal(err)
		}
		results = append(results, part...)
	}
	return results
}

// pass makes passes until nothing is left to do. The state must accept all that they decide.
func (r *rig) pass() {
	r.t.Helper()
	for {
		round, more := r.s.Pass()
		results := r.propose(round)
		for i, result := range results {
			if !result.OK() || slices.ContainsFunc(result.Items, func(c placement.Code) bool { return c != "" }) {
				r.t.Fatalf("%T was refused: %+v", round.Ops[i].Body, result)
			}
		}
		if !r.s.Settle(round, results) && !more {
			return
		}
	}
}

func (r *rig) batch(b sessions.Batch) sessions.Answer {
	r.t.Helper()
	round := r.s.Record(b)
	r.s.Settle(round, r.propose(round))
	answer, _ := r.s.Answer(round, r.view())
	return answer
}

func (r *rig) ask(s sessions.Sync) sessions.Verdict {
	return r.batch(sessions.Batch{Syncs: []sessions.Sync{s}}).Syncs[0]
}

func (r *rig) use(pool placement.PoolID, keys ...string) []sessions.Verdict {
	return r.batch(usesOfKeys(pool, keys...)).Uses
}

func usesOfKeys(pool placement.PoolID, keys ...string) (b sessions.Batch) {
	for _, key := range keys {
		b.Uses = append(b.Uses, sessions.Use{Pool: pool, Key: key})
	}
	return b
}

// start starts workers, which join in the next step.
func (r *rig) start(pool placement.PoolID, n int) []*worker {
	for range n {
		w := &worker{Sync: sessions.Sync{Pool: pool}}
		r.started++
		binary.BigEndian.PutUint64(w.Process[:], r.started)
		r.workers = append(r.workers, w)
	}
	return slices.Clone(r.workers[len(r.workers)-n:])
}

// step lets 100 ms pass: one batch, then passes.
func (r *rig) step() {
	r.t.Helper()
	r.Clock = r.Clock.Add(step)
	var b sessions.Batch
	var asking []*worker
	v := r.view()
	for _, w := range r.workers {
		if !w.silent && w.due(v, r.Clock) {
			w.asked, asking, b.Syncs = r.Clock, append(asking, w), append(b.Syncs, w.Sync)
		}
	}
	for i, verdict := range r.batch(b).Syncs {
		w := asking[i]
		w.verdict, w.silent, w.Released = verdict, verdict.Code == placement.UnknownSession, nil
		if verdict.Session != 0 {
			w.Session, w.asked = verdict.Session, placement.Never
		}
	}
	r.pass()
}

// due prepares the next request, and reports whether it is time for it.
func (w *worker) due(v *fsm.View, now placement.Time) bool {
	state, due := v.Worker(w.Session), now.Sub(w.asked) >= sessions.RenewEvery(v)
	if state == nil || w.deaf || !due && state.Revision == w.Revision && state.Stopping == w.Stopping {
		return due
	}
	changed := state.Revision != w.Revision
	if w.Revision, w.Loads = state.Revision, nil; !changed && w.load == nil {
		return true
	}
	v.OwnedOn(state.Node()).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		if o := v.Owner(id); w.fails != nil && w.fails(id) || o.Yielding != "" && !w.stubborn {
			w.Released = append(w.Released, fsm.WorkerRelease{Chain: id, Token: o.Token})
		} else if w.load != nil {
			w.Loads = append(w.Loads, sessions.Load{Chain: id, Value: w.load(id)})
		}
		return true
	})
	return true
}

func (r *rig) run(d time.Duration) {
	r.t.Helper()
	for ; d > 0; d -= step {
		r.step()
	}
}

// until runs until ok, and returns how long that took.
func (r *rig) until(what string, limit time.Duration, ok func() bool) time.Duration {
	r.t.Helper()
	began := r.Clock
	for !ok() {
		if r.Clock.Sub(began) >= limit {
			r.t.Fatalf("not within %v: %s; %d chains are vacant, workers own %v", limit, what, r.vacant(), r.spread("p"))
		}
		r.step()
	}
	return r.Clock.Sub(began)
}

func (r *rig) vacant() int    { return r.view().VacantIn("p").Len() }
func (r *rig) allOwned() bool { return r.vacant() == 0 }

func (w *worker) node() placement.NodeID { return placement.WorkerNode(w.Pool, w.Session) }

func (r *rig) owned(w *worker) int { return r.view().OwnedOn(w.node()).Len() }

func (r *rig) exists(w *worker) bool { return r.view().Worker(w.Session) != nil }

// first returns the ownership of a worker's first chain.
func (r *rig) first(w *worker) (o *placement.Owner) {
	r.view().OwnedOn(w.node()).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		o = r.view().Owner(id)
		return false
	})
	return o
}

// spread returns the least and the most that a worker of a pool owns.
func (r *rig) spread(pool placement.PoolID) [2]int {
	var counts []int
	for _, w := range r.workers {
		if w.Pool == pool && (w.Session == 0 || r.exists(w)) {
			counts = append(counts, r.owned(w))
		}
	}
	if len(counts) == 0 {
		return [2]int{}
	}
	return [2]int{slices.Min(counts), slices.Max(counts)}
}

func (r *rig) even() bool {
	s := r.spread("p")
	return r.allOwned() && s[1]-s[0] <= 1
}

func (r *rig) braked() bool { return r.view().Pool("p").Brake.Engaged(r.Clock) }

func (r *rig) gone(workers ...*worker) func() bool {
	return func() bool { return !slices.ContainsFunc(workers, r.exists) }
}

func silence(workers []*worker, silent bool) {
	for _, w := range workers {
		w.silent = silent
	}
}

func stop(workers []*worker) {
	for _, w := range workers {
		w.Stopping = true
	}
}

func release(w *worker, o *placement.Owner) sessions.Sync {
	s := w.Sync
	s.Released = []fsm.WorkerRelease{{Chain: o.Chain, Token: o.Token}}
	return s
}

// justAfter fails unless d is longer than least by at most two steps.
func justAfter(t *testing.T, what string, d, least time.Duration) {
	t.Helper()
	if d < least || d > least+2*step {
		t.Errorf("%s after %v, want just after %v", what, d, least)
	}
}
