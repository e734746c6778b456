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
	// Clock returns the cluster time, and since when the leader's clock has run without
	// discarding any (docs/internals/rules.md#s13).
	Clock func() (now, steady placement.Time)
	// Unreachable reports whether the leader itself cannot reach the present process of a node.
	Unreachable func(*placement.Node) bool
}

// Leases are the leases of one term.
type Leases struct {
	cfg Config

	mu      sync.Mutex
	renewed map[placement.Incarnation]placement.Time // arrival of the last renewal
	// answered is the arrival of the last renewal that was confirmed. Without one, a process has no
	// lease and must not get chains.
	answered map[placement.Incarnation]placement.Time
	stopped  map[placement.Incarnation]bool // it is stopping and gets no more chains
	last     map[placement.NodeID]Renewal
	// blocked counts the undecided proposals about a process: it is not renewed until their
	// outcome is known, so that a renewal cannot follow an expiry.
	blocked map[placement.Incarnation]int
	// undecided are the processes in blocked whose proposal may still be in the log. The next
	// successful proposal shows its outcome.
	undecided []placement.Incarnation

	ttl    time.Duration        // length of new leases while longer ones may run; 0 = none may
	config placement.Generation // in which ttl applies
	since  placement.Time       // when this leader applied ttl and config
}

// Renewal is a request of a process to renew its lease.
type Renewal struct {
	Node        placement.NodeID
	Incarnation placement.Incarnation
	Stopping    bool   // it must not get more chains
	Down        bool   // its service is not running
	Stuck       int    // calls of Own that ignore the end of their context
	Retiring    bool   // like Stopping, but only until its next renewal
	Check       string // health check of its service; "" = none
}

// Expiry is the end of the lease of a process.
type Expiry struct {
	Incarnation placement.Incarnation
	Lease       placement.Lease
}

// New returns the leases of a term that begins.
func New(cfg Config) *Leases {
	return &Leases{
		cfg:     cfg,
		renewed: map[placement.Incarnation]placement.Time{}, answered: map[placement.Incarnation]placement.Time{},
		stopped: map[placement.Incarnation]bool{}, blocked: map[placement.Incarnation]int{}, last: map[placement.NodeID]Renewal{},
	}
}

// Block stops renewals of processes about which the leader is going to propose something.
func (l *Leases) Block(processes ...placement.Incarnation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range processes {
		l.blocked[p]++
		l.undecided = append(l.undecided, p)
	}
}

// TakeUndecided returns the processes about which a proposal may be undecided. The caller
// returns them with Decide.
func (l *Leases) TakeUndecided() []placement.Incarnation {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := l.undecided
	l.undecided = nil
	return list
}

// Decide ends the block of processes, or keeps it if their proposals are still undecided.
func (l *Leases) Decide(processes []placement.Incarnation, decided bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !decided {
		l.undecided = append(l.undecided, processes...)
		return
	}
	for _, p := range processes {
		if l.blocked[p]--; l.blocked[p] <= 0 {
			delete(l.blocked, p)
		}
	}
}

// HasUndecided reports whether a proposal is needed to learn the outcome of earlier ones.
func (l *Leases) HasUndecided() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.undecided) > 0
}

// Record notes the arrival of a renewal, or refuses it. It returns the length of the lease. If
// the configuration makes leases longer during the quorum check, this one may already have
// expired by the shorter length.
func (l *Leases) Record(asked Renewal) (time.Duration, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	view := l.cfg.View() // after the lock: a block ends only once the state is current
	now, _ := l.cfg.Clock()
	n := view.Node(asked.Node)
	switch {
	case n == nil || n.Incarnation != asked.Incarnation:
		return 0, fmt.Errorf("no lease: process %d is not the present one of node %s", asked.Incarnation, asked.Node)
	case n.State != placement.NodeAlive || l.blocked[asked.Incarnation] > 0:
		return 0, fmt.Errorf("no lease: node %s is not alive, or about to be judged", asked.Node)
	case asked.Stopping:
		l.stopped[asked.Incarnation] = true
	}
	l.renewed[asked.Incarnation], l.last[asked.Node] = now, asked
	return view.LeaseTTL(), nil
}

// Confirm records that a renewal is being answered.
func (l *Leases) Confirm(process placement.Incarnation, arrived placement.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.answered[process] = max(l.answered[process], arrived)
}

// MayGrant reports whether the present process of a node got a lease less than half of its length
// ago.
func (l *Leases) MayGrant(n *placement.Node, now placement.Time, ttl time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	at, ok := l.answered[n.Incarnation]
	return ok && now.Sub(at) < ttl/2 && l.blocked[n.Incarnation] == 0 && !l.stopped[n.Incarnation] && !l.last[n.ID].Retiring
}

// Last returns the last renewal of the present process of a node, or the zero value.
func (l *Leases) Last(n *placement.Node) Renewal {
	l.mu.Lock()
	defer l.mu.Unlock()
	if last := l.last[n.ID]; last.Incarnation == n.Incarnation {
		return last
	}
	return Renewal{}
}

// Stopping returns the processes that are stopping or retiring.
func (l *Leases) Stopping() map[placement.Incarnation]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	stopping := maps.Clone(l.stopped)
	for _, node := range slices.Sorted(maps.Keys(l.last)) {
		if last := l.last[node]; last.Retiring {
			stopping[last.Incarnation] = true
		}
	}
	return stopping
}

// Supersede stops renewals of a process before a newer one of its node is announced. The returned
// function must be called with whether the outcome is known.
func (l *Leases) Supersede(process placement.Incarnation) (decided func(bool)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.blocked[process]++
	return func(known bool) { l.Decide([]placement.Incarnation{process}, known) }
}

// Expire returns up to limit leases that have ended, and blocks their processes. The caller
// proposes to free what they own.
func (l *Leases) Expire(limit int) []Expiry {
	var ended []Expiry
	l.mu.Lock()
	defer l.mu.Unlock()
	view := l.cfg.View() // after the lock: renewals may already have got longer leases
	now, steady := l.cfg.Clock()
	view.EachNodeLease(func(process placement.Incarnation, lease placement.Lease) bool {
		if l.blocked[process] > 0 {
			return true
		}
		if now >= l.expiry(view, process, lease, steady) {
			l.blocked[process]++
			l.undecided = append(l.undecided, process)
			ended = append(ended, Expiry{process, lease})
		}
		return len(ended) < limit
	})
	return ended
}

// expiry returns the first moment at which the lease of a process has ended, unless it is renewed. The
// caller holds the lock.
func (l *Leases) expiry(view *fsm.View, process placement.Incarnation, lease placement.Lease, steady placement.Time) placement.Time {
	from := max(steady, l.renewed[process])
	// Renewals end before another state of a node is proposed, and before a newer process is
	// announced. Only a node that leaves can still be renewed until that is applied.
	n := view.Node(lease.Node)
	if n != nil && n.Incarnation == process && n.State != placement.NodeAlive && n.State != placement.NodeLeft && l.cfg.Unreachable(n) {
		// A recovery may have lost the entries in which the node returned, and with them the sign of its later
		// renewals. So the time counts only if the node has reported since: a recovery clears Inventoried.
		if n.Inventoried {
			from = min(from, n.Unreachable)
		}
	}
	if lease.Superseded != placement.Never {
		from = min(from, lease.Superseded)
	}
	return from + placement.Time(view.LeaseMax) + 1 // from may be 0, which Add takes for Never
}

// NextExpiry returns when the first lease of the nodes that match ends, unless it is renewed, or Never.
// match gets nil for a node that was removed.
func (l *Leases) NextExpiry(view *fsm.View, match func(*placement.Node) bool) placement.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, steady := l.cfg.Clock()
	first := placement.Never
	view.EachNodeLease(func(process placement.Incarnation, lease placement.Lease) bool {
		if l.blocked[process] == 0 && match(view.Node(lease.Node)) {
			if end := l.expiry(view, process, lease, steady); first == placement.Never || end < first {
				first = end
			}
		}
		return true
	})
	return first
}

// Settled reports whether only leases of the present length are left, although the state allows
// for longer ones: a shorter length has applied for as long as the longest earlier lease. The leader
// calls it on each pass. The answer is valid only in the view's configuration.
func (l *Leases) Settled(view *fsm.View) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	ttl := view.LeaseTTL()
	if view.LeaseMax <= ttl {
		l.ttl = 0
		return false
	}
	now, steady := l.cfg.Clock()
	if l.ttl != ttl || l.config != view.ConfigGeneration {
		l.ttl, l.config, l.since = ttl, view.ConfigGeneration, now
	}
	return max(l.since, steady).Add(view.LeaseMax) <= now
}
