package lease

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Config is what a Keeper needs from its node. All fields but Down, Retiring and ServiceCheck are
// required.
type Config struct {
	Node        placement.NodeID
	View        func() *fsm.View
	Incarnation func() placement.Incarnation // 0 = not known yet
	// Check passes through the holder loop and writes to the data directory. A process that
	// cannot do this must not renew its lease.
	Check func(context.Context) error
	// Renew and Release ask the leader.
	Renew   func(context.Context, rpc.LeaseRequest) (rpc.LeaseAnswer, error)
	Release func(context.Context, []fsm.Release) error
	// Awake is a clock that also runs while the machine sleeps.
	Awake  func() time.Duration
	Own    holder.Own
	Down   func() bool // reports whether the service is not running; nil = it always runs
	Logger hclog.Logger
	// Retiring reports whether other nodes should take over the chains for now. nil = never.
	Retiring func() bool
	// ServiceCheck is the health check of the service, which the leader learns with each renewal.
	ServiceCheck string
}

// Times of the keeper.
const (
	checkEvery  = 100 * time.Millisecond // how often the end of the lease is checked
	renewParts  = 5                      // renewals per lease
	askTimeout  = 5 * time.Second        // for one call to the leader
	askRetry    = 100 * time.Millisecond // after a failed call
	retryEvery  = time.Second            // until the state shows that a chain was given back
	stopTimeout = 5 * time.Second        // for the service to yield when the node stops
	endTimeout  = time.Second            // for the service to return after its context has ended
	// chooseTimeout is how long a stopping node waits until the leader has chosen other owners.
	chooseTimeout = 200 * time.Millisecond
	// releaseTimeout is how long a stopping node tries to reach a leader after the service has
	// yielded. An election usually takes less.
	releaseTimeout = 2 * time.Second
	// linger is how long a stopping node stays after it has given everything back. Requests are
	// still on their way to its service. Their callers can repeat them after a refusal, but not
	// after a closed connection. A leader also uses the time to choose the remaining owners.
	linger = 500 * time.Millisecond
)

// Keeper keeps the lease of one process, and runs the service for what it owns.
type Keeper struct {
	cfg      Config
	stopping atomic.Bool // it must not get more chains

	mu    sync.RWMutex // only Run writes the fields that it guards; it reads them without it
	calls map[placement.ChainID]*call
	over  map[*call]time.Duration // those of calls whose context has ended, and when
	end   time.Duration           // of the lease, by Config.Awake

	// The fields below belong to the goroutine of Run.
	used     map[placement.ChainID]placement.Token // the last token for which Own was called, or that was given back
	waiting  map[placement.ChainID]idle            // chains of this process that wait for a lease
	seen     *fsm.View
	down     bool                  // the last answer of Config.Down
	process  placement.Incarnation // for which seen was worked through
	pending  *renewal              // counts once the local state has reached it
	hangs    bool                  // the service fails its health check, and a call has not yielded in time since
	yielding map[*call]bool        // until they return or their deadline has passed

	returned chan *call
	renewals chan renewal
	counted  chan struct{} // size 1: the last renewal counts, or has been dropped
	hurry    chan struct{} // size 1: renew at once, because the leader is new or the service has started or ended
	outbox   outbox
	stops    chan struct{}
	stopped  chan struct{} // closed when Stop has returned
	ended    chan struct{} // closed when Run no longer receives
}

// call is one call of Own.
type call struct {
	chain placement.ChainID
	token placement.Token
	end   context.CancelFunc
	yield chan struct{}
	live  bool // the context has not ended

	asked    bool          // to yield
	deadline time.Duration // when the context ends after that, by Config.Awake
	promised time.Duration // see Keeper.Promise, which writes it, too
}

// idle is an ownership for which Own has not been called, because the process has no lease.
type idle struct {
	token placement.Token
	since time.Duration // by Config.Awake
}

// renewal is an answer of the leader.
type renewal struct {
	rpc.LeaseAnswer
	asked time.Duration // when this process began to ask
}

// New returns a keeper. It starts nothing.
func New(cfg Config) *Keeper {
	return &Keeper{
		cfg: cfg, calls: map[placement.ChainID]*call{},
		used: map[placement.ChainID]placement.Token{}, waiting: map[placement.ChainID]idle{},
		yielding: map[*call]bool{}, over: map[*call]time.Duration{},
		returned: make(chan *call), renewals: make(chan renewal), counted: make(chan struct{}, 1), hurry: make(chan struct{}, 1),
		outbox: newOutbox(), stops: make(chan struct{}), stopped: make(chan struct{}), ended: make(chan struct{}),
	}
}

// Owned returns the token with which this process owns a chain now. It is fast enough to be
// called for each request.
func (k *Keeper) Owned(chain placement.ChainID) (token placement.Token, ok bool) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	c := k.calls[chain]
	if c == nil || !c.live {
		return 0, false
	}
	return c.token, true
}

// Run renews the lease and runs the service until ctx ends. Then it ends the contexts of all
// calls, and waits for them for a moment.
func (k *Keeper) Run(ctx context.Context) error {
	var asking sync.WaitGroup
	defer asking.Wait()
	asking.Go(func() { k.renew(ctx) })
	asking.Go(func() { k.send(ctx) })
	defer k.endAll()
	ticker := time.NewTicker(checkEvery)
	defer ticker.Stop()
	for {
		view := k.cfg.View()
		if k.seen == nil || view.Index >= k.seen.Index { // otherwise, raft is replaying its log
			k.act(view)
			k.count(view)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-view.Next():
		case <-ticker.C:
			k.checkTimes()
			if k.cfg.Down != nil && k.cfg.Down() != k.down {
				k.down = !k.down
				k.renewNow()
			}
		case c := <-k.returned:
			k.hasReturned(c)
		case r := <-k.renewals:
			k.pending = &r
		case <-k.stops:
			for _, c := range k.calls {
				if c.live {
					k.ask(c, stopTimeout)
				}
			}
		}
	}
}

// count extends the lease by the pending renewal once this process has acted on the state that
// came with it, so that it knows what it should have given back by then.
func (k *Keeper) count(view *fsm.View) {
	r := k.pending
	if r == nil || view.Index < r.Index {
		return
	}
	if view.Lineage == r.Lineage {
		k.mu.Lock()
		k.end = max(k.end, r.asked+validFor(r.TTL))
		k.mu.Unlock()
		for chain := range k.waiting {
			k.consider(view, chain)
		}
	}
	k.pending = nil
	k.counted <- struct{}{}
}

// validFor returns how long a process may act after it began to renew. Its clock may be slow,
// and it looks at the clock every checkEvery.
func validFor(ttl time.Duration) time.Duration { return ttl*9/10 - checkEvery }

// act does what a newer state asks for.
func (k *Keeper) act(view *fsm.View) {
	old, process := k.seen, k.cfg.Incarnation()
	if view == old && process == k.process {
		return
	}
	k.seen = view
	if old != nil && old.Term != view.Term {
		k.renewNow() // a new leader grants nothing to this process before that
	}
	var changed []placement.ChainID // in this order, many chains are found faster
	known := old != nil && process == k.process && old.Lineage == view.Lineage &&
		view.ChangedSince(old.Revision, func(c fsm.Change) bool {
			if c.Kind == fsm.ChangeChain {
				changed = append(changed, placement.ChainID(c.ID))
			}
			return true
		})
	k.process = process
	if known {
		for _, chain := range changed {
			k.consider(view, chain)
		}
		return
	}
	for chain := range k.calls {
		k.consider(view, chain)
	}
	for chain := range k.waiting {
		k.consider(view, chain)
	}
	view.OwnedOn(k.cfg.Node).Ascend("", func(chain placement.ChainID, _ struct{}) bool {
		k.consider(view, chain)
		return true
	})
	for _, chain := range k.outbox.chains() { // the state may no longer list them
		k.consider(view, chain)
	}
}

// consider compares one chain with the state.
func (k *Keeper) consider(view *fsm.View, chain placement.ChainID) {
	o, c := view.Owner(chain), k.calls[chain]
	mine := !o.Vacant() && o.Node == k.cfg.Node && o.Incarnation == k.process && k.process != 0
	k.outbox.settle(chain, o)
	waits := k.waiting[chain]
	delete(k.waiting, chain)
	if c != nil && c.live && (!mine || o.Token != c.token) {
		k.finish(c)
	}
	if !mine {
		return
	}
	switch {
	case c != nil && c.live:
		if o.Yielding != "" {
			k.ask(c, view.Config.HandoverTimeout)
		}
	case o.Token <= k.used[chain]: // it has been given back; the outbox repeats that
	case c != nil: // an earlier call has not returned: another node may be able to start at once
		k.giveBack(chain, o.Token, true)
	case o.Yielding != "" || k.stopping.Load():
		k.giveBack(chain, o.Token, false)
	case k.cfg.Awake() < k.end:
		k.start(o)
	case waits.token == o.Token:
		k.waiting[chain] = waits
	default:
		k.waiting[chain] = idle{o.Token, k.cfg.Awake()}
	}
}

func (k *Keeper) start(o *placement.Owner) {
	ctx, cancel := context.WithCancel(context.Background())
	c := &call{chain: o.Chain, token: o.Token, end: cancel, yield: make(chan struct{}), live: true}
	k.used[o.Chain] = o.Token
	k.mu.Lock()
	k.calls[o.Chain] = c
	k.mu.Unlock()
	go func() {
		err := k.cfg.Own(ctx, holder.Ownership{Chain: c.chain, Token: c.token, Yield: c.yield})
		select {
		case k.returned <- c:
		case <-k.ended:
		}
		if err != nil && !errors.Is(err, context.Canceled) {
			k.cfg.Logger.Warn("the service gave up a chain", "chain", c.chain, "token", c.token, "error", err)
		}
	}()
}

// finish ends the context of a call.
func (k *Keeper) finish(c *call) {
	k.mu.Lock()
	c.live, k.over[c] = false, k.cfg.Awake()
	k.mu.Unlock()
	c.end()
}

func (k *Keeper) giveBack(chain placement.ChainID, token placement.Token, failed bool) {
	k.used[chain] = token
	k.outbox.add(fsm.Release{Chain: chain, Token: token, Failed: failed})
}

// hasReturned gives a chain back after Own has returned.
func (k *Keeper) hasReturned(c *call) {
	delete(k.yielding, c)
	if c.live {
		k.finish(c)
		k.giveBack(c.chain, c.token, !c.asked)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.calls, c.chain)
	delete(k.over, c)
}

// checkTimes gives up everything once the lease has ended, the chains whose service takes too long
// to yield, and those that have waited for a lease for half of its length. The leader may have
// recorded renewals whose answers do not arrive in time, so it would not free them.
func (k *Keeper) checkTimes() {
	now, expired, unused := k.cfg.Awake(), 0, 0
	for chain, x := range k.waiting {
		if now-x.since >= k.seen.LeaseTTL()/2 {
			k.giveBack(chain, x.token, true)
			delete(k.waiting, chain)
			unused++
		}
	}
	if now >= k.end {
		for _, c := range k.calls {
			expired += k.giveUp(c)
		}
	}
	k.warn("gave up all chains: the lease has ended without a renewal", expired)
	k.warn("gave up chains: the service did not yield in time", k.checkYields(now))
	k.warn("gave back new chains: this process got no lease", unused)
}

// warn logs something about a number of chains, unless it is 0. It does not wait: leases end even
// if nobody reads the log.
func (k *Keeper) warn(text string, chains int) {
	if chains > 0 {
		go k.cfg.Logger.Warn(text, "chains", chains)
	}
}

// giveUp ends the context of a call and gives its chain back, whether Own returns or not. It
// returns how many chains that were: one, or none if the call is already over.
func (k *Keeper) giveUp(c *call) int {
	if !c.live {
		return 0
	}
	k.finish(c)
	k.giveBack(c.chain, c.token, false)
	return 1
}

// stuck returns how many calls of Own have not returned, although their context ended at least
// that long ago.
func (k *Keeper) stuck(after time.Duration) (calls int) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	now := k.cfg.Awake()
	for _, ended := range k.over {
		if now-ended >= after {
			calls++
		}
	}
	return calls
}
