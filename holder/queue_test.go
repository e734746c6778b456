package holder

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

func pullFor(cause placement.Cause, id placement.ChainID, epoch placement.Epoch) placement.Task {
	t := task(id, placement.Pulling, epoch, "v1")
	t.Cause = cause
	return t
}

// takeAMinute is a pull that can be interrupted.
func takeAMinute(ctx context.Context, _ Assignment) error { return sleep.For(ctx, time.Minute) }

// S35: the rebalancer leaves a slot free, so a repair starts at once. Of the waiting pulls, younger but more
// urgent ones go first.
func TestLoopRepairsGoFirst(t *testing.T) {
	inBubble(t, Config{}, nil, func(h *harness) {
		h.runner.pull = takeAMinute
		tasks := []placement.Task{pullFor(placement.CauseBalance, "a", 1), pullFor(placement.CauseBalance, "b", 2)}
		h.state.only(tasks...)
		h.advance(10 * time.Second)
		h.wantCalls("pull a 1")
		h.state.only(append(tasks, pullFor(placement.CauseDrain, "c", 3),
			pullFor(placement.CauseRepair, "d", 4), pullFor(placement.CauseRepair, "e", 5))...)
		h.advance(115 * time.Second)
		h.wantCalls("pull a 1, pull d 4, pulled a 1, pull e 5, pulled d 4, pull c 3, pulled e 5, pull b 2")
	})
}

// S35: with a single slot, the rebalancer's pull gives way to a repair, and goes on afterwards without a failure.
func TestLoopInterruptsBalance(t *testing.T) {
	inBubble(t, Config{MaxPulls: 1}, nil, func(h *harness) {
		h.runner.pull = takeAMinute
		h.state.only(pullFor(placement.CauseBalance, "a", 1))
		h.advance(10 * time.Second)
		h.state.only(pullFor(placement.CauseBalance, "a", 1), pullFor(placement.CauseRepair, "b", 2))
		h.advance(3 * time.Minute)
		h.wantCalls("pull a 1, pull a 1: context canceled, pull b 2, pulled b 2, pull a 1, pulled a 1")
		if reports := h.reports.take(); strings.Contains(reports, "failed") {
			t.Errorf("reports:\n%s", reports)
		}
	})
}

// uploadBesideKept returns the copies of a chain b that has a commit to record, and a function that gives it its task.
func uploadBesideKept() ([]Copy, func(*placement.Tasks)) {
	copies := []Copy{{Chain: "b", Epoch: 4, SHA256: "v1"}, {Chain: "b", Epoch: 4, SHA256: "v2", Staged: true, Base: 3}}
	return copies, func(d *placement.Tasks) {
		d.EmptyReady = true
		d.List = append(d.List, task("b", placement.Ready, 4, "v2"))
		d.Keep = []placement.Kept{{Chain: "b", Epoch: 4, SHA256: "v1"}}
	}
}

func TestRecordingCommitInterruptsNothing(t *testing.T) {
	copies, commit := uploadBesideKept()
	inBubble(t, Config{MaxPulls: 1}, copies, func(h *harness) {
		h.runner.pull = takeAMinute
		h.state.only(pullFor(placement.CauseBalance, "a", 1))
		h.advance(10 * time.Second)
		h.state.set(commit)
		h.advance(time.Minute)
		h.wantCalls("pull a 1, pulled a 1, pull b 4")
	})
}

// On a full disk, the commit cannot be recorded before the drop has made room.
func TestDropsGoBeforeRecordingCommit(t *testing.T) {
	copies, commit := uploadBesideKept()
	inBubble(t, Config{}, append(copies, Copy{Chain: "b", Epoch: 2, SHA256: "v0"}), func(h *harness) {
		h.runner.pull = takeAMinute
		h.state.set(commit)
		h.advance(10 * time.Second)
		h.wantCalls("drop b 2, dropped b 2, pull b 4")
	})
}

func TestFailedRecordingDelaysNoPurge(t *testing.T) {
	copies, commit := uploadBesideKept()
	inBubble(t, Config{}, copies, func(h *harness) {
		h.runner.pull = func(context.Context, Assignment) error { return ErrNoSpace }
		h.state.set(commit)
		h.advance(time.Second)
		h.state.set(func(d *placement.Tasks) { d.Keep = nil })
		h.advance(time.Second)
		h.wantCalls("pull b 4, pull b 4: " + ErrNoSpace.Error() + ", drop b 4, dropped b 4")
	})
}

// A custom runner cannot record a commit, so it would be asked again and again.
func TestCustomRunnerRecordsNoCommit(t *testing.T) {
	copies, commit := uploadBesideKept()
	inBubble(t, Config{}, copies, func(h *harness) {
		h.state.set(func(d *placement.Tasks) {
			commit(d)
			d.EmptyReady = false
		})
		h.advance(time.Minute)
		h.wantCalls("")
	})
}

// If the file has just vanished, the recording becomes a real pull. It must end with its task.
func TestRecordingCommitEndsWithItsTask(t *testing.T) {
	copies, commit := uploadBesideKept()
	inBubble(t, Config{}, copies, func(h *harness) {
		h.runner.pull = takeAMinute
		h.state.set(commit)
		h.advance(time.Second)
		h.state.set(func(d *placement.Tasks) { d.List = nil })
		h.advance(time.Second)
		h.wantCalls("pull b 4, pull b 4: context canceled")
	})
}
