package route

import (
	"context"
	"sync"
	"time"
)

// The pace of requests that have waited. A server with a short listen queue, such as Python's of 5, resets
// connections if many are opened in the same moment.
const (
	paceTurns = 4                    // requests at a time, of a chain and to an address
	paceHold  = 5 * time.Millisecond // after which a request without an answer leaves its turn to the next
)

// pacer gives out paceTurns turns for each name, in the order of arrival. The zero value is ready for use.
type pacer struct {
	mu     sync.Mutex
	queues map[string]*turns // only those in use
}

type turns struct {
	taken chan struct{}
	users int // that have a turn, or wait for one
}

// take waits for a turn, or until ctx ends. Call done once in either case.
func (p *pacer) take(ctx context.Context, name string) (done func()) {
	p.mu.Lock()
	q := p.queues[name]
	if q == nil {
		q = &turns{taken: make(chan struct{}, paceTurns)}
		if p.queues == nil {
			p.queues = map[string]*turns{}
		}
		p.queues[name] = q
	}
	q.users++
	p.mu.Unlock()

	select {
	case q.taken <- struct{}{}:
		return func() {
			<-q.taken
			p.leave(name, q)
		}
	case <-ctx.Done():
		return func() { p.leave(name, q) }
	}
}

func (p *pacer) leave(name string, q *turns) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q.users--
	if q.users == 0 {
		delete(p.queues, name)
	}
}

// pace delays a request that has waited, because all others of its chain go on in the same moment. It queues with
// those first, so that the many requests of one chain do not hold up the few of another. Call answered after the
// attempt.
func (s *search) pace(ctx context.Context, to Target) (answered func()) {
	if !s.waited && s.attempts <= 1 {
		return func() {}
	}
	chainDone := s.d.chainPace.take(ctx, s.chain)
	addressDone := s.d.addressPace.take(ctx, to.Address)
	done := sync.OnceFunc(func() {
		addressDone()
		chainDone()
	})
	timer := time.AfterFunc(paceHold, done)
	return func() {
		timer.Stop()
		done()
	}
}
