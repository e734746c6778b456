package holder

import (
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// listing is the state of the calls of Runner.Held and Lister.HeldOf.
type listing struct {
	known    bool      // the last one succeeded
	last     stamp     // of the last one that succeeded
	number   uint64    // of the last one that began, complete or partial
	partial  bool      // one of some chains is running
	running  bool      // a complete one is running
	begun    time.Time // of the running one
	started  stamp     // of the running one
	wanted   bool      // start one as soon as possible
	regular  time.Time // when the next periodic one is due
	next     time.Time // start none before, after failures
	left     bool      // a chain without a task still has a copy: send an inventory
	failures int
	err      error
}

// view identifies the view of the state that the node had at some time.
type view struct {
	index       uint64
	revision    placement.Revision
	lineage     string
	incarnation placement.Incarnation
}

func (r *run) view() view {
	return view{r.tasks.Index, r.tasks.Revision, r.tasks.Lineage, r.tasks.Incarnation}
}

// sameRun reports whether both views have the same lineage and incarnation.
func (v view) sameRun(w view) bool { return v.lineage == w.lineage && v.incarnation == w.incarnation }

func (r *run) list(wake *wakeup) {
	s := &r.listing
	if s.running || !wake.due(s.next) {
		return
	}
	regular := wake.due(s.regular)
	if !regular && !s.wanted && s.known {
		return
	}
	s.number++
	s.running, s.wanted, s.begun, s.started = true, false, wake.now, stamp{s.number, r.view()}
	r.spawn(func() {
		held, err := r.cfg.Runner.Held(r.ctx)
		short, measured := false, false
		if r.cfg.Space != nil {
			free, reserve, spaceErr := r.cfg.Space()
			short, measured = free < reserve, spaceErr == nil
		}
		r.post(func() {
			if measured {
				r.short = short
			}
			r.finishListing(held, err, regular, time.Now())
		})
	})
}

// finishListing handles the result of a listing. A failure does not mean "nothing held":
// until the next success, nothing is started and nothing is reported (docs/internals/rules.md#s1).
func (r *run) finishListing(held []Copy, err error, regular bool, now time.Time) {
	s := &r.listing
	s.running, s.known, s.err = false, err == nil, err
	if err != nil {
		s.failures++
		s.next = now.Add(r.backoff(s.failures))
		r.cfg.Logger.Warn("cannot list the copies held here; nothing is reported until that succeeds", "failures", s.failures, "error", err)
		return
	}
	s.failures, s.next, s.last = 0, time.Time{}, s.started
	held = slices.SortedFunc(slices.Values(held), compareCopies)
	found := map[placement.ChainID]bool{}
	for len(held) > 0 {
		copies := copiesOf(held, held[0].Chain)
		held = held[len(copies):]
		c := r.chain(copies[0].Chain)
		found[c.id] = true
		r.setCopies(c, copies, s.last)
	}
	for id, c := range r.chains {
		if !found[id] {
			r.setCopies(c, nil, s.last)
		}
		if c.task == nil {
			r.markChanged(c) // examine deletes it if nothing is left
		}
	}
	if regular {
		orphans := r.hasOrphan(s.number == 1)
		s.regular = now.Add(r.cfg.InventoryEvery)
		r.forgetAcks()
		r.out.inventoryDue = r.out.inventoryDue || r.tasks.WantInventory || s.left || orphans
		s.left, r.out.sizesDue = false, true
	}
}

// setCopies stores the copies of one chain from a listing, unless a later listing has been
// stored.
func (r *run) setCopies(c *chain, copies []Copy, at stamp) {
	if at.number < c.listed.number {
		return
	}
	c.listed = at
	if !slices.Equal(c.copies, copies) {
		c.waited = 0
		c.futile = 0
	}
	if c.job != nil && c.job.settled != 0 && c.job.settled <= at.number {
		r.paceFutile(c)
		r.clearJob(c)
	}
	if !slices.Equal(c.copies, copies) || len(c.plan.Reports) > 0 {
		c.copies = slices.Clone(copies)
		r.markChanged(c)
	}
}

// hasOrphan reports whether the tasks do not account for some copy. Such copies are reported again at each
// regular listing, until the state adopts, keeps or discards them. first says that this is the first listing.
func (r *run) hasOrphan(first bool) (found bool) {
	for _, c := range r.chains {
		lingers := false
		for _, x := range c.copies {
			switch {
			case x.named(c.keep):
			case x.foreign() || x.kept(c.keep, c.copies):
				found = true
			case c.task != nil:
				lingers = lingers || x.Epoch > c.task.Epoch
				found = found || x.forgottenBy(c.task)
			default:
				lingers = lingers || x.Staged
				found = found || !r.tasks.EmptyReady || (x.SHA256 != "" && !x.Staged)
			}
		}
		found = c.reportsLingering(lingers, first) || found
	}
	return found
}

// reportsLingering is called at each regular listing, and reports whether a lingering copy needs an inventory. One
// kind is an upload without a task. With EmptyReady, the node has no tasks for ready empty copies, so such an upload
// is normal until it is committed. The other kind has a later epoch than its task, as after a restore.
//
// Both may stay for long, so they are reported at ever longer intervals. The first inventory of a process is
// repeated until the state accepts it, so that one is enough.
func (c *chain) reportsLingering(lingers, first bool) bool {
	switch {
	case !lingers:
		c.waited = 0
	case first:
		c.waited = -1
	case c.waited >= 0:
		c.waited++
	}
	return c.waited >= 2 && bits.OnesCount(uint(c.waited)) == 1
}

// held returns all copies, sorted.
func (r *run) held() []Copy {
	var all []Copy
	for _, c := range r.chains {
		all = append(all, c.copies...)
	}
	slices.SortFunc(all, compareCopies)
	return all
}

// relist requests a new listing of a chain's copies.
func (r *run) relist(c *chain) {
	if _, ok := r.cfg.Runner.(Lister); ok {
		r.toList[c.id] = c
	} else {
		r.listing.wanted = true
	}
}

// listChains lists the chains in toList, if the Runner is a Lister. One such listing runs
// at a time.
func (r *run) listChains() {
	s := &r.listing
	lister, ok := r.cfg.Runner.(Lister)
	if !ok || s.partial || len(r.toList) == 0 {
		return
	}
	s.number++
	began := stamp{s.number, r.view()}
	chains := slices.Collect(maps.Keys(r.toList))
	clear(r.toList)
	s.partial = true
	r.spawn(func() {
		found, err := make([][]Copy, len(chains)), error(nil)
		for i := 0; i < len(chains) && err == nil; i++ {
			found[i], err = lister.HeldOf(r.ctx, chains[i])
		}
		r.post(func() {
			s.partial = false
			if err != nil {
				s.wanted = true // a complete listing, which reports the error if it persists
				return
			}
			for i, id := range chains {
				if r.chains[id] != nil || len(found[i]) > 0 {
					r.setCopies(r.chain(id), slices.SortedFunc(slices.Values(found[i]), compareCopies), began)
				}
			}
		})
	})
}

// confirmedAbsent reports whether a copy that was not listed is really gone: the listing
// began after the task last changed, and no job is changing the chain. Otherwise a copy
// that was stored in the meantime would be reported lost (docs/internals/rules.md#s3).
func (r *run) confirmedAbsent(c *chain) bool {
	if c.job != nil {
		return false
	}
	if c.since <= c.listed.view.index {
		return true
	}
	if s := &r.listing; !s.running || c.since > s.started.view.index {
		r.relist(c)
	}
	return false
}

// probesMax bounds the probes that wait for one disk check.
const probesMax = 16

// probe answers at once if the node cannot list its copies, otherwise after a disk check.
func (r *run) probe(answer chan<- error) {
	s := &r.listing
	age := time.Since(s.begun).Round(time.Second)
	switch {
	case s.running && age > r.cfg.InventoryEvery:
		answer <- fmt.Errorf("listing the copies held here has not ended for %v", age)
	case s.failures >= r.cfg.Tries:
		answer <- fmt.Errorf("cannot list the copies held here: %w", s.err)
	case r.cfg.CheckDisk == nil:
		answer <- nil
	case len(r.waiting) >= probesMax:
		answer <- fmt.Errorf("the check of the data directory has not ended; %d probes are waiting for it", len(r.waiting))
	default:
		if r.waiting = append(r.waiting, answer); len(r.waiting) == 1 {
			r.checkDisk()
		}
	}
}

func (r *run) checkDisk() {
	r.spawn(func() {
		err := r.cfg.CheckDisk(r.ctx)
		r.post(func() {
			for _, answer := range r.waiting {
				answer <- err
			}
			r.waiting = nil
		})
	})
}
