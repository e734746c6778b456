package bench

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// Times of a pulse.
const (
	pulsePause = time.Millisecond // between two writes of a client
	pulseTime  = 30 * time.Second // timeout of a write, which waits for a leader
)

// pulse is a few clients that write all the time, each one write after another.
type pulse struct {
	cancel context.CancelFunc
	ended  sync.WaitGroup

	mu     sync.Mutex
	writes []answered
	news   chan struct{} // closed and replaced with each write
}

// answered is a committed write.
type answered struct{ asked, done time.Time }

func startPulse(ctx context.Context, clients []write) *pulse {
	ctx, cancel := context.WithCancel(ctx)
	p := &pulse{cancel: cancel, news: make(chan struct{})}
	for _, one := range clients {
		p.ended.Go(func() { p.write(ctx, one) })
	}
	return p
}

// stop ends the clients and waits for them. It may be called more than once.
func (p *pulse) stop() {
	p.cancel()
	p.ended.Wait()
}

func (p *pulse) write(ctx context.Context, one write) {
	for n := 0; ctx.Err() == nil; n++ {
		asked := time.Now()
		if p.once(ctx, one, n) == nil {
			p.mu.Lock()
			p.writes = append(p.writes, answered{asked, time.Now()})
			close(p.news)
			p.news = make(chan struct{})
			p.mu.Unlock()
		}
		select {
		case <-ctx.Done():
		case <-time.After(pulsePause):
		}
	}
}

func (p *pulse) once(ctx context.Context, one write, n int) error {
	ctx, cancel := context.WithTimeout(ctx, pulseTime)
	defer cancel()
	return one(ctx, n)
}

// beats waits until a write that begins after the call succeeds.
func (p *pulse) beats(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, failoverPatience, fmt.Errorf("no write was answered within %v", failoverPatience))
	defer cancel()
	since := time.Now()
	for {
		p.mu.Lock()
		news := p.news
		found := slices.ContainsFunc(p.writes, func(w answered) bool { return w.asked.After(since) })
		p.mu.Unlock()
		if found {
			return nil
		}
		select {
		case <-news:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// longest returns the longest time between two successful writes that ended after the given
// time.
func (p *pulse) longest(after time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	var longest time.Duration
	for i := 1; i < len(p.writes); i++ {
		if p.writes[i].done.After(after) {
			longest = max(longest, p.writes[i].done.Sub(p.writes[i-1].done))
		}
	}
	return longest
}
