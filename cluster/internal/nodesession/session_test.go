package nodesession

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/keeper"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// releaseTimeout is how long a node that stops waits for a leader (docs/internals/rules.md#o8).
const releaseTimeout = 2 * time.Second

// rig is the keeper of node "a" in a bubble, with a real state and a leader that the test plays.
type rig struct {
	t *testing.T
	simcluster.Cluster
	*keeper.Keeper
	process placement.Incarnation
	logger  fullLog

	mu       sync.Mutex
	log      [][]byte
	replay   *fsm.Machine  // what the keeper sees; nil = the present state
	away     bool          // no leader answers
	mute     bool          // the answers to renewals are lost
	calls    int           // of Release
	slow     time.Duration // how long a call of Release takes
	asked    []rpc.LeaseRequest
	running  map[placement.ChainID]placement.Token
	stubborn chan struct{} // closed when the service may return
}

// inBubble runs a test with a keeper whose node has live copies of chains c0 to c<chains-1>.
func inBubble(t *testing.T, chains int, test func(r *rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, Cluster: simcluster.New(), running: map[placement.ChainID]placement.Token{}, stubborn: make(chan struct{})}
		r.OnEntry = func(_, _ uint64, data []byte) error {
			r.log = append(r.log, data)
			return nil
		}
		r.setUp(chains)
		s := New(r, r.serve, func() time.Duration { return time.Duration(time.Now().UnixNano()) }, &r.logger)
		r.Keeper, r.logger.Logger = s.Keeper, hclog.NewNullLogger()
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			if err := s.Run(ctx); err != nil {
				t.Error(err)
			}
		}()
		test(r)
		select {
		case <-r.stubborn:
		default:
			close(r.stubborn)
		}
		cancel()
		<-done
	})
}

// serve obeys Yield and ctx once stubborn is closed.
func (r *rig) serve(ctx context.Context, o holder.Ownership) error {
	r.mu.Lock()
	r.running[o.Chain] = o.Token
	r.mu.Unlock()
	select {
	case <-o.Yield:
	case <-ctx.Done():
	}
	<-r.stubborn
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.running, o.Chain)
	return nil
}

func (r *rig) Check(context.Context) error { return nil }

func (r *rig) Describe() rpc.LeaseRequest {
	r.mu.Lock()
	defer r.mu.Unlock()
	return rpc.LeaseRequest{Node: "a", Incarnation: r.process}
}

func (r *rig) View() *fsm.View {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.replay != nil {
		return r.replay.View()
	}
	return r.Machine.View()
}

// replayTo makes the keeper see the state at an earlier index.
func (r *rig) replayTo(index uint64) {
	m := fsm.New()
	for i, data := range r.log[:index] {
		if _, err := m.Apply(uint64(i+1), r.Term, data); err != nil {
			r.t.Fatal(err)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.replay = m
}

func (r *rig) Renew(_ context.Context, asked rpc.LeaseRequest) (rpc.LeaseAnswer, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asked = append(r.asked, asked)
	if r.away || r.mute {
		return rpc.LeaseAnswer{}, errors.New("there is no leader")
	}
	v := r.Machine.View()
	return rpc.LeaseAnswer{Lineage: v.Lineage, Index: v.Index, TTL: v.LeaseTTL()}, nil
}

func (r *rig) Release(_ context.Context, items []fsm.Release) error {
	time.Sleep(r.slow) // simulated
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.calls++; r.away {
		return errors.New("there is no leader")
	}
	r.commit(&fsm.ReleaseOwners{Items: items})
	return nil
}

func (r *rig) setAway(away bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.away = away
}

// commit applies an operation. The caller holds mu.
func (r *rig) commit(body fsm.Body) fsm.Result {
	r.t.Helper()
	r.Clock = r.Clock.Add(time.Millisecond)
	results, err := r.Do(fsm.Op{Actor: "test", Reason: "test", Body: body})
	if err != nil {
		r.t.Fatal(err)
	}
	return results[0]
}

func (r *rig) do(body fsm.Body) fsm.Result {
	r.t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.commit(body)
}

func id(i int) placement.ChainID { return placement.ChainID(fmt.Sprint("c", i)) }

func (r *rig) setUp(chains int) {
	r.do(&fsm.Genesis{ClusterID: "cluster", Name: "test", Lineage: "lineage"})
	r.do(&fsm.RaiseLevel{Level: fsm.Level})
	a := &fsm.Announce{Node: "a", Instance: "disk", Process: "run", Role: placement.RoleServer, FeatureLevel: fsm.Level}
	a.SetCapabilities(placement.Capabilities{{Key: placement.CapabilityOwner, Text: "yes"}})
	r.process = r.do(a).Incarnation
	if _, err := r.Do(r.Report("a", true, nil)...); err != nil {
		r.t.Fatal(err)
	}
	spec, err := placement.Spec{Desired: 1, Owned: true}.Normalize()
	if err != nil {
		r.t.Fatal(err)
	}
	for i := range chains {
		r.do(fsm.NewPutChain(id(i), spec))
	}
	for plans, l := true, (simcluster.Leader{Planner: scheduler.NewPlanner()}); plans; {
		v := r.Machine.View()
		p := l.Plan(l.Input(v), v.Touched)
		if plans = len(p.Decisions) > 0; plans {
			if _, err := r.Commit(r.Proposal(p.Decisions)); err != nil {
				r.t.Fatal(err)
			}
		}
		if err := r.Work(); err != nil {
			r.t.Fatal(err)
		}
	}
}

// grant makes the process the owner of chains, and returns the state.
func (r *rig) grant(chains ...placement.ChainID) *fsm.View {
	r.t.Helper()
	for i, code := range r.do(&fsm.GrantOwners{Node: "a", Incarnation: r.process, Chains: chains}).Items {
		if code != "" {
			r.t.Fatalf("grant %s: %s", chains[i], code)
		}
	}
	return r.Machine.View()
}

// owns checks how many chains the service works for, and how many the process may act for.
func (r *rig) owns(when string, running, live int) {
	r.t.Helper()
	synctest.Wait()
	r.mu.Lock()
	n, got := len(r.running), 0
	for chain := range r.running {
		if _, ok := r.Owned(chain); ok {
			got++
		}
	}
	r.mu.Unlock()
	if n != running || got != live {
		r.t.Errorf("%s: the service runs for %d chains and owns %d, want %d and %d", when, n, got, running, live)
	}
}

// While raft replays its log, the state may show an earlier ownership that the process never used.
// It must not start the service with that token.
func TestOlderState(t *testing.T) {
	inBubble(t, 1, func(r *rig) {
		r.setAway(true)
		time.Sleep(time.Minute) // a lease that it already had is over
		old := r.grant(id(0))
		time.Sleep(time.Second)
		r.do(&fsm.ExpireLease{Incarnation: r.process})
		r.setAway(false)
		time.Sleep(time.Second)
		r.replayTo(old.Index)
		time.Sleep(time.Second)
		r.owns("with the older state", 0, 0)
		r.mu.Lock()
		r.replay = nil
		r.mu.Unlock()
		r.grant(id(0))
		time.Sleep(time.Second)
		r.owns("with the present state", 1, 1)
	})
}

// The state of a node may be behind its leader's, and still have a much longer lease. The next renewal must be in
// time for the lease that it has got.
func TestShortenedLeaseIsRenewed(t *testing.T) {
	inBubble(t, 1, func(r *rig) {
		config := r.Machine.View().Config
		long := config
		long.LeaseTTL = time.Minute
		r.do(fsm.NewPutConfig(long))
		before := r.grant(id(0))
		<-time.After(time.Second)
		r.replayTo(before.Index)
		r.do(fsm.NewPutConfig(config))
		<-time.After(long.LeaseTTL / renewalsPerTTL)
		r.mu.Lock()
		r.replay = nil
		asked := len(r.asked)
		r.mu.Unlock()
		<-time.After(config.LeaseTTL)
		r.mu.Lock()
		defer r.mu.Unlock()
		if got := len(r.asked) - asked; got < renewalsPerTTL-1 {
			t.Errorf("%d renewals within a lease", got)
		}
	})
}

// A service that has 30 s for a hand-over has only 5 s once its node stops. A chain that is granted
// by a leader that does not know of the stop is given back at once.
func TestStopDuringHandOver(t *testing.T) {
	inBubble(t, 2, func(r *rig) {
		r.grant(id(0))
		time.Sleep(time.Second)
		r.do(fsm.NewPutChain(id(0), placement.Spec{Desired: 1})) // needs no owner any more
		time.Sleep(time.Second)
		r.owns("during the hand-over", 1, 1)
		began := time.Now()
		ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
		defer cancel()
		go func() {
			time.Sleep(time.Second)
			r.grant(id(1))
		}()
		r.Stop(ctx)
		if took := time.Since(began); took > 6*time.Second {
			t.Errorf("the node stopped after %v", took)
		}
		r.owns("after the stop", 1, 0)
		r.mu.Lock()
		defer r.mu.Unlock()
		if last := r.asked[len(r.asked)-1]; !last.Stopping {
			t.Error("a renewal during the stop does not say that the process stops")
		}
	})
}

// A process that gets chains but no lease must give them back, so that another node can act for them.
// Naive: the leader has recorded its renewals, so the lease never expires, and nobody acts.
func TestNoLease(t *testing.T) {
	inBubble(t, 1, func(r *rig) {
		setMute := func(mute bool) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.mute = mute
		}
		setMute(true)
		time.Sleep(time.Minute) // a lease that it already had is over
		r.grant(id(0))
		time.Sleep(r.Machine.View().LeaseTTL())
		v := r.Machine.View()
		if o := v.Owner(id(0)); !o.Vacant() || o.BackedOff("a", v.Now) == nil {
			t.Errorf("after a whole lease without one, the owner is %+v", o)
		}
		setMute(false)
		time.Sleep(time.Second)
		r.grant(id(0))
		time.Sleep(time.Second)
		r.owns("with a lease", 1, 1)
	})
}

// A node that stops without a leader cannot give its chains back. Once the service has yielded,
// nothing acts for them, so it must not wait longer than an election takes. If a leader answers by
// then, the chains are free at once.
func TestStopWithoutLeader(t *testing.T) {
	for name, returns := range map[string]time.Duration{"never": 0, "after a second": time.Second} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 2, func(r *rig) {
				close(r.stubborn)
				r.grant(id(0), id(1))
				time.Sleep(time.Second)
				r.owns("before", 2, 2)
				r.setAway(true)
				if returns > 0 {
					time.AfterFunc(returns, func() { r.setAway(false) })
				}
				began := time.Now()
				r.Stop(r.t.Context())
				if took := time.Since(began); took > releaseTimeout+describePollEvery {
					t.Errorf("stopping took %v", took)
				}
				r.owns("after", 0, 0)
				if kept := countOwned(r.View(), r.process) > 0; kept != (returns == 0) {
					t.Errorf("the state still lists the chains: %t", kept)
				}
			})
		})
	}
}

// A process that has started again must not ask for a lease before its state has caught up with its own
// start: it would get chains, and nobody would act for them until then.
func TestNoLeaseDuringReplay(t *testing.T) {
	inBubble(t, 1, func(r *rig) {
		synctest.Wait() // for the first renewal, which the next process must not inherit
		before := r.Machine.View().Index
		again := r.do(&fsm.Announce{Node: "a", Instance: "disk", Process: "again", Role: placement.RoleServer, FeatureLevel: fsm.Level})
		r.replayTo(before)
		r.mu.Lock()
		r.process, r.asked = again.Incarnation, nil
		r.mu.Unlock()
		asks := func() int {
			time.Sleep(time.Minute) // simulated; it renews more often than that
			r.mu.Lock()
			defer r.mu.Unlock()
			return len(r.asked)
		}
		if n := asks(); n > 0 {
			t.Errorf("it asked for a lease %d times", n)
		}
		r.mu.Lock()
		r.replay = nil
		r.mu.Unlock()
		if asks() == 0 {
			t.Error("it does not ask for a lease afterwards")
		}
	})
}

// withChains runs a test with a process that owns count chains.
func withChains(t *testing.T, count int, do func(*rig)) {
	inBubble(t, count, func(r *rig) {
		close(r.stubborn)
		var all []placement.ChainID
		for i := range count {
			all = append(all, id(i))
		}
		r.grant(all...)
		time.Sleep(time.Second) // simulated; until the service runs for all of them
		do(r)
	})
}

// A node that stops gives back all its chains, as long as that goes on. Naive: it gives up
// releaseTimeout after the service has yielded, and the others are free only when the lease expires.
func TestStopWithManyChains(t *testing.T) {
	const count = releasesPerCallMax + 100
	withChains(t, count, func(r *rig) {
		r.slow = releaseTimeout * 3 / 4
		r.Stop(r.t.Context())
		if left := countOwned(r.View(), r.process); left > 0 {
			t.Errorf("the state still lists %d chains", left)
		}
	})
}

// When the lease of a process with many chains ends, it gives up all at once, and gives them back
// with few calls once there is a leader.
func TestLeaseEndsWithManyChains(t *testing.T) {
	const count = releasesPerCallMax + 100
	withChains(t, count, func(r *rig) {
		r.owns("with a lease", count, count)
		r.setAway(true)
		time.Sleep(placement.LeaseValidFor(r.Machine.View().LeaseTTL()) + describePollEvery)
		r.owns("after the lease", 0, 0)
		r.mu.Lock()
		r.away, r.calls = false, 0
		r.mu.Unlock()
		time.Sleep(2 * time.Second)
		if left := r.Machine.View().OwnedOn("a").Len(); left > 0 || r.calls > count/releasesPerCallMax+1 {
			t.Errorf("%d chains are not given back after %d calls", left, r.calls)
		}
	})
}

// fullLog is a logger whose reader has stopped, unless read is nil.
type fullLog struct {
	hclog.Logger
	read chan struct{}
}

func (l *fullLog) Warn(string, ...any) {
	if l.read != nil {
		<-l.read
	}
}

// A lease must end in time even if nobody reads the log. Naive: the process waits for its log, while
// others become the owners of its chains.
func TestLeaseEndsWithFullLog(t *testing.T) {
	inBubble(t, 2, func(r *rig) {
		r.logger.read = make(chan struct{})
		defer close(r.logger.read)
		r.grant(id(0), id(1))
		time.Sleep(time.Second)
		r.do(fsm.NewPutChain(id(0), placement.Spec{Desired: 1})) // needs no owner any more
		time.Sleep(time.Minute)
		r.owns("after handover_timeout", 2, 1)
		r.setAway(true)
		time.Sleep(r.Machine.View().LeaseTTL())
		r.owns("after the lease", 2, 0)
	})
}

// A node that was cut off may get a snapshot in place of the entries that it has missed. What it
// gave back in the meantime is no longer listed, so it must not give it back again and again.
func TestReleaseEndsWithSnapshot(t *testing.T) {
	inBubble(t, 1, func(r *rig) {
		close(r.stubborn)
		held := r.grant(id(0))
		time.Sleep(time.Second)
		r.setAway(true)
		r.replayTo(held.Index)
		time.Sleep(time.Minute)
		r.do(&fsm.ExpireLease{Incarnation: r.process})
		var snapshot bytes.Buffer
		if _, err := r.Machine.View().WriteTo(&snapshot); err != nil {
			t.Fatal(err)
		}
		m := fsm.New()
		if err := m.Restore(&snapshot); err != nil {
			t.Fatal(err)
		}
		r.mu.Lock()
		r.replay = m
		r.mu.Unlock()
		time.Sleep(time.Second)
		r.mu.Lock()
		r.away, r.calls = false, 0
		r.mu.Unlock()
		time.Sleep(time.Minute)
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.calls > 0 {
			t.Errorf("the chain was given back %d times after its lease had expired", r.calls)
		}
	})
}

// A call that gives chains back must fit the limits, however long their ids are.
func TestReleaseFits(t *testing.T) {
	o := newOutbox()
	for i := range fsm.ItemsMax {
		chain := placement.ChainID(fmt.Sprintf("%0*d", placement.ChainIDMax, i))
		o.add(fsm.Release{Chain: chain, Token: 1 << 52, Failed: true})
	}
	request, err := json.Marshal(rpc.ReleaseRequest{Node: placement.NodeID(strings.Repeat("n", placement.NodeIDMax)), Items: o.take(func(fsm.Release) bool { return true })})
	if err != nil || len(request) > rpc.CallBytesMax {
		t.Errorf("the request has %d bytes, at most %d are allowed: %v", len(request), rpc.CallBytesMax, err)
	}
}

// The chains of pools must not make a node renew a lease.
func TestPoolsNeedNoLease(t *testing.T) {
	inBubble(t, 0, func(r *rig) {
		if result := r.do(&fsm.PutPool{Pool: "p", Slots: 3, OnSilence: placement.SilenceStop}); !result.OK() {
			t.Fatal(result.Detail)
		}
		time.Sleep(time.Minute)
		r.Stop(t.Context())
		r.mu.Lock()
		defer r.mu.Unlock()
		if len(r.asked) > 0 {
			t.Errorf("it asked for a lease %d times", len(r.asked))
		}
	})
}

// A process that gets a new incarnation stops acting for the chains of its last one. The state still lists them, but
// nobody renews their lease, so another node will soon own them.
func TestNewIncarnationEndsOwnership(t *testing.T) {
	inBubble(t, 1, func(r *rig) {
		close(r.stubborn)
		r.grant(id(0))
		time.Sleep(time.Second)
		r.owns("at first", 1, 1)
		again := r.do(&fsm.Announce{
			Node: "a", Instance: "disk", Process: "again", Role: placement.RoleServer, FeatureLevel: fsm.Level,
		})
		r.mu.Lock()
		r.process = again.Incarnation
		r.mu.Unlock()
		time.Sleep(time.Second)
		r.owns("with the new incarnation", 0, 0)
	})
}
