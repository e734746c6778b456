package fsm

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A cancelled move must leave the chain as it was before, and its target must get no copy
// for a while. The test cancels a balance move, a repair, a move whose target is ready, and
// one that is only queued. A complete move cannot be cancelled.
func TestCancelMove(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d")
	r.chain("x", spec(2), "a", "b")
	r.refuses(placement.NoMove, &CancelMove{"x"})

	r.do(r.move(placement.CauseBalance, "x", "a", "c"))
	r.do(&CancelMove{"x"})
	r.wants("x", "a:ready b:ready")
	if d := r.m.View().Decision(r.is("x").LastDecision).Decision; d.Kind != placement.KindCallOff || d.Reason.String() != "cancelled: test" {
		t.Errorf("recorded as %s, %s", d.Kind, d.Reason)
	}
	v := r.m.View()
	if v.TargetCode(r.is("x"), "c") != placement.Cooling || r.is("x").Failures != 0 {
		t.Errorf("node c is %q as a target, %d failures", v.TargetCode(r.is("x"), "c"), r.is("x").Failures)
	}

	r.do(&Force{Chain: "x", From: "a", To: "d"})
	r.do(&CancelMove{"x"})
	if n := len(r.m.View().Forced); n != 0 {
		t.Errorf("%d moves are still queued", n)
	}

	r.do(NewPutChain("x", spec(3)))
	r.do(r.assign("x", "d"))
	r.do(&CancelMove{"x"})
	r.wants("x", "a:ready b:ready")

	r.do(NewPutChain("y", spec(1)))
	r.do(r.assign("y", "a"))
	r.ready("y", "a")
	r.do(r.move(placement.CauseBalance, "y", "a", "b"))
	r.ready("y", "b")
	r.wants("y", "a:dropping b:ready balance(a→b dropping)")
	r.refuses(placement.NoMove, &CancelMove{"y"})
}

// After a retry, a chain that was quarantined after failures must be placed at once.
func TestRetryChain(t *testing.T) {
	r := newRig(t, "a", "b")
	r.configure(func(c *placement.Config) { c.QuarantineAfter = 1 })
	r.chain("x", spec(2), "a")
	r.do(r.assign("x", "b"))
	r.report("b", false, placement.ReportItem{Chain: "x", Epoch: r.holder("x", "b").Epoch, Phase: placement.ReportFailed, Error: "no route"})
	r.refuses(placement.Cooling, r.assign("x", "b"))
	r.do(&RetryChain{"x"})
	r.do(r.assign("x", "b"))
	at := r.m.View().Revision
	r.do(&RetryChain{"x"})
	if now := r.m.View().Revision; now != at {
		t.Errorf("a retry without failures changed the state: revision %d, then %d", at, now)
	}
}

// A pin must keep balance from moving a chain until its time is over or it is ended, also
// after a snapshot, and must not affect other moves.
func TestPinForATime(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.configure(func(c *placement.Config) { c.Cooldown = 0 })
	r.chain("x", spec(1), "a")
	r.do(&PinChain{"x", time.Hour})
	r.refuses(placement.PinnedChain, r.move(placement.CauseBalance, "x", "a", "b"))
	if got := restored(t, r.bytes()).Chain("x").PinnedUntil; got != r.now.Add(time.Hour) {
		t.Errorf("restored: pinned until %v", got)
	}
	r.do(&PinChain{"x", 0})
	r.do(r.move(placement.CauseBalance, "x", "a", "b"))
	r.do(&CancelMove{"x"})

	r.do(&PinChain{"x", time.Hour})
	r.pass(time.Hour - 1)
	r.refuses(placement.PinnedChain, r.move(placement.CauseBalance, "x", "a", "b"))
	r.pass(1)
	r.do(r.move(placement.CauseBalance, "x", "a", "b"))
	r.do(&CancelMove{"x"})

	r.do(&PinChain{"x", time.Hour})
	r.do(&SetEligibility{Node: "a", Eligibility: placement.Draining})
	r.do(r.move(placement.CauseDrain, "x", "a", "c"))
	r.refuses(placement.Invalid, &PinChain{"x", -1})
	r.refuses(placement.Invalid, &PinChain{"x", placement.DurationMax + 1})
}
