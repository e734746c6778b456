package cluster

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/metrics"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/placement"
)

// owners is a world in which every node runs a service that can own chains. It checks one-owner,
// token-grows, live-at-grant and no-orphaned-chain all the time.
type owners struct {
	*world
	services *invariant.Services
	machines map[string]*machine
	options  []func(*owners, *Config) // for each process
	end      chan struct{}
	watching sync.WaitGroup
	starting sync.Mutex // held while a node starts, which watch must not see

	broken atomic.Bool
}

// machine is what a node's processes share: clocks, and what the test does to them.
type machine struct {
	rate float64 // speed of its clocks

	mu       sync.Mutex
	frozen   time.Time     // since when it is paused; zero = it runs
	asleep   time.Duration // for how long it was suspended, which only Awake counts
	cut      cut           // what the network does not deliver
	stubborn chan struct{} // while it is open, the service ignores Yield and ctx; nil = it obeys
	stalled  chan struct{} // while it is open, the node applies no entries
	hang     chan struct{} // while it is open, writes that confirm leases hang
	slow     time.Duration // what each write takes

	health http.HandlerFunc // answers the health check, see checked; nil = with 200
}

type cut int

const (
	connected cut = iota
	isolated      // it reaches nobody, and nobody reaches it
	unheard       // it hears the others
)

// able reports whether the machine can own chains, and confirm leases.
func (m *machine) able() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.cut == connected && m.frozen.IsZero() && m.stalled == nil && m.hang == nil && m.stubborn == nil && m.slow == 0
}

// awake is a clock that goes on while the machine is paused or suspended, though nobody can read
// it then.
func (m *machine) awake() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if !m.frozen.IsZero() {
		now = m.frozen
	}
	return time.Duration(float64(now.UnixNano()) * m.rate)
}

func (m *machine) elapsed() time.Duration {
	at := m.awake()
	m.mu.Lock()
	defer m.mu.Unlock()
	return at - m.asleep
}

// set changes a field of m, and returns its former value.
func set[T any](m *machine, field *T, to T) T {
	m.mu.Lock()
	defer m.mu.Unlock()
	was := *field
	*field = to
	return was
}

// await waits until the channel in field is closed or nil.
func (m *machine) await(field *chan struct{}) {
	m.mu.Lock()
	open := *field
	m.mu.Unlock()
	if open != nil {
		<-open
	}
}

// block opens a channel in field. The returned function closes it.
func (m *machine) block(field *chan struct{}) (end func()) {
	open := make(chan struct{})
	set(m, field, open)
	return sync.OnceFunc(func() {
		set(m, field, nil)
		close(open)
	})
}

// withOwners runs a scenario with a cluster of nodes whose clocks have these rates, and with chains
// c0, c1 and so on, which all have owners.
func withOwners(t *testing.T, rates []float64, chains int, scenario func(o *owners), options ...func(*owners, *Config)) {
	t.Helper()
	inBubble(t, func(t *testing.T, w *world) {
		o := &owners{world: w, options: options, machines: map[string]*machine{}, end: make(chan struct{})}
		o.services = invariant.NewServices(o.fail)
		for i, rate := range rates {
			o.machines[fmt.Sprintf("n%d", i+1)] = &machine{rate: rate}
		}
		defer func() {
			close(o.end)
			o.watching.Wait()
			for _, m := range o.machines {
				for _, field := range []*chan struct{}{&m.stubborn, &m.stalled, &m.hang} {
					if open := set(m, field, nil); open != nil {
						close(open)
					}
				}
			}
		}()
		for i := range rates {
			w.start(i+1, 3, o.on)
		}
		w.settle(len(rates))
		for i := range chains {
			o.own(chain(i))
		}
		o.until("every chain has three live copies", 10*time.Second, func() bool {
			all, v := true, w.lead().node.View()
			v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
				all = all && v.LiveCount(c) == 3
				return all
			})
			return all
		})
		o.owned(10*time.Second, "")
		o.watching.Go(o.watch)
		scenario(o)
	})
}

func chain(i int) placement.ChainID { return placement.ChainID(fmt.Sprint("c", i)) }

// fail reports a violation. Others may follow from the first.
func (o *owners) fail(err error) {
	if !o.broken.Swap(true) {
		o.t.Errorf("at %s: %v", time.Now().Format("04:05.000"), err)
	}
}

// start is like [world.start], but may be called while watch runs.
func (o *owners) start(i, expect int, change ...func(*Config)) *member {
	o.t.Helper()
	o.starting.Lock()
	defer o.starting.Unlock()
	return o.world.start(i, expect, change...)
}

// on is an option for start.
func (o *owners) on(c *Config) {
	m := o.machines[string(c.Node)]
	c.Capabilities = append(c.Capabilities, placement.Capability{Key: placement.CapabilityOwner, Text: "yes"})
	c.Awake, c.Elapsed, c.Boot = m.awake, m.elapsed, string(c.Node)
	c.Own = o.services.Watch(c.Node, func(ctx context.Context, own holder.Ownership) error {
		select {
		case <-own.Yield:
		case <-ctx.Done():
		}
		m.await(&m.stubborn)
		return nil
	})
	c.OnApply = func(_, _ uint64, _ []byte) { m.await(&m.stalled) }
	for _, option := range o.options {
		option(o, c)
	}
	c.Gate = func(what string) error {
		if what == "lease" {
			m.await(&m.hang)
		}
		m.mu.Lock()
		slow := m.slow
		m.mu.Unlock()
		advance(slow)
		return nil
	}
}

// ableState returns the leader's state, or nil if too few machines can work.
func (o *owners) ableState() *placement.View {
	o.starting.Lock()
	defer o.starting.Unlock()
	able := 0
	for name, m := range o.machines {
		if m.able() && o.members[name].running() {
			able++
		}
	}
	if l := o.leader(); l != nil && able > len(o.machines)/2 {
		return &l.node.View().View
	}
	return nil
}

// watch checks no-orphaned-chain until the scenario ends.
func (o *owners) watch() {
	ticker := time.NewTicker(250 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-o.end:
			return
		case <-ticker.C:
		}
		o.services.Check(o.ableState(), func(id placement.NodeID) bool { return o.machines[string(id)].able() })
	}
}

// own creates a chain that needs an owner.
func (o *owners) own(id placement.ChainID) {
	o.t.Helper()
	o.do(newOwned(o.t, id))
}

func newOwned(t *testing.T, id placement.ChainID) fsm.Body {
	t.Helper()
	spec, err := placement.Spec{Desired: 3, Owned: true}.Normalize()
	if err != nil {
		t.Fatal(err)
	}
	return fsm.NewPutChain(id, spec)
}

// do commits an operation through whichever node leads.
func (o *owners) do(body fsm.Body) {
	o.t.Helper()
	var refused fsm.Result
	o.until(fmt.Sprintf("%T is committed", body), time.Minute, func() bool {
		l := o.leader()
		if l == nil {
			return false
		}
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		results, err := l.node.Propose(ctx, fsm.Op{Actor: "test", Reason: "test", Body: body})
		if err == nil {
			refused = results[0]
		}
		return err == nil
	})
	if !refused.OK() {
		o.t.Fatalf("%T: %s: %s", body, refused.Code, refused.Detail)
	}
}

// lasts sets how long leases last.
func (o *owners) lasts(ttl time.Duration) {
	o.t.Helper()
	cfg := o.lead().node.View().Config
	cfg.LeaseTTL = ttl
	o.do(fsm.NewPutConfig(cfg))
}

// owned waits until a service owns each chain, and none is on the node without.
func (o *owners) owned(most time.Duration, without placement.NodeID) {
	o.t.Helper()
	began := time.Now()
	o.until(fmt.Sprintf("every chain has an owner other than %q", without), most, func() bool {
		all := true
		o.lead().node.View().Chains.Ascend("", func(id placement.ChainID, _ *placement.Chain) bool {
			by := o.services.Owner(id)
			all = by != "" && by != without
			return all
		})
		return all
	})
	o.t.Logf("every chain has an owner other than %q after %v", without, time.Since(began))
}

// owner returns the member whose service owns c0, or another one of its chains: a member that
// leads, or one that does not.
func (o *owners) owner(leads bool) *member {
	o.t.Helper()
	var found *member
	o.until(fmt.Sprintf("an owner that leads: %t", leads), time.Minute, func() bool {
		l := o.lead()
		l.node.View().Chains.Ascend("", func(id placement.ChainID, _ *placement.Chain) bool {
			if m := o.members[string(o.services.Owner(id))]; m != nil && (m == l) == leads {
				found = m
			}
			return found == nil
		})
		if found == nil {
			o.offer(chain(0), func(m *member) bool { return (m == l) == leads })
		}
		return found != nil
	})
	return found
}

// offer asks for a hand-over to a holder that fits. The node that first renews its lease may get
// all chains, and keeps them until their cooldown has passed.
func (o *owners) offer(id placement.ChainID, fits func(*member) bool) {
	leader := o.lead().node
	for _, h := range leader.View().Chain(id).Holders {
		if m := o.members[string(h.Node)]; m.running() && fits(m) {
			op := fsm.Op{Actor: "test", Reason: "test", Body: &fsm.HandOver{Chain: id, To: h.Node, Cause: placement.YieldOperator}}
			_, _ = leader.Propose(o.t.Context(), op) // the caller tries again
			return
		}
	}
}

// pause stops a process, as its clocks and all others see it, until resume is called.
func (o *owners) pause(m *member) (resume func()) {
	machine := o.machines[m.name]
	o.services.Pause(placement.NodeID(m.name))
	set(machine, &machine.frozen, time.Now())
	o.cut(m, isolated)
	return func() {
		set(machine, &machine.frozen, time.Time{})
		o.services.Resume(placement.NodeID(m.name))
		o.cut(m, connected)
	}
}

// cut changes what the network delivers to and from a node.
func (o *owners) cut(m *member, how cut) {
	set(o.machines[m.name], &o.machines[m.name].cut, how)
	o.net.Heal()
	for name, machine := range o.machines {
		for other := range o.machines {
			switch {
			case other == name:
			case machine.cut == isolated:
				o.net.Cut(name, other)
			case machine.cut == unheard:
				o.net.CutOneWay(name, other)
			}
		}
	}
}

// transfer makes another node lead.
func (o *owners) transfer() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := o.lead().node.Transfer(ctx, "", "test"); err != nil {
		o.t.Log("transfer:", err)
	}
}

// number returns the number with which a member is started again.
func (m *member) number() int { return int(m.name[1] - '0') }

// Each owned chain must get exactly one owner, and another one after its node has stopped: at once
// if it was stopped in an orderly way or starts again on the same machine, and after its lease if
// it was killed.
//
//race:sample
func TestOwners(t *testing.T) {
	withOwners(t, []float64{1, 1, 1}, 12, func(o *owners) {
		first := o.owner(false)
		first.stop()
		o.owned(time.Second, placement.NodeID(first.name))
		o.start(first.number(), 3, o.on)
		o.settle(3)

		second := o.owner(false)
		second.kill()
		o.owned(8*time.Second, placement.NodeID(second.name))
		o.start(second.number(), 3, o.on)
		o.settle(3)

		third := o.owner(true)
		third.kill()
		o.start(third.number(), 3, o.on)
		o.owned(3*time.Second, "")
	})
}

// samples records the values of a metric.
type samples struct {
	mu   sync.Mutex
	list []float64
}

func (s *samples) Add(value float64) { s.Observe(value) }
func (s *samples) Observe(value float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, value)
}

func (s *samples) all() []float64 { s.mu.Lock(); defer s.mu.Unlock(); return slices.Clone(s.list) }

// The metrics must show how long a chain was without an owner: about the time that its service
// took to yield for a hand-over, and hardly any time between the two owners.
func TestOwnerMetrics(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var vacant, handovers, renewed, expired samples
		const slow = 2 * time.Second // to yield
		for i := range 3 {
			w.start(i+1, 3, func(c *Config) {
				c.Metrics = metrics.New()
				c.Metrics.VacantSeconds, c.Metrics.HandoverSeconds, c.Metrics.LeasesRenewed, c.Metrics.LeasesExpired = &vacant, &handovers, &renewed, &expired
				canOwn(c, func(ctx context.Context, o holder.Ownership) error {
					select {
					case <-o.Yield:
						advance(slow)
					case <-ctx.Done():
					}
					return nil
				})
			})
		}
		w.settle(3)
		spec := placement.Spec{Desired: 3, Owned: true}
		if _, err := w.lead().node.Propose(t.Context(), fsm.Op{Actor: "test", Body: fsm.NewPutChain("c", spec)}); err != nil {
			t.Fatal(err)
		}
		w.until("the service runs for the chain", 10*time.Second, func() bool {
			return len(vacant.all()) == 1 && slices.ContainsFunc(slices.Collect(maps.Values(w.members)), func(m *member) bool {
				_, owns := m.node.Owned("c")
				return owns
			})
		})
		w.until("the owner is asked to hand over", 10*time.Second, func() bool {
			results, err := w.lead().node.Propose(t.Context(), fsm.Op{Actor: "test", Body: &fsm.HandOver{Chain: "c", Cause: placement.YieldOperator}})
			return err == nil && results[0].OK()
		})
		w.until("the hand-over is observed", 10*time.Second, func() bool { return len(handovers.all()) == 1 })
		if took := handovers.all()[0]; took < slow.Seconds() || took > slow.Seconds()+0.5 {
			t.Errorf("the hand-over took %v s, want about %v", took, slow)
		}
		if gaps := vacant.all(); len(gaps) != 2 || gaps[1] > 0.5 {
			t.Errorf("the chain was without an owner for %v s", gaps)
		}
		if len(renewed.all()) == 0 || slices.Max(append(expired.all(), 0)) > 0 {
			t.Errorf("%d leases renewed, %v expired", len(renewed.all()), expired.all())
		}
	})
}
