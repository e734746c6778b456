package supervise

import (
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
)

// watch knows which process of a program may ask, and when the program must be killed
// (docs/internals/rules.md#r8). It is a part of a [Desk] or an [Adapter], whose fields mu guards too.
type watch struct {
	cfg DeskConfig

	mu       sync.Mutex
	asking   *process    // the process that may ask; nil = no program runs
	replaced []uuid.UUID // processes that must not ask again, oldest first
	changed  wait.Notifier
	claims   claims
}

// process is a process of the program that asks. id is zero until it has asked.
type process struct {
	id    uuid.UUID
	until time.Duration // when all promises to it are over
}

func newWatch(cfg DeskConfig) watch {
	return watch{cfg: cfg, claims: claims{open: map[api.OwnedChain]*claim{}}}
}

func parseProcess(text string) (uuid.UUID, error) {
	id, err := uuid.Parse(text)
	if err != nil || id == uuid.Nil {
		return id, api.InvalidField("process", "process: %.80q is not a random UUID", text)
	}
	return id, nil
}

// recognize reports whether a process asks for the first time, or returns why it may not ask.
func (w *watch) recognize(id uuid.UUID) (isNew bool, err error) {
	switch p := w.asking; {
	case p == nil:
		return false, api.NewProblem(api.NotReady, "the agent is not running its program at the moment: retry soon")
	case p.id == id:
		return false, nil
	case slices.Contains(w.replaced, id):
		return false, api.NewProblem(api.StaleProcess, "process %s was replaced by %s and owns nothing: end it", id, p.id)
	}
	return true, nil
}

// setAsking lets another process ask, or none. The present one can never ask again.
func (w *watch) setAsking(p *process) {
	if w.hasAsked() {
		if w.replaced = append(w.replaced, w.asking.id); len(w.replaced) > replacedMax {
			w.replaced = w.replaced[1:]
		}
	}
	w.asking = p
}

// hasAsked reports whether the program runs, and has made its first request.
func (w *watch) hasAsked() bool { return w.asking != nil && w.asking.id != uuid.Nil }

// down reports whether no process asks. It locks w.
func (w *watch) down() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.hasAsked() || w.cfg.Awake() >= w.asking.until
}

// margin returns the last part of a promise, in which a program may no longer begin to act.
func (w *watch) margin() time.Duration {
	if w.cfg.Lease == nil {
		return 0
	}
	return min(w.cfg.Lease()/marginParts, marginMax)
}

// arm tells the supervisor when to kill the program.
func (w *watch) arm() {
	switch first := w.claims.first(); {
	case w.claims.alarm == nil:
	case first == nil:
		w.claims.alarm(0)
	default:
		w.claims.alarm(first.until - w.margin()/killParts)
	}
}

// setAlarm sets the function that tells the supervisor when to kill the program. It locks w.
func (w *watch) setAlarm(alarm func(at time.Duration)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.claims.alarm = alarm
}

// blame returns why the program was killed at its deadline, and the number of claims. It calls fault if the
// process that asks is the cause. It locks w.
func (w *watch) blame(fault func(first *claim) string) (why string, chains int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.claims.ticked != 0 {
		w.claims.tick(w.cfg.Awake())
	}
	switch first := w.claims.first(); {
	case first == nil:
		why = "it confirmed too late that it had stopped"
	case w.claims.resumed > first.until-w.margin():
		why = "the agent was paused, so the program could not ask what it owns"
	case first.by != w.asking:
		why = "a process that owned chains was replaced by another one, and has not released them"
	default:
		why = fault(first)
	}
	return why, len(w.claims.open)
}
