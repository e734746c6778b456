package route

import (
	"sync"
	"time"
)

// suspects are the nodes whose last request got no answer. Requests for them wait, except for one at
// a time, in growing intervals, which first asks for a sign of life. With any answer, the suspicion is
// over. So a dead node swallows no more requests, and a wrong suspicion lasts milliseconds.
type suspects struct {
	byAddress sync.Map  // string → *suspect
	swept     time.Time // belongs to the caller of sweep
}

type suspect struct {
	mu    sync.Mutex
	next  time.Time     // when the next request may probe it
	pause time.Duration // until the one after that
}

// Intervals between two probes of a suspect.
const (
	trialMin = 20 * time.Millisecond
	trialMax = 500 * time.Millisecond
)

// add records that a request got no answer.
func (s *suspects) add(address string) {
	s.byAddress.LoadOrStore(address, &suspect{next: time.Now().Add(trialMin), pause: trialMin})
}

// sweep forgets the suspects that nobody needs any more, at most once a minute.
func (s *suspects) sweep() {
	now := time.Now()
	if now.Sub(s.swept) < time.Minute {
		return
	}
	s.swept = now
	s.byAddress.Range(func(key, one any) bool {
		if x, ok := one.(*suspect); ok && x.since(now) > time.Minute {
			s.byAddress.CompareAndDelete(key, one)
		}
		return true
	})
}

func (s *suspect) since(now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return now.Sub(s.next)
}

func (s *suspects) has(address string) bool {
	_, ok := s.byAddress.Load(address)
	return ok
}

// remove records an answer. It reports whether the node was a suspect.
func (s *suspects) remove(address string) bool {
	_, was := s.byAddress.LoadAndDelete(address)
	return was
}

// delay returns 0 if the caller may send or probe now, else when to ask again.
func (s *suspects) delay(address string) time.Duration {
	found, _ := s.byAddress.Load(address)
	x, ok := found.(*suspect)
	if !ok {
		return 0
	}
	now := time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	if wait := x.next.Sub(now); wait > 0 {
		return wait
	}
	x.pause = min(2*x.pause, trialMax)
	x.next = now.Add(x.pause)
	return 0
}
