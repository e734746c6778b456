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
