package scoring

import (
	"fmt"
	"maps"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Watch records the calls that one goroutine makes to a user's scorer, so that another goroutine can give up on
// them. With a nil Watch, calls are made directly, and a panic propagates.
type Watch struct {
	// Paused is why the scheduler must not evict, or "".
	Paused string
	// Silent says that the scorer's Refuse does not answer, and must not be called.
	Silent bool
	// Hung has the chains about which a call of Refuse still hangs. It is not asked about them again.
	Hung []placement.ChainID
	// Repeats says that the caller makes passes in real time, and should ask again soon after a useless answer.
	Repeats bool
	// Install identifies the installed scorer; see scheduler.Registry.Installs.
	Install uint64
	// Holders gets the scores of the holders of each owned chain that a pass examines, unless it is nil.
	Holders map[placement.ChainID][]HolderScore

	mu        sync.Mutex
	progress  Progress
	depth     int // calls may nest, because Choose calls back
	abandoned bool
	spent     time.Duration
	faults    []Fault
}

// HolderScore is how good a node is as the owner of a chain.
type HolderScore struct {
	Node  placement.NodeID
	Score placement.Score
}

// Holders has the last answers of a user's scorer about owned chains. The zero value is ready to use, and safe for
// concurrent use.
type Holders struct {
	mu      sync.RWMutex
	install uint64
	scores  map[placement.ChainID][]HolderScore
}

// Remember keeps the scores that a pass over v has collected.
func (h *Holders) Remember(w *Watch, v *placement.View) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.scores == nil || h.install != w.Install || v.Owners == nil {
		h.install = w.Install
		h.scores = map[placement.ChainID][]HolderScore{}
	} else if len(h.scores) > 2*v.Owners.Len() {
		maps.DeleteFunc(h.scores, func(id placement.ChainID, _ []HolderScore) bool { return v.Owner(id) == nil })
	}
	maps.Copy(h.scores, w.Holders)
}

// View returns v with the answers of that installed scorer as its [placement.View.OwnerScore].
func (h *Holders) View(v *placement.View, install uint64) *placement.View {
	scored := *v
	scored.OwnerScore = func(c *placement.Chain, n *placement.Node) (placement.Score, bool) {
		h.mu.RLock()
		defer h.mu.RUnlock()
		for _, x := range h.scores[c.ID] {
			if x.Node == n.ID && h.install == install {
				return x.Score, true
			}
		}
		return placement.NoScore, false
	}
	return &scored
}

// Call names a call of the scorer.
type Call struct {
	Method string
	Chain  placement.ChainID
	Node   placement.NodeID
}

// String returns the call as it would be written, such as "Score(a, n1)".
func (c Call) String() string {
	if c.Node != "" && c.Chain != "" {
		return fmt.Sprintf("%s(%s, %s)", c.Method, c.Chain, c.Node)
	}
	return fmt.Sprintf("%s(%s%s)", c.Method, c.Chain, c.Node)
}

// Progress says how far the calls have come.
type Progress struct {
	Calls   int  // that have begun
	Last    Call // the last of them
	Running bool // it has not returned
}

// Do runs f, which calls the scorer. It returns false if f panics. If the watch is abandoned before f returns,
// Do ends the goroutine.
func (w *Watch) Do(call Call, f func()) (ok bool) {
	if w == nil {
		f()
		return true
	}
	w.step(1, call)
	defer func() {
		if value := recover(); value != nil {
			w.Note(FaultPanic, func(f *Fault) {
				f.Example = fmt.Sprintf("%v panicked: %.200s", call, fmt.Sprint(value))
				f.Stack = string(debug.Stack())
			})
		}
		w.step(-1, call)
	}()
	f()
	return true
}

// step records the start (1) or the end (-1) of a call.
func (w *Watch) step(change int, call Call) {
	w.mu.Lock()
	abandoned := w.abandoned
	w.depth += change
	if change > 0 {
		w.progress.Calls++
		w.progress.Last = call
	}
	w.mu.Unlock()
	if abandoned {
		runtime.Goexit()
	}
}

// Note counts a useless answer. Only the first of each kind is described.
func (w *Watch) Note(kind string, describe func(*Fault)) {
	if w == nil {
		return
	}
	if f := Find(w.faults, kind); f != nil {
		f.Count++
		return
	}
	f := Fault{Kind: kind, Count: 1}
	describe(&f)
	w.faults = append(w.faults, f)
}

// Faults returns the useless answers so far. Like Note, it belongs to the goroutine that makes the calls.
func (w *Watch) Faults() []Fault {
	if w == nil {
		return nil
	}
	return w.faults
}

// TakeFaults returns the useless answers, and forgets them. The work must have returned.
func (w *Watch) TakeFaults() []Fault {
	faults := w.faults
	w.faults = nil
	return faults
}

// Sample returns the progress. If a call is running, it adds interval, the time since the last sample, to
// [Watch.Spent]. So the calls themselves need no clock.
func (w *Watch) Sample(interval time.Duration) Progress {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.progress.Running = w.depth > 0
	if w.progress.Running {
		w.spent += interval
	}
	return w.progress
}

// Spent returns about how long the calls have taken.
func (w *Watch) Spent() time.Duration {
	if w == nil {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.spent
}

// Abandon ends the goroutine that makes the calls, as soon as it begins or ends one. It reports whether a call is
// running. If so, nothing but that call touches the caller's data any more.
func (w *Watch) Abandon() (running bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.abandoned = true
	return w.depth > 0
}

// Abandoned reports whether Abandon was called.
func (w *Watch) Abandoned() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.abandoned
}
