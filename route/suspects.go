package route

import (
	"sync"
	"time"
)

// suspects are the nodes that cannot be reached, or seem to answer nothing. Requests for them wait, except for one
// at a time, in growing intervals. With any answer, the suspicion is over. So a dead node swallows no more
// requests, and a wrong suspicion lasts milliseconds.
type suspects struct {
	byAddress sync.Map  // string → *suspect
	swept     time.Time // belongs to the caller of sweep
}

type suspect struct {
	mu      sync.Mutex
	broken  int           // requests in a row whose connection broke
	refuses bool          // the last connection was refused
	doubted time.Time     // until then, requests first ask it for a sign of life
	next    time.Time     // when the next request may try it
	pause   time.Duration // until the one after that
}

const (
	// Intervals between two trials of a suspect.
	trialMin = 20 * time.Millisecond
	trialMax = 500 * time.Millisecond
	// doubtMax is how long a node that accepts connections is avoided without a sign of life. Not every server
	// gives one, and a frozen one has usually lost its chains by then.
	doubtMax = 10 * time.Second
	// brokenInRow connections make a suspect. Fewer may be the fault of their requests.
	brokenInRow = 3
)

// failure is why a node has not answered.
type failure int

const (
	broke       failure = iota // the connection ended
	timedOut                   // it had a connection, but no answer came
	turnedAway                 // a connection could not be made
	unconnected                // not even a refusal came
)

// add records that a request got no answer.
func (s *suspects) add(address string, why failure) {
	now := time.Now()
	found, _ := s.byAddress.LoadOrStore(address, new(suspect))
	x, _ := found.(*suspect)
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.avoided(now) {
		x.next = now.Add(trialMin)
		x.pause = trialMin
	}
	x.refuses = why == turnedAway
	if why == broke {
		x.broken++
		if x.broken < brokenInRow {
			return
		}
	}
	x.broken = 0
	switch {
	case why == turnedAway:
		x.doubted = time.Time{} // a request cannot get lost there
	case why == unconnected || !now.Before(x.doubted):
		x.doubted = now.Add(doubtMax)
	}
}

// avoided requires mu.
func (x *suspect) avoided(now time.Time) bool { return x.refuses || now.Before(x.doubted) }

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

func (x *suspect) since(now time.Time) time.Duration {
	x.mu.Lock()
	defer x.mu.Unlock()
	return now.Sub(x.next)
}

// state reports whether a node refuses connections, and whether it should be asked for a sign of life.
func (s *suspects) state(address string) (refuses, doubted bool) {
	found, _ := s.byAddress.Load(address)
	x, ok := found.(*suspect)
	if !ok {
		return false, false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.refuses, time.Now().Before(x.doubted)
}

// remove records an answer. It reports whether the node was a suspect.
func (s *suspects) remove(address string) bool {
	_, was := s.byAddress.LoadAndDelete(address)
	return was
}

// delay returns 0 if the caller may try a node now, else when to ask again.
func (s *suspects) delay(address string) time.Duration {
	found, _ := s.byAddress.Load(address)
	x, ok := found.(*suspect)
	if !ok {
		return 0
	}
	now := time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.avoided(now) {
		return 0
	}
	if wait := x.next.Sub(now); wait > 0 {
		return wait
	}
	x.pause = min(2*x.pause, trialMax)
	x.next = now.Add(x.pause)
	return 0
}
