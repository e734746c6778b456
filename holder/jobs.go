package holder

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/pulls"
	"github.com/holdfast-cluster/holdfast/placement"
)

// job is the work under way on a chain, at most one at a time. After a success it stays
// until a listing that began later shows its effect.
type job struct {
	pull    *placement.Task // set for a pull
	proof   *Proof          // set for a proof; a job with neither is a drop
	cancel  context.CancelFunc
	size    int64  // in bytes
	stopped bool   // cancelled as no longer needed
	settled uint64 // number of the listing that will show its effect; 0 = still running

	recordsCommit bool // the pull copies nothing; see mustRecordCommit

	doneBytes, totalBytes atomic.Int64
	reportedBytes         int64 // progress last reported
}

func (j *job) pulling() bool { return j.pull != nil && j.settled == 0 }

// retry is the state of a chain whose last job failed.
type retry struct {
	failures int
	next     time.Time
	failed   *placement.ReportItem // to be reported; nil = none

	recordsCommit bool // as in the job that failed
}

// stopObsolete cancels a pull that the task no longer asks for, and a proof that the plan
// no longer asks for.
func (r *run) stopObsolete(c *chain) {
	j := c.job
	switch {
	case j == nil || j.stopped:
	case j.pulling() && !c.wants(j.pull):
		if !j.recordsCommit {
			r.cfg.Logger.Info("pull cancelled: no longer needed", "chain", c.id, "epoch", j.pull.Epoch)
		}
		j.stopped = true
		j.cancel()
	case j.proof != nil && !slices.Contains(c.plan.Proofs, *j.proof):
		r.cfg.Logger.Info("proof cancelled: no longer needed", "chain", c.id, "epoch", j.proof.Epoch, "successor", j.proof.Successor.Node)
		j.stopped = true
		j.cancel()
	}
}

// wants reports whether the task still asks for the copy that a pull makes. When a foreign
// copy is adopted, the state may already count it as ready.
func (c *chain) wants(a *placement.Task) bool {
	task := c.task
	return task != nil && task.Epoch == a.Epoch && task.SHA256() == a.SHA256() &&
		(task.Phase == placement.Pulling || task.Phase == placement.Ready && a.Adopt)
}

// slots returns the MaxPulls slots for one kind of work, with the jobs that use them.
func (r *run) slots(kind func(*job) bool) pulls.Slots {
	slots := pulls.Slots{Max: r.cfg.MaxPulls}
	for _, c := range r.working {
		if kind(c.job) {
			slots.Add(c.cause(), c.job.size)
		}
	}
	return slots
}

// cause returns why the copy of the chain is being made, or "" if it is not.
func (c *chain) cause() placement.Cause {
	if c.mustRecordCommit() {
		return placement.CauseBalance // the least urgent cause, which interrupts nothing
	}
	if c.task == nil || c.task.Phase != placement.Pulling {
		return ""
	}
	return c.task.Cause
}

func (c *chain) mustRecordCommit() bool {
	return c.task != nil && mustRecordCommit(*c.task, c.keep, c.copies)
}

// start takes chains from a queue, in order, while work of that kind may be started. begin
// starts the job of one chain.
func (r *run) start(q *queue, kind func(*job) bool, begin func(*chain) *job) {
	if q.Len() == 0 {
		return
	}
	slots := r.slots(kind)
	for q.Len() > 0 {
		first, _ := q.Min()
		c := r.chains[first.id]
		if !slots.Admit(c.cause()) {
			return
		}
		c.dequeue()
		r.markChanged(c) // it may have something to report as well
		c.job = begin(c)
		r.working[c.id] = c
		slots.Add(c.cause(), c.job.size)
	}
}

func (r *run) startPulls() {
	r.start(r.pulls, (*job).pulling, func(c *chain) *job { return r.startPull(c, c.plan.Pulls[0]) })
	next, waits := r.pulls.Min()
	if !waits {
		return
	}
	if slots := r.slots((*job).pulling); slots.Interrupts(r.chains[next.id].cause()) {
		r.interruptBalance()
	}
}

// interruptBalance stops the rebalancer's pulls. They are queued again when they have returned.
func (r *run) interruptBalance() {
	for _, c := range r.working {
		if j := c.job; j.pulling() && !j.stopped && c.cause() == placement.CauseBalance {
			r.cfg.Logger.Info("pull interrupted: a more urgent one needs its slot", "chain", c.id, "epoch", j.pull.Epoch)
			j.stopped = true
			j.cancel()
		}
	}
}

// startDrops starts one job per chain, for all of its copies that are to be dropped.
func (r *run) startDrops() {
	dropping := func(j *job) bool { return j.pull == nil && j.proof == nil && j.settled == 0 }
	r.start(r.drops, dropping, func(c *chain) *job { return r.startDrop(c, c.plan.Drops) })
}

// startProofs asks successors for proofs. A proof reads a whole copy and may take long, so
// proofs have slots of their own.
func (r *run) startProofs() {
	r.start(r.proofs, func(j *job) bool { return j.proof != nil }, func(c *chain) *job { return r.startProof(c, c.plan.Proofs[0]) })
}

func (r *run) startPull(c *chain, task placement.Task) *job {
	ctx, cancel := context.WithCancel(r.ctx)
	j := &job{pull: &task, cancel: cancel, recordsCommit: c.mustRecordCommit()}
	if task.Content != nil {
		j.size = task.Content.Size
	}
	a := Assignment{Task: task, Progress: func(done, total int64) {
		j.totalBytes.Store(total)
		j.doneBytes.Store(done)
	}}
	if !j.recordsCommit {
		r.cfg.Logger.Info("pulling", "chain", a.Chain, "epoch", a.Epoch, "sha256", a.SHA256(), "sources", len(a.Sources))
	}
	r.spawn(func() {
		defer cancel()
		short, err := r.checkSpace(&task)
		if err == nil {
			err = r.cfg.Runner.Pull(ctx, a)
		}
		r.post(func() {
			r.short = r.short || short
			r.finishJob(c, j, err, time.Now())
		})
	})
	return j
}

// checkSpace returns an error if a pull needs space and the disk reserve is reached. It
// reads the disk, so only workers call it.
func (r *run) checkSpace(a *placement.Task) (short bool, err error) {
	if a.Content == nil || a.Content.Size == 0 || r.cfg.Space == nil || a.Adopt {
		return false, nil
	}
	free, reserve, err := r.cfg.Space()
	if err != nil {
		return false, fmt.Errorf("measure the content volume: %w", err)
	}
	if free < reserve {
		return true, fmt.Errorf("%w: %d bytes are free and %d are reserved; free some or lower --disk-reserve", ErrNoSpace, free, reserve)
	}
	return false, nil
}

func (r *run) startDrop(c *chain, copies []Copy) *job {
	j := &job{}
	for _, x := range copies {
		r.cfg.Logger.Info("dropping", "chain", c.id, "epoch", x.Epoch, "sha256", x.SHA256)
	}
	r.spawn(func() {
		var errs []error
		for _, x := range copies {
			errs = append(errs, r.cfg.Runner.Drop(r.ctx, x))
		}
		err := errors.Join(errs...)
		r.post(func() { r.finishJob(c, j, err, time.Now()) })
	})
	return j
}

func (r *run) startProof(c *chain, p Proof) *job {
	prover, ok := r.cfg.Runner.(Prover)
	if !ok {
		return r.startDrop(c, []Copy{p.Copy})
	}
	ctx, cancel := context.WithCancel(r.ctx)
	j := &job{proof: &p, cancel: cancel, size: p.SizeBytes}
	r.cfg.Logger.Info("asking the successor to prove its bytes", "chain", p.Chain, "epoch", p.Epoch, "sha256", p.SHA256, "successor", p.Successor.Node)
	r.spawn(func() {
		defer cancel()
		err := prover.Prove(ctx, p.Copy, p.Successor)
		r.post(func() { r.finishProof(c, j, err, time.Now()) })
	})
	return j
}

// finishProof handles the result of a proof. A proof may take long, so the copy is dropped
// only if the latest view still asks for exactly that.
func (r *run) finishProof(c *chain, j *job, err error, now time.Time) {
	if err != nil {
		r.finishJob(c, j, err, now)
		return
	}
	r.clearJob(c)
	var plan Plan
	plan.compare(c.task, c.discards, c.keep, c.copies, now)
	if r.listing.known && slices.Contains(plan.Proofs, *j.proof) {
		c.dequeue()
		c.job, r.working[c.id] = r.startDrop(c, []Copy{j.proof.Copy}), c
	}
}

func (r *run) clearJob(c *chain) {
	c.job = nil
	delete(r.working, c.id)
	r.markChanged(c)
}

// futileMax is how many jobs of a chain may succeed without a pause while its copies stay the same.
const futileMax = 3

// paceFutile delays the next job of a chain whose jobs succeed without an effect, or the node would repeat them in
// a busy loop. That counts as no failure, because a runner may list its changes late.
func (r *run) paceFutile(c *chain) {
	c.futile++
	if c.futile < futileMax {
		return
	}
	c.retry = &retry{next: time.Now().Add(min(time.Duration(c.futile)*10*time.Millisecond, time.Second))}
	if c.futile > futileMax {
		return
	}
	if pull := c.job.pull; pull != nil {
		r.cfg.Logger.Warn("the runner's Pull succeeds, but its Held lists no copy with this epoch and hash",
			"chain", c.id, "epoch", pull.Epoch, "sha256", pull.SHA256())
	} else {
		r.cfg.Logger.Warn("the runner's Drop succeeds, but its Held still lists the copy", "chain", c.id)
	}
}

// finishJob handles the result of a job. After a success the job stays until a listing
// confirms it.
func (r *run) finishJob(c *chain, j *job, err error, now time.Time) {
	if err == nil {
		c.retry = nil
		j.settled = r.listing.number + 1
		r.relist(c)
		return
	}
	r.clearJob(c)
	if j.stopped {
		return
	}
	if c.retry == nil {
		c.retry = &retry{}
	}
	id, t := c.id, c.retry
	t.failures++
	t.recordsCommit = j.recordsCommit
	t.next = now.Add(r.backoff(t.failures))
	noSpace := errors.Is(err, ErrNoSpace)
	if noSpace {
		t.next = now.Add(r.cfg.RetryMax)
	}
	if p := j.proof; p != nil {
		r.cfg.Logger.Warn("copy kept: its successor has not proved that it has the same bytes", "chain", id, "epoch", p.Epoch, "successor", p.Successor.Node, "failures", t.failures, "error", err)
		if errors.Is(err, ErrWrongBytes) {
			kept := itemOf(p.Copy, placement.ReportKept)
			kept.Successor = p.Successor.Node
			t.failed = &kept
		}
		return
	}
	if j.pull == nil {
		r.cfg.Logger.Warn("drop failed", "chain", id, "failures", t.failures, "error", err)
		return
	}
	r.cfg.Logger.Warn("pull failed", "chain", id, "epoch", j.pull.Epoch, "failures", t.failures, "error", err)
	if noSpace || t.failures%r.cfg.Tries == 0 {
		t.failed = &placement.ReportItem{
			Chain: id, Epoch: j.pull.Epoch, Phase: placement.ReportFailed, SHA256: j.pull.SHA256(),
			BytesDone: j.doneBytes.Load(), BytesTotal: j.totalBytes.Load(), Error: strings.ReplaceAll(err.Error(), "\n", "; "),
			NoSpace: noSpace,
		}
	}
}
