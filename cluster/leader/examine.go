package leader

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/internal/links"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/internal/verdict"
)

// newExaminer returns the rules for slow nodes of a term that begins.
func (t *leadership) newExaminer(guessed *time.Time) *verdict.Examiner {
	return verdict.NewExaminer(verdict.Config{
		Node:        t.Node,
		Instance:    t.Consensus.Instance(),
		Elected:     t.term.Elected,
		Now:         time.Now,
		Servers:     t.servers,
		Probes:      t.leader.Probes,
		Lag:         t.Lag,
		ReportEvery: links.Every,
		Guessed:     guessed,
	})
}

// ReportLinks records which channels of an instance fail. It does nothing unless this node leads.
func (l *Loop) ReportLinks(instance string, faults rpc.LinkFaults) {
	if t := l.current.Load(); t != nil {
		t.examiner.Report(instance, faults)
	}
}

// examine makes the calls of the examiner, and acts on its verdicts, until ctx ends.
func (t *leadership) examine(ctx context.Context) {
	var calls sync.WaitGroup
	outcomes := make(chan func()) // only this goroutine may tell the examiner
	deliver := func(record func()) {
		select {
		case outcomes <- record:
		case <-ctx.Done():
		}
	}
	tick := time.NewTimer(time.Until(beat.Next(ctx, verdict.ExamineEvery)))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			calls.Wait()
			return
		case record := <-outcomes:
			record()
		case <-tick.C:
			tick.Reset(time.Until(beat.Next(ctx, verdict.ExamineEvery)))
			view := t.Consensus.View()
			echoes, pings := t.examiner.Due(view)
			for _, e := range echoes {
				calls.Go(func() {
					outcome := t.echo(ctx, e)
					deliver(func() { e.Done(outcome) })
				})
			}
			for _, p := range pings {
				calls.Go(func() {
					answered := t.Ping != nil && t.Ping(ctx, string(p.Node.ID), p.Node.Addresses.Node)
					deliver(func() { p.Done(answered) })
				})
			}
			t.carryOut(ctx, view, t.examiner.Judge(view), &calls)
		}
	}
}

// echo makes one echo. If this process was paused meanwhile, the outcome says nothing.
func (t *leadership) echo(ctx context.Context, e verdict.Echo) verdict.Echoed {
	ctx, cancel := context.WithTimeout(ctx, verdict.EchoTimeout)
	defer cancel()
	_, steady := t.clock.readSteady()
	began := time.Now()
	answer, err := t.Echo(ctx, e.Instance, e.Request)
	took := time.Since(began)
	if _, after := t.clock.readSteady(); after != steady {
		return verdict.Echoed{}
	}
	if err != nil {
		return verdict.Echoed{TimedOut: timedOut(err)}
	}
	return verdict.Echoed{Answer: &answer, Took: took}
}

// carryOut commits the conditions of a verdict, and hands over if that is due. The next round repeats what fails.
func (t *leadership) carryOut(ctx context.Context, view *fsm.View, v verdict.Verdict, calls *sync.WaitGroup) {
	t.reportConditions(v.Ops)
	if v.OwnDisk != "" && t.yield(ctx, view, v.OwnDisk, calls) {
		return
	}
	if len(v.Ops) > 0 {
		_, _ = t.propose(ctx, "conditions of nodes", consensus.Fence{}, v.Ops...)
	}
	t.yield(ctx, view, v.OwnLink, calls) // the commit may have taken long, so the probes are read only now
}

// yield tries to hand leadership over if that is due, and reports whether this node no longer leads.
func (t *leadership) yield(ctx context.Context, view *fsm.View, slow string, calls *sync.WaitGroup) bool {
	h := t.examiner.HandOver(view, t.watchdog.whyStalled(), slow)
	if h == nil {
		return false
	}
	// A log that nobody reads may be what has stalled the pass, so the hand-over does not wait for it.
	calls.Go(func() { t.Logger.Warn("this node should not lead: handing over", "why", h.Why) })
	transferring, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	unfit := func(s raft.Server) bool { return !slices.Contains(h.To, string(s.ID)) }
	err := t.raft.TransferAmong(transferring, slices.DeleteFunc(t.voters(), unfit))
	t.examiner.Yielded()
	if err != nil && ctx.Err() == nil {
		t.Logger.Warn("cannot hand leadership over; will retry", "error", err)
	}
	return err == nil || ctx.Err() != nil
}
