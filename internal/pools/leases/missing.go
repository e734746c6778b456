package leases

import (
	"slices"
	"sort"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/placement"
)

// missingFor is for how long after an outage workers are expected back (docs/internals/rules.md#w22).
const missingFor = 15 * time.Minute

// absence counts the workers of a pool that have not returned after an outage. A session is one process, so a worker
// that returns is a new session, like one that replaces it. Each new session therefore stands for one that was lost.
//
// A worker that was stopped during the outage counts as missing, because it could not say that it was stopping.
// A restore or "holdfast raft recover" ends all sessions, but makes no worker count as missing.
type absence struct {
	count   int
	names   []string       // that have not returned; at most limits.LostWorkers
	since   placement.Time // the last expiry
	left    int            // other workers that have ended meanwhile, and whose successors have not joined
	spare   []newcomer     // oldest first
	changed bool           // the state may differ
}

// newcomer is a recent session that stands for no other yet. A restarted worker joins before its old session expires.
type newcomer struct {
	id    placement.Incarnation
	name  string
	since placement.Time
	// restart says that an older session had its name when it joined.
	restart bool
}

// join notes a new session. restart says that an older one has its name.
func (a *absence) join(w *placement.Worker, restart bool) {
	named := slices.Index(a.names, w.Name)
	switch {
	case named >= 0:
		a.names = slices.Delete(a.names, named, named+1)
		a.reduce(1)
	case a.left > 0:
		a.left--
	case a.count > 0 && (!restart || a.count > len(a.names)):
		a.reduce(1)
	default:
		a.spare = append(a.spare, newcomer{w.ID, w.Name, w.Since, restart})
	}
}

func (a *absence) reduce(by int) {
	a.count -= by
	if a.count == 0 {
		*a = absence{spare: a.spare}
	}
	a.changed = true
}

// leave notes a session that has ended for another reason than an outage.
func (a *absence) leave(id placement.Incarnation, name string) {
	if a.count == 0 {
		return
	}
	i := slices.IndexFunc(a.spare, func(n newcomer) bool { return n.id > id && n.name == name })
	if i < 0 {
		a.left++
		return
	}
	a.spare = slices.Delete(a.spare, i, i+1) // its successor has joined already
}

// lose notes a session that an outage has ended.
func (a *absence) lose(x *session, name string, now placement.Time) {
	if i := a.successor(x, name); i >= 0 {
		a.spare = slices.Delete(a.spare, i, i+1)
		return
	}
	if name != "" && len(a.names) < limits.LostWorkers {
		a.names = append(a.names, name)
	}
	a.count++
	a.since = now
	a.changed = true
}

// successor returns the index of the newcomer that stands for a session, or -1. It has joined after the last renewal.
// If an earlier leader got that renewal, its time is unknown, and the same name is enough. A newcomer does not stand
// for another name if it may be the restart of an older session with its own.
func (a *absence) successor(x *session, name string) int {
	first := 0
	if x.among > 0 {
		first = sort.Search(len(a.spare), func(i int) bool { return a.spare[i].since >= x.renewed })
	}
	other := -1
	for i := first; i < len(a.spare); i++ {
		switch n := a.spare[i]; {
		case n.id <= x.id:
		case n.name == name:
			return i
		case other < 0 && !n.restart:
			other = i
		}
	}
	return other
}

// forget drops the newcomers from before a time, and ends an absence that has lasted long enough.
func (a *absence) forget(before, now placement.Time) {
	a.spare = slices.DeleteFunc(a.spare, func(n newcomer) bool { return n.since < before })
	if a.count > 0 && now.Sub(a.since) >= missingFor {
		a.reduce(a.count)
	}
}
