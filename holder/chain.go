package holder

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/internal/pulls"
	"github.com/holdfast-cluster/holdfast/placement"
)

// chain is the loop's state of one chain.
type chain struct {
	id       placement.ChainID
	task     *placement.Task // nil = none
	since    uint64          // index of the view in which the task or the copies to keep last changed
	discards []placement.Discard
	keep     []placement.Kept
	copies   []Copy                 // as last listed, sorted
	listed   stamp                  // of the listing that returned copies
	waited   int                    // see reportsLingering
	futile   int                    // jobs that have succeeded since copies last changed
	job      *job                   // at work; nil = none
	retry    *retry                 // nil = the last job did not fail
	plan     Plan                   // from the last comparison
	acked    []placement.ReportItem // reported and acknowledged since the last regular listing
	queued   []position
}

// stamp identifies a listing by when it began: later ones have higher numbers.
type stamp struct {
	number uint64
	view   view // of the state at that time
}

// position is a chain's entry in one queue.
type position struct {
	queue *queue
	entry entry
}

type entry struct {
	rank int64
	id   placement.ChainID
}

// queue holds chains ordered by rank, then by id.
type queue struct {
	entries
	began time.Time // a rank that is a time counts from here, on the monotonic clock
}

// entries hides a B-tree from the packages that import this one (docs/internals/architecture.md#build-time).
type entries interface {
	Set(entry) (entry, bool)
	Delete(entry) (entry, bool)
	Min() (entry, bool)
	Len() int
	Scan(visit func(entry) bool)
}

func newQueue() *queue {
	return &queue{btree.NewBTreeGOptions(func(a, b entry) bool {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.id, b.id)) < 0
	}, btree.Options{NoLocks: true}), time.Now()}
}

// due removes and yields the chains whose time has come, from a queue ranked by time.
func (q *queue) due(now time.Time) iter.Seq[placement.ChainID] {
	return func(yield func(placement.ChainID) bool) {
		for first, ok := q.Min(); ok && first.rank <= int64(now.Sub(q.began)); first, ok = q.Min() {
			q.Delete(first)
			if !yield(first.id) {
				return
			}
		}
	}
}

// next returns the earliest time in a queue ranked by time, or zero if it is empty.
func (q *queue) next() time.Time {
	first, ok := q.Min()
	if !ok {
		return time.Time{}
	}
	return q.began.Add(time.Duration(first.rank))
}

// enqueue adds c to a queue. Examining c or starting a job on it removes it.
func (c *chain) enqueue(q *queue, rank int64) {
	p := position{q, entry{rank, c.id}}
	q.Set(p.entry)
	c.queued = append(c.queued, p)
}

// dequeue removes c from all queues.
func (c *chain) dequeue() {
	for _, p := range c.queued {
		p.queue.Delete(p.entry)
	}
	c.queued = c.queued[:0]
}

// chain returns the state of a chain, and creates it if needed.
func (r *run) chain(id placement.ChainID) *chain {
	c := r.chains[id]
	if c == nil {
		c = &chain{id: id, listed: r.listing.last}
		r.chains[id] = c
	}
	return c
}

// markChanged makes the next step examine c.
func (r *run) markChanged(c *chain) { r.changed[c.id] = c }

// updateTask stores a new or changed task.
func (r *run) updateTask(c *chain, task placement.Task, d *placement.Tasks, now time.Time) {
	old := c.task
	same := old != nil && old.Epoch == task.Epoch && old.Phase == task.Phase && old.SHA256() == task.SHA256()
	if !same {
		c.since = d.Index
	}
	if task.Phase == placement.Dropping {
		task.DropAfter = now.Add(d.DropGrace)
		if old != nil && old.Epoch == task.Epoch && old.Phase == task.Phase {
			task.DropAfter = old.DropAfter // new content of the chain does not prolong it
		}
	}
	if !same || !slices.Equal(old.Sources, task.Sources) || !slices.Equal(old.Successors, task.Successors) {
		c.retry = nil
	}
	c.task = &task
	r.markChanged(c)
}

// removeTask forgets a task that the state no longer has.
func (r *run) removeTask(c *chain, now time.Time) {
	c.task = nil
	if slices.ContainsFunc(c.copies, func(x Copy) bool { return !x.named(c.keep) }) {
		// The chain was deleted. Report its copy soon, in one inventory with those of
		// other chains deleted at the same time.
		r.listing.left = true
		r.listing.regular = earlier(r.listing.regular, now.Add(r.cfg.InventoryEvery/12))
	}
	if len(c.discards) == 0 {
		c.retry = nil
	}
	r.markChanged(c)
}

// updateKept stores the copies to keep, for all chains that d is about.
func (r *run) updateKept(d *placement.Tasks) {
	keep := keptByChain(d.Keep)
	set := func(c *chain) {
		if c != nil && !slices.Equal(c.keep, keep[c.id]) {
			c.keep, c.since = keep[c.id], d.Index
			r.markChanged(c)
		}
	}
	for id := range keep {
		set(r.chain(id))
	}
	if !d.Partial {
		for _, c := range r.chains {
			set(c)
		}
	}
	for _, id := range d.Gone {
		set(r.chains[id])
	}
	for i := range d.List {
		set(r.chains[d.List[i].Chain])
	}
}

// updateDiscards stores the current discards, which are sorted by chain.
func (r *run) updateDiscards(list []placement.Discard) {
	old := r.discarded
	r.discarded = make(map[placement.ChainID]*chain, len(old))
	for len(list) > 0 {
		id, n := list[0].Chain, 1
		for n < len(list) && list[n].Chain == id {
			n++
		}
		c := r.chain(id)
		r.discarded[id] = c
		r.setDiscards(c, list[:n])
		list = list[n:]
	}
	for id, c := range old {
		if r.discarded[id] == nil {
			r.setDiscards(c, nil)
		}
	}
}

func (r *run) setDiscards(c *chain, now []placement.Discard) {
	if slices.Equal(c.discards, now) {
		return
	}
	repeated := func(x placement.Discard) bool { return slices.Contains(c.discards, x) }
	if c.task == nil && !slices.ContainsFunc(now, repeated) {
		c.retry = nil
	}
	c.discards = slices.Clone(now)
	r.markChanged(c)
}

func earlier(t, u time.Time) time.Time {
	if t.Before(u) {
		return t
	}
	return u
}

// examine compares the wanted state of a chain with its copies, and queues the work and the
// reports that follow.
func (r *run) examine(c *chain, now time.Time) {
	c.dequeue()
	c.plan = Plan{}
	c.plan.compare(c.task, c.discards, c.keep, c.copies, now)
	c.plan.sort()
	r.planCommitRecord(c)
	r.stopObsolete(c)
	lacks := c.task != nil && c.task.Adopt && len(c.plan.Pulls)+len(c.plan.Reports) == 0
	if lacks && c.since > c.listed.view.index {
		r.relist(c) // an upload may have stored the copy since the last listing
	}
	older := r.listing.running && r.listing.started.number < c.listed.number // it may still list a copy that is gone
	if c.task == nil && len(c.discards)+len(c.keep)+len(c.copies) == 0 && c.job == nil && !older {
		delete(r.chains, c.id)
		delete(r.toList, c.id)
		return
	}
	switch {
	case c.job != nil: // examined again when it ends
	case c.retry != nil && now.Before(c.retry.next):
		c.enqueue(r.timers, int64(c.retry.next.Sub(r.timers.began)))
	default:
		r.enqueueWork(c)
	}
	if !c.plan.Next.IsZero() {
		c.enqueue(r.timers, int64(c.plan.Next.Sub(r.timers.began)))
	}
	if len(r.unacknowledged(c)) > 0 {
		c.enqueue(r.toReport, 0)
	}
}

// planCommitRecord adds the pull that records a commit. That must delay no drop, because on a full disk it fails
// until there is room.
func (r *run) planCommitRecord(c *chain) {
	switch {
	case len(c.plan.Drops)+len(c.plan.Proofs) > 0:
		if c.retry != nil && c.retry.recordsCommit {
			c.retry = nil
		}
	case r.tasks.EmptyReady && c.mustRecordCommit():
		c.plan.pullLocal(*c.task)
	}
}

// enqueueWork queues what may be started on a chain without a job.
func (r *run) enqueueWork(c *chain) {
	if len(c.plan.Pulls) > 0 {
		c.enqueue(r.pulls, pulls.Rank(c.cause(), c.plan.Pulls[0].Epoch))
	}
	if len(c.plan.Drops) > 0 {
		c.enqueue(r.drops, 0)
	}
	if len(c.plan.Proofs) > 0 {
		c.enqueue(r.proofs, 0)
	}
}
