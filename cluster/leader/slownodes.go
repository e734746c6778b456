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

// newSlowDetector returns the slow-node detector for a new term.
func (t *leadership) newSlowDetector(blindHandOverAt *time.Time) *verdict.Examiner {
	return verdict.NewExaminer(verdict.Config{
		Node:        t.Node,
		Instance:    t.Consensus.Instance(),
		Elected:     t.term.Elected,
		Now:         time.Now,
		Servers:     t.servers,
		Probes:      t.reconciler.Probes,
		Lag:         t.Lag,
		ReportEvery: links.Every,
		Guessed:     blindHandOverAt,
	})
}

// ReportLinks records a node's report of its failing network links. It does nothing unless this node leads.
func (l *Loop) ReportLinks(instance string, faults rpc.LinkFaults) {
	if t := l.currentTerm.Load(); t != nil {
		t.slowDetector.Report(instance, faults)
	}
}

// detectSlowNodes sends the link probes and gossip pings that the slow-node detector asks for, and acts on the
// detector's conclusions, until ctx ends.
func (t *leadership) detectSlowNodes(ctx context.Context) {
	var calls sync.WaitGroup
	outcomes := make(chan func()) // results come back here, because only this goroutine may record them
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
			linkProbes, pings := t.slowDetector.Due(view)
			for _, e := range linkProbes {
				calls.Go(func() {
					outcome := t.probeLink(ctx, e)
					deliver(func() { e.Done(outcome) })
				})
			}
			for _, p := range pings {
				calls.Go(func() {
					answered := t.Ping != nil && t.Ping(ctx, string(p.Node.ID), p.Node.Addresses.Node)
					deliver(func() { p.Done(answered) })
				})
			}
			t.actOnSlowNodes(ctx, view, t.slowDetector.Judge(view), &calls)
		}
	}
}

// probeLink sends one link probe and times it. If this process was paused meanwhile, the time is meaningless, and
// probeLink returns the zero value.
func (t *leadership) probeLink(ctx context.Context, e verdict.Echo) verdict.Echoed {
	ctx, cancel := context.WithTimeout(ctx, verdict.EchoTimeout)
	defer cancel()
	_, steady := t.clock.readWithLastPause()
	began := time.Now()
	answer, err := t.Echo(ctx, e.Instance, e.Request)
	took := time.Since(began)
	if _, after := t.clock.readWithLastPause(); after != steady {
		return verdict.Echoed{}
	}
	if err != nil {
		return verdict.Echoed{TimedOut: timedOut(err)}
	}
	return verdict.Echoed{Answer: &answer, Took: took}
}

// actOnSlowNodes commits the node conditions that the detector has found, and hands leadership over if this
// node should not lead. Failures are retried after the detector's next check.
func (t *leadership) actOnSlowNodes(ctx context.Context, view *fsm.View, v verdict.Verdict, calls *sync.WaitGroup) {
	t.logConditions(v.Ops)
	if v.OwnDisk != "" && t.handOverIfUnfit(ctx, view, v.OwnDisk, calls) {
		return
	}
	if len(v.Ops) > 0 {
		_, _ = t.propose(ctx, "conditions of nodes", consensus.Fence{}, v.Ops...)
	}
	t.handOverIfUnfit(ctx, view, v.OwnLink, calls) // last, so that it sees the probes answered during the commit
}

// handOverIfUnfit hands leadership over if the slow-node detector finds that this node should not lead, and
// reports whether the node no longer leads. The string argument says why this node is slow, or is empty.
func (t *leadership) handOverIfUnfit(ctx context.Context, view *fsm.View, slow string, calls *sync.WaitGroup) bool {
	h := t.slowDetector.HandOver(view, t.watchdog.whyStalled(), slow)
	if h == nil {
		return false
	}
	// Log on another goroutine: a blocked logger may be what has stalled the round, and must not block the hand-over.
	calls.Go(func() { t.Logger.Warn("this node should not lead: handing over", "why", h.Why) })
	transferring, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	unfit := func(s raft.Server) bool { return !slices.Contains(h.To, string(s.ID)) }
	err := t.raft.TransferAmong(transferring, slices.DeleteFunc(t.voters(), unfit))
	t.slowDetector.Yielded()
	if err != nil && ctx.Err() == nil {
		t.Logger.Warn("cannot hand leadership over; will retry", "error", err)
	}
	return err == nil || ctx.Err() != nil
}
