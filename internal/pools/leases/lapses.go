package leases

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When a worker keeps losing its lease (docs/internals/rules.md#w22).
const (
	lapsesMin   = 2
	lapseMemory = 5 * time.Minute // after so long without a loss, its count begins anew
	// reportWithin is how long a worker may take to stop a chain and say so, after the servers are back.
	reportWithin = time.Minute
)

// lapses counts how often the workers of a pool have lost their leases although they ran. Silence alone does not
// show that. A worker shows it when it gives back what it had to stop, or asks with a session that has expired.
type lapses struct {
	all map[placement.Incarnation]*lapse
	// rejoining has, by name, the expired sessions of workers that run. The next session with that name inherits
	// the count.
	rejoining map[string][]*lapse
	changed   bool // the state may differ
}

type lapse struct {
	placement.Lapse
	expired placement.Time // when its session did; Never = it has not

	// These are known from the expiry until the worker has asked again.
	process placement.ProcessHash
	excused bool // the servers may have been the cause
}

// of returns the record of a session, which it adds if necessary.
func (l *lapses) of(w *placement.Worker) *lapse {
	if l.all[w.ID] == nil {
		l.all[w.ID] = &lapse{Lapse: placement.Lapse{Session: w.ID, Name: w.Name}}
	}
	return l.all[w.ID]
}

func (l *lapses) count(x *lapse, now placement.Time) {
	if now.Sub(x.Last) >= lapseMemory {
		x.Count = 0
	}
	x.Count++
	x.Last = now
	l.changed = l.changed || x.Count >= lapsesMin
}

// inherit continues the counts of an earlier leader.
func (l *lapses) inherit(v *fsm.View, earlier []placement.Lapse) {
	l.all = map[placement.Incarnation]*lapse{}
	l.rejoining = map[string][]*lapse{}
	for _, known := range earlier {
		x := &lapse{Lapse: known}
		l.all[x.Session] = x
		if v.Worker(x.Session) == nil {
			l.rejoining[x.Name] = append(l.rejoining[x.Name], x)
		}
	}
}

// join gives a new session the count of one that its worker has lost.
func (l *lapses) join(w *placement.Worker) {
	waiting := l.rejoining[w.Name]
	if len(waiting) == 0 {
		return
	}
	x := waiting[0]
	l.rejoining[w.Name] = waiting[1:]
	delete(l.all, x.Session)
	x.Session = w.ID
	x.expired = placement.Never
	l.all[w.ID] = x
	l.changed = l.changed || x.Count >= lapsesMin
}

// stop forgets a worker that has stopped.
func (l *lapses) stop(id placement.Incarnation) {
	if x := l.all[id]; x != nil {
		l.changed = l.changed || x.Count >= lapsesMin
		delete(l.all, id)
	}
}

// expire remembers a session that expires, in case its worker asks again.
func (l *lapses) expire(w *placement.Worker, excused bool, now placement.Time) {
	x := l.of(w)
	x.expired = now
	x.process = w.Process
	x.excused = excused
}

// askAgain notes a request whose session has expired, or is unknown.
func (l *lapses) askAgain(asked *sessions.Sync, now placement.Time) {
	x := l.all[asked.Session]
	if x == nil || x.expired == placement.Never || x.process != asked.Process {
		return
	}
	x.process = placement.ProcessHash{} // a repetition does not count
	if asked.Stopping {
		l.stop(x.Session)
		return
	}
	if !x.excused {
		l.count(x, now)
	}
	l.rejoining[x.Name] = append(l.rejoining[x.Name], x)
}

// forget drops what is too old to count.
func (l *lapses) forget(now placement.Time) {
	old := func(x *lapse) bool { return now.Sub(max(x.Last, x.expired)) >= lapseMemory }
	maps.DeleteFunc(l.all, func(_ placement.Incarnation, x *lapse) bool { return old(x) })
	for _, name := range slices.Sorted(maps.Keys(l.rejoining)) {
		l.rejoining[name] = slices.DeleteFunc(l.rejoining[name], old)
		if len(l.rejoining[name]) == 0 {
			delete(l.rejoining, name)
		}
	}
}

// repeated returns the workers that keep losing their leases, the most recent first.
func (l *lapses) repeated(now placement.Time) (list []placement.Lapse) {
	for _, id := range slices.Sorted(maps.Keys(l.all)) {
		if x := l.all[id]; x.Count >= lapsesMin && now.Sub(x.Last) < lapseMemory {
			list = append(list, x.Lapse)
		}
	}
	slices.SortStableFunc(list, func(a, b placement.Lapse) int { return cmp.Compare(b.Last, a.Last) })
	return list
}

// noteLapse notes that a worker had to stop a chain that it got at that time. One loss stops many chains, and these
// may come back one by one. So a chain counts only if it was granted after the last loss.
func (s *steward) noteLapse(x *session, granted placement.Time) {
	trouble := max(s.began, s.steady, s.lateness.behind)
	excused := granted <= trouble && s.now.Sub(trouble) < reportWithin
	if x.lapsed <= granted {
		x.lapsed = s.now
		if l := &x.pool.losses.lapses; !excused {
			l.count(l.of(s.view.Worker(x.id)), s.now)
		}
	}
}
