package consensus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/transport"
)

// locateTimeout is how long an instance has to answer at an address that may be out of date.
const locateTimeout = time.Second

// locator finds instances whose address has changed. The other sources of addresses learn of that too late: the
// state and the raft configuration change only with a quorum, which may need the new addresses, and gossip may not
// hear of a new address before it has declared the old one dead.
//
// The locator sticks to an instance's current address while the instance answers there. Otherwise a second
// process, started on a copy of the data directory, could take over the instance's traffic.
type locator struct {
	wake chan struct{} // size 1: signaled when a search is queued

	mu              sync.Mutex
	advertised      map[string]advertisement // what each instance advertised in its last handshake
	foundAddresses  map[string]string        // the address at which the last search found each instance
	instancesToFind map[string]bool          // instances to search for
	activeSearches  map[string]bool
}

// advertisement is the address and process id that an instance has sent in a handshake.
type advertisement struct{ address, process string }

func newLocator() *locator {
	return &locator{
		wake:       make(chan struct{}, 1),
		advertised: map[string]advertisement{}, foundAddresses: map[string]string{},
		instancesToFind: map[string]bool{}, activeSearches: map[string]bool{},
	}
}

// queueSearch queues a search for an instance. The caller must hold l.mu.
func (l *locator) queueSearch(instance string) {
	l.instancesToFind[instance] = true
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// applyFoundAddresses overrides the addresses in a new book with those that searches have found. It forgets a
// found address once all other sources agree with it, or no longer list the instance.
func (l *locator) applyFoundAddresses(b *addressBook) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for instance := range l.advertised {
		if len(b.listedAddresses[instance]) == 0 {
			delete(l.advertised, instance)
		}
	}
	for instance, address := range l.foundAddresses {
		if slices.ContainsFunc(b.listedAddresses[instance], func(a string) bool { return a != address }) {
			b.addressByInstance[instance] = address
		} else {
			delete(l.foundAddresses, instance)
		}
	}
}

// Heard records the address that a member has advertised in a handshake.
func (r *Runtime) Heard(peer transport.Identity, address string) {
	instance := peer.Instance
	now := r.AddressOf(instance)
	if now == "" || instance == r.Instance() {
		return
	}
	l := r.locator
	l.mu.Lock()
	defer l.mu.Unlock()
	last, known := l.advertised[instance]
	l.advertised[instance] = advertisement{address, peer.Process}
	if l.advertised[instance] != last && (known || address != now) {
		l.queueSearch(instance)
	}
}

// Missed records that a dial has failed. If another address is known for the instance, a search begins.
func (r *Runtime) Missed(to transport.Target) {
	if len(r.candidateAddresses(to.Instance)) < 2 {
		return
	}
	l := r.locator
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.activeSearches[to.Instance] { // a search's own failed dials must not queue another search
		l.queueSearch(to.Instance)
	}
}

// candidateAddresses returns the addresses at which an instance may be, starting with the one in use.
func (r *Runtime) candidateAddresses(instance string) []string {
	book, l := r.addresses(), r.locator
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []string
	for _, address := range append([]string{book.addressByInstance[instance], l.advertised[instance].address},
		book.listedAddresses[instance]...) {
		if address != "" && !slices.Contains(all, address) {
			all = append(all, address)
		}
	}
	return all
}

// Locate runs the address searches that [Runtime.Heard] and [Runtime.Missed] have queued, until ctx ends.
func (r *Runtime) Locate(ctx context.Context) error {
	var searches sync.WaitGroup
	for l := r.locator; ; {
		select {
		case <-l.wake:
		case <-ctx.Done():
			searches.Wait()
			return nil
		}
		l.mu.Lock()
		for instance := range l.instancesToFind {
			if !l.activeSearches[instance] {
				delete(l.instancesToFind, instance)
				l.activeSearches[instance] = true
				searches.Go(func() { r.locate(ctx, instance) })
			}
		}
		l.mu.Unlock()
	}
}

// locate searches for one instance and records the result.
func (r *Runtime) locate(ctx context.Context, instance string) {
	was, address := r.AddressOf(instance), ""
	var peer transport.Identity
	for _, candidate := range r.candidateAddresses(instance) {
		if answered, ok := r.identifyPeer(ctx, transport.Target{Instance: instance, Address: candidate}); ok {
			peer, address = answered, candidate
			break
		}
	}
	l := r.locator
	l.mu.Lock()
	delete(l.activeSearches, instance)
	delete(l.foundAddresses, instance)
	if address != "" {
		l.foundAddresses[instance] = address
	}
	if l.instancesToFind[instance] {
		l.queueSearch(instance)
	}
	l.mu.Unlock()
	r.addressCache.Store(nil)
	if address == "" {
		return
	}
	r.cfg.Port.Supersede(peer, address)
	if address != was {
		r.log.Info("a node answers at another address", "member", peer.Node, "address", address, "was", was)
	}
}

// AnswersAt reports whether an instance answers at an address within a second.
func (r *Runtime) AnswersAt(ctx context.Context, to transport.Target) bool {
	_, ok := r.identifyPeer(ctx, to)
	return ok
}

// identifyPeer returns the identity of the target if it answers in time.
func (r *Runtime) identifyPeer(ctx context.Context, to transport.Target) (_ transport.Identity, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	conn, err := r.cfg.Port.DialTarget(ctx, transport.KindRPC, to)
	if err != nil {
		return transport.Identity{}, false
	}
	conn.Close()
	return conn.Peer, true
}
