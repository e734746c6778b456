package lessor

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Config is what the rules need from the leader. All fields are required.
type Config struct {
	View func() *fsm.View // the newest state
	// Clock returns the current cluster time, and the cluster time since which the leader's clock has run without
	// a pause of the process (docs/internals/rules.md#s13).
	Clock func() (now, steady placement.Time)
	// Unreachable reports whether the leader itself cannot reach the current process of a node.
	Unreachable func(*placement.Node) bool
}

// Leases tracks the lease renewals that the leader receives during one term.
type Leases struct {
	cfg Config

	mu        sync.Mutex
	renewedAt map[placement.Incarnation]placement.Time // arrival of the last renewal
	// confirmedRenewalAt is when each process's last confirmed renewal arrived. A process that is missing here has
	// received no lease in this term, and must not get chains.
	confirmedRenewalAt map[placement.Incarnation]placement.Time
	stopping           map[placement.Incarnation]bool // processes that are shutting down, and get no more chains
	lastRenewal        map[placement.NodeID]Renewal
	// blockingProposals counts, for each process, the proposals about it whose outcome is not known yet. Such a
	// process cannot renew. Suppose that the leader proposes to expire n1's lease, and then accepts a renewal from
	// n1. When the entry commits, n1's chains go to n2, while n1 believes that it still owns them.
	blockingProposals map[placement.Incarnation]int
	// awaitingOutcome lists the blocked processes whose proposal may still be committed. The outcome is known once that
	// proposal or any later one succeeds.
	awaitingOutcome []placement.Incarnation

	shortenedTTL     time.Duration        // the shortened lease length, while longer leases may still run; otherwise 0
	configGeneration placement.Generation // the configuration that shortenedTTL was read from
	shortenedAt      placement.Time       // when this leader first saw that length and configuration
}

// Renewal is a request of a process to renew its lease.
type Renewal struct {
	Node        placement.NodeID
	Incarnation placement.Incarnation
	Stopping    bool   // the process is shutting down, and must not get more chains
	Down        bool   // the process's service is not running
	Stuck       int    // number of calls of holder.Own that still run after being canceled
	Retiring    bool   // like Stopping, but the next renewal can take it back
	Check       string // health check of the process's service; "" = none
}

// Expiry is the end of the lease of a process.
type Expiry struct {
	Incarnation placement.Incarnation
	Lease       placement.Lease
}

// New returns an empty Leases for a new term.
func New(cfg Config) *Leases {
	return &Leases{
		cfg:       cfg,
		renewedAt: map[placement.Incarnation]placement.Time{}, confirmedRenewalAt: map[placement.Incarnation]placement.Time{},
		stopping: map[placement.Incarnation]bool{}, blockingProposals: map[placement.Incarnation]int{},
		lastRenewal: map[placement.NodeID]Renewal{},
	}
}

// Block refuses the renewals of these processes until [Leases.Decide] unblocks them. The leader calls it before it
// proposes an entry that affects their leases.
func (l *Leases) Block(processes ...placement.Incarnation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range processes {
		l.blockingProposals[p]++
		l.awaitingOutcome = append(l.awaitingOutcome, p)
	}
}

// TakeUndecided returns and clears the list of blocked processes that wait for the outcome of a proposal. The
// caller must pass the list to [Leases.Decide] after its next proposal.
func (l *Leases) TakeUndecided() []placement.Incarnation {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := l.awaitingOutcome
	l.awaitingOutcome = nil
	return list
}

// Decide reports back after a proposal. If the proposal's outcome is known (decided is true), the processes are
// unblocked. Otherwise they stay blocked, and [Leases.TakeUndecided] returns them again.
func (l *Leases) Decide(processes []placement.Incarnation, decided bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !decided {
		l.awaitingOutcome = append(l.awaitingOutcome, processes...)
		return
	}
	for _, p := range processes {
		l.blockingProposals[p]--
		if l.blockingProposals[p] <= 0 {
			delete(l.blockingProposals, p)
		}
	}
}

// HasUndecided reports whether a proposal is needed to learn the outcome of earlier ones.
func (l *Leases) HasUndecided() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.awaitingOutcome) > 0
}

// Record notes the arrival of a renewal, or refuses it. It returns the lease length at the time of arrival. The
// caller must answer with that length, even if the setting is raised meanwhile, because the leader may already
// have expired the lease by the shorter length.
func (l *Leases) Record(asked Renewal) (time.Duration, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	view := l.cfg.View() // read under the lock: if a block has just ended, the view includes its entry
	now, _ := l.cfg.Clock()
	n := view.Node(asked.Node)
	switch {
	case n == nil || n.Incarnation != asked.Incarnation:
		return 0, fmt.Errorf("no lease: process %d is not the present one of node %s", asked.Incarnation, asked.Node)
	case n.State != placement.NodeAlive || l.blockingProposals[asked.Incarnation] > 0:
		return 0, fmt.Errorf("no lease: node %s is not alive, or about to be judged", asked.Node)
	case asked.Stopping:
		l.stopping[asked.Incarnation] = true
	}
	l.renewedAt[asked.Incarnation] = now
	l.lastRenewal[asked.Node] = asked
	return view.LeaseTTL(), nil
}

// Confirm records that the leader has confirmed its leadership for a renewal, and is about to grant the lease.
func (l *Leases) Confirm(process placement.Incarnation, arrived placement.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.confirmedRenewalAt[process] = max(l.confirmedRenewalAt[process], arrived)
}

// MayGrant reports whether a node's current process may become the owner of a chain: it has more than half of its
// lease left, and is not blocked, stopping or retiring.
func (l *Leases) MayGrant(n *placement.Node, now placement.Time, ttl time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	at, ok := l.confirmedRenewalAt[n.Incarnation]
	return ok && now.Sub(at) < ttl/2 && l.blockingProposals[n.Incarnation] == 0 &&
		!l.stopping[n.Incarnation] && !l.lastRenewal[n.ID].Retiring
}

// Last returns the last renewal of the current process of a node, or the zero value.
func (l *Leases) Last(n *placement.Node) Renewal {
	l.mu.Lock()
	defer l.mu.Unlock()
	if last := l.lastRenewal[n.ID]; last.Incarnation == n.Incarnation {
		return last
	}
	return Renewal{}
}

// Stopping returns the processes that are stopping or retiring.
func (l *Leases) Stopping() map[placement.Incarnation]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	stopping := maps.Clone(l.stopping)
	for _, node := range slices.Sorted(maps.Keys(l.lastRenewal)) {
		if last := l.lastRenewal[node]; last.Retiring {
			stopping[last.Incarnation] = true
		}
	}
	return stopping
}

// Supersede blocks the renewals of a process, before a newer process of its node is registered. Afterwards the
// caller must call the returned function, with true if the outcome of that proposal is known.
func (l *Leases) Supersede(process placement.Incarnation) (decided func(bool)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.blockingProposals[process]++
	return func(known bool) { l.Decide([]placement.Incarnation{process}, known) }
}

// Expire returns the leases that have ended, at most the given number, and blocks their renewal. The caller
// must then propose to take the chains from those processes.
func (l *Leases) Expire(limit int) []Expiry {
	var ended []Expiry
	l.mu.Lock()
	defer l.mu.Unlock()
	view := l.cfg.View() // read under the lock: an older view might not show that leases have become longer
	now, steady := l.cfg.Clock()
	view.EachNodeLease(func(process placement.Incarnation, lease placement.Lease) bool {
		if l.blockingProposals[process] > 0 {
			return true
		}
		if now >= l.expiryTime(view, process, lease, steady) {
			l.blockingProposals[process]++
			l.awaitingOutcome = append(l.awaitingOutcome, process)
			ended = append(ended, Expiry{process, lease})
		}
		return len(ended) < limit
	})
	return ended
}

// expiryTime returns the first moment at which the lease of a process has ended, unless it is renewed. The
// caller holds the lock.
func (l *Leases) expiryTime(
	view *fsm.View, process placement.Incarnation, lease placement.Lease, steady placement.Time,
) placement.Time {
	from := max(steady, l.renewedAt[process])
	// The leader blocks renewals before it proposes to change a node's state or to register a newer process. So the
	// last renewal is no later than that entry. The exception is a node that leaves: it can renew until the entry is
	// applied.
	n := view.Node(lease.Node)
	if n != nil && n.Incarnation == process && n.State != placement.NodeAlive && n.State != placement.NodeLeft && l.cfg.Unreachable(n) {
		// A raft recovery may have lost entries in which the node came back, so the node may have renewed after
		// n.Unreachable. After a recovery, that time is trusted only once the node has sent an inventory.
		if n.Inventoried || view.Surveyed(n.ID) {
			from = min(from, n.Unreachable)
		}
	}
	if lease.Superseded != placement.Never {
		from = min(from, lease.Superseded)
	}
	return from + placement.Time(view.LeaseMax) + 1 // not Time.Add, which treats time 0 as Never
}

// NextExpiry returns the earliest time at which a lease ends unless it is renewed, or Never. It considers only the
// nodes for which match returns true. match is called with nil for a node that was removed.
func (l *Leases) NextExpiry(view *fsm.View, match func(*placement.Node) bool) placement.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, steady := l.cfg.Clock()
	first := placement.Never
	view.EachNodeLease(func(process placement.Incarnation, lease placement.Lease) bool {
		if l.blockingProposals[process] == 0 && match(view.Node(lease.Node)) {
			if end := l.expiryTime(view, process, lease, steady); first == placement.Never || end < first {
				first = end
			}
		}
		return true
	})
	return first
}

// Settled reports whether the state's LeaseMax can be lowered to the current lease length. That is so once a
// shortened length has been in force for LeaseMax, because all longer leases have ended by then. The leader calls
// Settled in each round. The answer is valid only for the configuration of view.
func (l *Leases) Settled(view *fsm.View) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	ttl := view.LeaseTTL()
	if view.LeaseMax <= ttl {
		l.shortenedTTL = 0
		return false
	}
	now, steady := l.cfg.Clock()
	if l.shortenedTTL != ttl || l.configGeneration != view.ConfigGeneration {
		l.shortenedTTL = ttl
		l.configGeneration = view.ConfigGeneration
		l.shortenedAt = now
	}
	return max(l.shortenedAt, steady).Add(view.LeaseMax) <= now
}
