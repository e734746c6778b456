package worker

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/keeper"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times by which a worker judges its service (see "Readiness" in the package comment).
const (
	steadyAfter = 10 * time.Second // work that has run this long is sound, unless it has failed before
	// spareAfter is how long a new worker waits for a chain before it is ready without one. Its share comes
	// after a second, and the time that the former owners take to yield.
	spareAfter  = 20 * time.Second
	recentFor   = time.Minute      // for which work that has ended counts; longer than a pause between restarts
	forgetAfter = 10 * time.Minute // for failures; work that has run this long was sound, however it ends
)

// record has the starts and ends of the work for chains, and judges the service by them. A run is the time
// from one start to its end.
type record struct {
	now func() time.Duration

	mu               sync.Mutex
	running          map[*run]struct{}
	ended            map[placement.ChainID]result // of the last run that has failed or was sound
	pruneAt          time.Duration
	starts, failures uint64
	lastFailure      string

	proven    bool              // a run has been steady, or the worker was spare for long enough
	spare     bool              // it could take chains, but has none
	spareAt   time.Duration     // since when
	everSound bool              // a run has ended well
	suspects  int               // chains that have failed since the last such run: 0, 1, or 2 for several
	suspect   placement.ChainID // the last of them

	keys keys
}

type run struct {
	chain placement.ChainID
	began time.Duration
}

type result struct {
	at     time.Duration
	failed bool
	need   time.Duration // after a failure: how long the next run must last to be steady
}

func newRecord(now func() time.Duration) *record {
	return &record{now: now, running: map[*run]struct{}{}, ended: map[placement.ChainID]result{}}
}

// noteSpare is told at each answer whether the worker could have got a chain since the one before, but has none.
func (r *record) noteSpare(spare bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	if !spare || !r.spare {
		r.spareAt = now
	}
	r.spare = spare
	r.proven = r.proven || (now-r.spareAt >= spareAfter && now >= r.keys.openUntil)
}

func (r *record) start(chain placement.ChainID) *run {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := &run{chain, r.now()}
	r.running[x] = struct{}{}
	r.starts++
	return x
}

// end records the end of a run, unless it has ended before. See [Worker.ReportStart] for err.
func (r *record) end(x *run, err error) {
	idle := errors.Is(err, ErrIdle)
	failed := err != nil && !idle && !errors.Is(err, ErrLeaseEnded)
	attempt, _ := errors.AsType[*keeper.Attempt](err)
	text := ""
	if failed {
		text = placement.CleanWhy(fmt.Sprintf("%s: %v", x.chain, err))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.running[x]; !ok {
		return
	}
	delete(r.running, x)
	now := r.now()
	if failed && attempt != nil && !attempt.Worked && !r.hasFailed(x.chain, now) {
		r.lastFailure = text
		r.failures++
		r.keys.fail(x.chain, attempt.Lasted, now)
		return
	}
	steady := r.isSteady(x, now)
	r.proven = r.proven || steady || idle
	if idle || (steady && !failed) || now-x.began >= forgetAfter {
		r.ended[x.chain] = result{at: now}
		r.everSound = true
		r.suspects = 0
		r.keys.work(x.chain)
	}
	if failed {
		r.lastFailure = text
		r.fail(x, now)
	}
	if now >= r.pruneAt {
		r.pruneAt = now + recentFor
		maps.DeleteFunc(r.ended, func(chain placement.ChainID, last result) bool {
			return now-last.at >= recentFor && !r.hasFailed(chain, now)
		})
	}
}

// fail records a failure. The next run must last twice as long, or work that always fails after a minute would
// count as sound most of the time.
func (r *record) fail(x *run, now time.Duration) {
	limit := recentFor // one failure may be chance
	if r.hasFailed(x.chain, now) {
		limit = forgetAfter
	}
	r.ended[x.chain] = result{at: now, failed: true, need: min(max(2*(now-x.began), steadyAfter), limit)}
	r.failures++
	if r.suspects == 0 || r.suspect != x.chain {
		r.suspects = min(r.suspects+1, 2)
		r.suspect = x.chain
	}
}

func (r *record) hasFailed(chain placement.ChainID, now time.Duration) bool {
	last := r.ended[chain]
	return last.failed && now-last.at < forgetAfter
}

func (r *record) isSteady(x *run, now time.Duration) bool {
	if r.hasFailed(x.chain, now) {
		return now-x.began >= r.ended[x.chain].need
	}
	return now-x.began >= steadyAfter
}

// judge fills in what the record knows. It returns why the service is not ready, or "".
func (r *record) judge(s *Status) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	steady, working, failing := r.count(now)
	doubts := r.doubts(steady, now)
	failing += doubts.recent
	s.Running = len(r.running)
	s.Failing = failing
	s.Starts = r.starts
	s.Failures = r.failures
	s.LastFailure = r.lastFailure
	switch {
	case failing > working: // one bad chain visits all workers, so any good one outweighs it
		return fmt.Sprintf("its chains fail (%d failing, %d working); last failure: %s", failing, working, r.lastFailure)
	case steady > 0:
		return ""
	case r.suspects+doubts.all > 1 || (r.suspects+doubts.all == 1 && !r.everSound):
		return "no chain has run steadily since its last failure: " + r.lastFailure
	case r.proven:
		return ""
	case now < r.keys.openUntil:
		return "no chain has run steadily yet, and the cause of a failure is still open: " + r.lastFailure
	case s.Owned > 0:
		return fmt.Sprintf("no chain has run for %v yet", steadyAfter)
	}
	return fmt.Sprintf("it has no chain to prove itself with, and has not waited %v for one yet", spareAfter)
}

// count returns how many chains work, how many of these run steadily, and how many fail. One that has failed
// counts as failing until it runs steadily. One that does not run counts for a while as it has ended.
func (r *record) count(now time.Duration) (steady, working, failing int) {
	runs := make(map[placement.ChainID]bool, len(r.running))
	for x := range r.running {
		runs[x.chain] = true
		switch {
		case r.isSteady(x, now):
			steady++
			working++
		case r.hasFailed(x.chain, now):
			failing++
		default:
			working++
		}
	}
	for chain, last := range r.ended {
		switch {
		case runs[chain] || now-last.at >= recentFor:
		case last.failed:
			failing++
		default:
			working++
		}
	}
	return steady, working, failing
}
