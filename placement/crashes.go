package placement

import "time"

// Limits for how a pool handles crashes of its workers (docs/internals/rules.md#w17).
const (
	CrashesMax  = 128              // how many recent crashes a pool remembers
	CrashMemory = 15 * time.Minute // how long a crash is held against later workers with the same name
	// CrashLoop is how many recent crashes under one worker name put the next worker of that name on
	// probation. A worker on probation gets few chains; see ProbationChains.
	CrashLoop = 2
	// ProbationMin is how long a first probation lasts. It doubles with each further failure, up to
	// probationDoublings times.
	ProbationMin       = time.Minute
	probationDoublings = 4
	// ProbationChains is how many chains a worker on probation gets while others have room.
	ProbationChains = 1
	// QuarantineEnds is how long a chain that was blamed for crashes must stay with one owner to be trusted again.
	QuarantineEnds = 15 * time.Minute
)

// Crashes is a pool's record of crashed workers: those whose lease expired without a clean stop. It is
// immutable.
type Crashes struct {
	Count  int         // total number of recorded crashes
	Last   Incarnation // the session that crashed last
	Recent []Crash     // the crashes that count against a worker's name, oldest first
	Blamed []ChainID   // chains blamed for crashes; each has a [Quarantine], unless that has been lifted
}

// Crash records a worker's session whose lease expired without a clean stop.
type Crash struct {
	Number  int // sequence number among the pool's crashes, from 1
	Session Incarnation
	Name    string
	At      Time
}

// Of counts the crashes of workers with the given name within the last [CrashMemory]. The second argument
// is a session id; only older sessions count. c may be nil.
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

// ProbationAfter returns the length of a probation or a quarantine, given the number of earlier ones.
func ProbationAfter(earlier int) time.Duration {
	return ProbationMin << min(earlier, probationDoublings)
}

// Probation returns when the worker's probation ends, or Never if it has none. A worker starts on
// probation, and gets few chains, if earlier workers with its name have crashed repeatedly.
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

// Suspicion is the evidence that a chain crashes its workers: each of the pool's latest crashes hit the worker
// that owned the chain. It is immutable.
type Suspicion struct {
	Last    int   // Crashes.Count after the latest crash of the chain's owner
	Crashes int   // how many consecutive crashes hit the chain's owner
	Chance  int64 // the probability that this is a coincidence, in billionths, rounded up
}

const probabilityOne = 1_000_000_000

// Current reports whether the chain is still suspected of crashing its workers: the pool's latest crash hit
// the chain's owner. s may be nil.
func (s *Suspicion) Current(p *Pool) bool {
	return s != nil && p != nil && p.Crashes != nil && s.Last == p.Crashes.Count
}

// After returns the updated evidence against a chain after one more crash of the chain's owner. owned is
// the number of chains that the crashed worker had; chains and workers are the pool's totals. The chance
// that a crash hits a given chain is owned/chains, but at least 1/workers. s may be nil, and p is the pool
// before the crash is counted.
func (s *Suspicion) After(p *Pool, owned, chains, workers int) *Suspicion {
	next := Suspicion{Chance: probabilityOne}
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

// Convicts reports whether the chain should be blamed for crashing its workers. That takes at least two
// crashes, and a probability below 1 % that coincidence explains them. The argument is the number of chains
// in the pool: the more there are, the likelier it is that one of them is merely unlucky.
func (s *Suspicion) Convicts(chains int) bool {
	return s.Crashes > 1 && s.Chance*int64(chains) < probabilityOne/100
}
