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
// state and the raft configuration change only with a quorum, which may need the new addresses, and gossip accepts
// a new address only after it has declared the old one dead.
//
// An instance keeps its address as long as it answers there, so that a process on a copy of its
// data directory cannot attract its streams.
type locator struct {
	wake chan struct{} // size 1: there are instances to find

	mu              sync.Mutex
	claimed         map[string]claim  // what each instance advertised in its last handshake
	found           map[string]string // the address at which the last search found each instance
	instancesToFind map[string]bool   // instances to search for
	searching       map[string]bool
}

// claim is what a handshake says about an instance.
type claim struct{ address, process string }

func newLocator() *locator {
	return &locator{
		wake:    make(chan struct{}, 1),
		claimed: map[string]claim{}, found: map[string]string{},
		instancesToFind: map[string]bool{}, searching: map[string]bool{},
	}
}

// request queues a search for an instance. The caller must hold l.mu.
func (l *locator) request(instance string) {
	l.instancesToFind[instance] = true
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// correct overrides the addresses in a new book with those that searches have found. It forgets a found address
// once all other sources agree with it, or no longer list the instance.
func (l *locator) correct(b *addressBook) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for instance := range l.claimed {
		if len(b.listed[instance]) == 0 {
			delete(l.claimed, instance)
		}
	}
	for instance, address := range l.found {
		if slices.ContainsFunc(b.listed[instance], func(a string) bool { return a != address }) {
			b.address[instance] = address
		} else {
			delete(l.found, instance)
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
	last, known := l.claimed[instance]
	l.claimed[instance] = claim{address, peer.Process}
	if l.claimed[instance] != last && (known || address != now) {
		l.request(instance)
	}
}

// Missed records that a dial has failed. If another address is known for the instance, a search begins.
func (r *Runtime) Missed(to transport.Target) {
	if len(r.candidates(to.Instance)) < 2 {
		return
	}
	l := r.locator
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.searching[to.Instance] { // a search's own failed dials must not queue another search
		l.request(to.Instance)
	}
}

// candidates returns the addresses at which an instance may be, starting with the one in use.
func (r *Runtime) candidates(instance string) []string {
	book, l := r.addresses(), r.locator
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []string
	for _, address := range append([]string{book.address[instance], l.claimed[instance].address}, book.listed[instance]...) {
		if address != "" && !slices.Contains(all, address) {
			all = append(all, address)
		}
	}
	return all
}

// Locate searches for instances that [Runtime.Heard] or [Runtime.Missed] suggest have moved,
// until ctx ends.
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
			if !l.searching[instance] {
				delete(l.instancesToFind, instance)
				l.searching[instance] = true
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
	for _, candidate := range r.candidates(instance) {
		if answered, ok := r.reach(ctx, transport.Target{Instance: instance, Address: candidate}); ok {
			peer, address = answered, candidate
			break
		}
	}
	l := r.locator
	l.mu.Lock()
	delete(l.searching, instance)
	delete(l.found, instance)
	if address != "" {
		l.found[instance] = address
	}
	if l.instancesToFind[instance] {
		l.request(instance)
	}
	l.mu.Unlock()
	r.book.Store(nil)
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
	_, ok := r.reach(ctx, to)
	return ok
}

// reach returns the identity of the target if it answers in time.
func (r *Runtime) reach(ctx context.Context, to transport.Target) (_ transport.Identity, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	conn, err := r.cfg.Port.DialTarget(ctx, transport.KindRPC, to)
	if err != nil {
		return transport.Identity{}, false
	}
	conn.Close()
	return conn.Peer, true
}
