package placement

import "time"

// What a pool remembers of crashes (docs/internals/rules.md#w17).
const (
	CrashesMax  = 128              // the last ones
	CrashMemory = 15 * time.Minute // older ones do not count against a name
	// CrashLoop is from how many crashes on the sessions of a name start on probation.
	CrashLoop = 2
	// ProbationMin is how long a first probation lasts. It doubles with each further failure, up to
	// probationDoublings times.
	ProbationMin       = time.Minute
	probationDoublings = 4
	// ProbationChains is how many chains a worker on probation gets while others have room.
	ProbationChains = 1
	// QuarantineEnds is how long a blamed chain must stay with one owner to be trusted again.
	QuarantineEnds = 15 * time.Minute
)

// Crashes is what a pool remembers of the sessions whose leases have run out. It is immutable.
type Crashes struct {
	Count  int         // of all that were recorded
	Last   Incarnation // the session of the last one
	Recent []Crash     // those that count against a name, oldest first
	Blamed []ChainID   // each has a [Quarantine], unless that was ended since
}

// Crash is a session that has fallen silent without having stopped.
type Crash struct {
	Number  int // among all of the pool, from 1
	Session Incarnation
	Name    string
	At      Time
}

// Of returns how many sessions with that name, older than before, have crashed lately. c may be nil.
func (c *Crashes) Of(name string, before Incarnation, now Time) (crashes int) {
	if c == nil {
		return 0
	}
	for _, crash := range c.Recent {
		if crash.Name == name && crash.Session < before && now.Sub(crash.At) < CrashMemory {
			crashes++
		}
	}
	return crashes
}

// ProbationAfter returns the length of a probation or a quarantine that follows so many earlier ones.
func ProbationAfter(earlier int) time.Duration {
	return ProbationMin << min(earlier, probationDoublings)
}

// Probation returns until when a worker is on probation because sessions with its name have crashed,
// or Never.
func (p *Pool) Probation(w *Worker) Time {
	crashes := p.Crashes.Of(w.Name, w.ID, w.Since)
	if crashes < CrashLoop {
		return Never
	}
	return w.Since.Add(ProbationAfter(crashes - CrashLoop))
}

// Blamed returns the chains of a pool that are held responsible for crashes.
func (v *View) Blamed(p *Pool) (chains []*Chain) {
	if p.Crashes == nil {
		return nil
	}
	for _, id := range p.Crashes.Blamed {
		if c := v.Chain(id); c != nil && c.Spec.Pool == p.ID && c.Quarantine != nil {
			chains = append(chains, c)
		}
	}
	return chains
}

// BlamedMax returns how many of a pool's chains may be blamed at once: one, or 1 %.
func BlamedMax(chains int) int { return max(chains/100, 1) }

// Suspicion says that the last crashes of a pool have all hit the owner of one chain. It is immutable.
type Suspicion struct {
	Last    int   // Crashes.Count after the last of them
	Crashes int   // how many there were
	Chance  int64 // that a given chain is hit by all of them, in billionths, rounded up
}

const certain = 1_000_000_000

// Current reports whether no crash has spared the chain since. s may be nil.
func (s *Suspicion) Current(p *Pool) bool {
	return s != nil && p != nil && p.Crashes != nil && s.Last == p.Crashes.Count
}

// After returns the suspicion after one more crash, of a worker that owned so many of the pool's chains.
// The chance of being hit is at least 1/workers, and more if the worker had more than its share. s may
// be nil, and p is the pool before the crash is counted.
func (s *Suspicion) After(p *Pool, owned, chains, workers int) *Suspicion {
	next := Suspicion{Chance: certain}
	if s.Current(p) {
		next = *s
	}
	part := func(n, of int) int64 { return (next.Chance*int64(n) + int64(of) - 1) / int64(of) }
	next.Chance = max(part(1, workers), part(owned, max(chains, owned)))
	next.Crashes++
	next.Last = 1
	if p.Crashes != nil {
		next.Last += p.Crashes.Count
	}
	return &next
}

// Convicts reports whether chance would do the same to any of so many chains in less than 1 % of cases.
func (s *Suspicion) Convicts(chains int) bool {
	return s.Crashes > 1 && s.Chance*int64(chains) < certain/100
}
