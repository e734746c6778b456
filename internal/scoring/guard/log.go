package guard

import (
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
)

// pauseAfterPanic is how long evictions pause after a panic. Then the scorer is asked again.
const pauseAfterPanic = 5 * time.Second

// shownFor returns how long a fault is reported after it has last happened.
func shownFor(kind string) time.Duration {
	switch kind {
	case scoring.FaultPanic:
		return 2 * time.Minute
	case scoring.FaultLate, scoring.FaultNoRefusal:
		return 15 * time.Second // longer than any tick_interval
	default:
		return time.Minute
	}
}

// Log has the useless answers that the installed scorer has given lately. A nil Log records nothing.
type Log struct {
	// Observe gets each fault with the number of new cases. first says that its kind was not being reported.
	Observe func(f scoring.Fault, first bool)

	mu      sync.Mutex
	install uint64
	faults  []scoring.Fault
	seen    map[string]time.Time // by kind
}

// add records the faults of one piece of work.
func (l *Log) add(install uint64, faults []scoring.Fault) {
	if l == nil || len(faults) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forget(install)
	if install != l.install {
		return
	}
	for _, f := range faults {
		known := scoring.Find(l.faults, f.Kind)
		l.Observe(f, known == nil)
		l.seen[f.Kind] = time.Now()
		if known == nil {
			l.faults = append(l.faults, f)
			continue
		}
		known.Count += f.Count
		known.Example = f.Example
	}
}

// late records that the scorer is late. count is 0 if it still is.
func (l *Log) late(install uint64, why error, count int) {
	l.add(install, []scoring.Fault{{Kind: scoring.FaultLate, Count: count, Example: why.Error()}})
}

// forget drops the faults that are old, or those of an earlier scorer.
func (l *Log) forget(install uint64) {
	if install > l.install || l.seen == nil {
		l.install = install
		l.faults = nil
		l.seen = map[string]time.Time{}
	}
	l.faults = slices.DeleteFunc(l.faults, func(f scoring.Fault) bool {
		return time.Since(l.seen[f.Kind]) >= shownFor(f.Kind)
	})
}

// Report returns the faults of that installation. It says that evictions pause if the scorer has just panicked.
func (l *Log) Report(install uint64) scoring.Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forget(install)
	r := scoring.Report{Faults: slices.Clone(l.faults)}
	if f := scoring.Find(r.Faults, scoring.FaultPanic); f != nil && time.Since(l.seen[f.Kind]) < pauseAfterPanic {
		r.Paused = f.Example
	}
	return r
}
