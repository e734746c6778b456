package scheduler

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The functions of this file say in words what a gate has found. The texts are for the
// person on call: they name the nodes, the numbers and the setting, and may name a command.

// span formats the time until t. It rounds up to a second, because "0s left" explains nothing. From
// an hour on it rounds to the nearest minute, as "holdfast chain show" does with the same cooldown.
func (p *pass) span(t placement.Time) string {
	left := max(t.Sub(p.Now), 0)
	if left >= time.Hour {
		return brief(left.Round(time.Minute))
	}
	return brief((left + time.Second - 1).Truncate(time.Second))
}

// brief formats a duration without trailing zeros: 2h instead of 2h0m0s.
func brief(d time.Duration) string { return units.FormatDurationExact(d) }

// rounded formats a score with at most three decimals.
func rounded(s placement.Score) string {
	return strconv.FormatFloat(math.Round(1000*s.Float())/1000, 'f', -1, 64)
}

// roundedDown is like rounded, but a score that is below the floor stays so.
func roundedDown(s placement.Score) string { return rounded(s - s%1000) }

// copiesAre returns "1 of 3 copies is" or "2 of 3 copies are".
func copiesAre(n, all int) string {
	if n == 1 {
		return fmt.Sprintf("1 of %d copies is", all)
	}
	return fmt.Sprintf("%d of %d copies are", n, all)
}

// names lists the first nodes.
func names(nodes []placement.NodeID) string {
	const most = 3
	var words []string
	for _, id := range nodes[:min(len(nodes), most)] {
		words = append(words, string(id))
	}
	text := strings.Join(words, ", ")
	if more := len(nodes) - most; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// purpose says why c should change at all, to be put before the reason why it does not.
func (p *pass) purpose(c *placement.Chain, cause placement.Cause) string {
	switch cause {
	case placement.CauseRepair:
		if missing := p.view.Missing(c); missing > 0 {
			return fmt.Sprintf("%s missing, but ", copiesAre(missing, c.Spec.Desired))
		}
	case placement.CauseDrain:
		if h := p.worst(c, p.mustDrain); h != nil {
			return fmt.Sprintf("node %s is %s, but ", h.Node, p.view.Node(h.Node).Eligibility)
		}
	case placement.CauseConstraint:
		if h := p.worst(c, func(h *placement.Holder) bool { return p.mustLeave(c, h) }); h != nil {
			why, _ := p.mayHold(c, h.Node)
			return fmt.Sprintf("the copy on node %s should leave (%s), but ", h.Node, why)
		}
	default:
	}
	return ""
}

func (p *pass) guardText() gateText {
	guard := p.view.RestoreGuard
	if guard == nil {
		return gateText{text: "no restore is waiting for nodes", value: "none", limit: "none"}
	}
	return gateText{
		text:  "after a restore, nothing moves until these nodes have reported their copies: " + names(guard),
		value: fmt.Sprintf("%d nodes have not reported their inventory", len(guard)), limit: "none",
		change: "they report their copies, or an operator goes on without them (holdfast snapshot release)",
	}
}

func (p *pass) freezeText() gateText {
	f := p.view.Freeze
	w := gateText{text: "the cluster is frozen", value: "frozen: " + f.Reason, limit: "thawed", change: "an operator ends the freeze (holdfast thaw)"}
	if f.Reason != "" {
		w.text += fmt.Sprintf(" (%q)", f.Reason)
	}
	if f.Actor != "" {
		w.text += " by " + f.Actor
	}
	if f.Until != placement.Never {
		w.text += " for another " + p.span(f.Until)
		w.change = p.span(f.Until) + " have passed, or " + w.change
	}
	return w
}

func (p *pass) pauseText(live int) gateText {
	r := p.view.RepairPause
	if r == nil {
		return gateText{text: "repair is not paused", value: "no pause", limit: "one live copy, or no pause"}
	}
	w := gateText{
		text:  fmt.Sprintf("repair is paused, because many nodes were lost at once (%s)", names(r.Nodes)),
		value: fmt.Sprintf("paused, %d live copies", live), limit: "one live copy, or no pause",
		change: fmt.Sprintf("half of these nodes are back, %s have passed, or an operator resumes repair (holdfast repair resume)", p.span(r.Until)),
	}
	if live == 1 {
		w.text += ", but not for chains with a single live copy"
	}
	return w
}

func (p *pass) quarantineText(c *placement.Chain) gateText {
	q := c.Quarantine
	if !c.Quarantined(p.Now) {
		return gateText{text: "the chain is not in quarantine", value: "no", limit: "no"}
	}
	return gateText{
		text: fmt.Sprintf("the last %d attempts to copy the chain failed (%s); the next one is in %s at the earliest",
			q.Failures, q.Error, p.span(q.Until)),
		value: p.span(q.Until) + " left", limit: "0s",
		change: fmt.Sprintf("%s have passed, or an operator retries at once (holdfast chain retry %s)", p.span(q.Until), c.ID),
	}
}

func sourceText(c *placement.Chain, live int) gateText {
	w := gateText{
		text:  fmt.Sprintf("there are %d live copies to copy from", live),
		value: fmt.Sprintf("%d live copies", live), limit: "1, or a chain that never had one",
	}
	switch {
	case live > 0:
	case !c.EverReady && len(c.Holders) > 0:
		w.text, w.change = "the first copy is being made, and the others are copied from it", "the first copy is ready"
	case !c.EverReady:
		w.text = "the chain is new, and its first copy starts empty"
	case len(c.Holders) == 0:
		w.text, w.change = "all copies of the chain are lost", "its content is uploaded again"
	default:
		var nodes []placement.NodeID
		for i := range c.Holders {
			nodes = append(nodes, c.Holders[i].Node)
		}
		w.text = "no live copy is left to copy from; the nodes with copies: " + names(nodes)
		w.change = "one of these nodes is back, with its copy: " + names(nodes)
	}
	return w
}

func (p *pass) copiesText(c *placement.Chain) gateText {
	pulling, live := p.view.PullingCount(c), p.view.LiveCount(c)
	w := gateText{
		text:  "there is room for one more copy during a move",
		value: fmt.Sprintf("%d pulling, %d live", pulling, live), limit: fmt.Sprintf("at most %d before one more", c.Spec.Desired),
		change: "a copy is finished or deleted",
	}
	if p.crowded(c) {
		w.text = fmt.Sprintf("the chain has too many copies for another one: %d live and %d being made, %d desired", live, pulling, c.Spec.Desired)
	}
	return w
}

func (p *pass) moveText(c *placement.Chain) gateText {
	if len(c.Moves) == 0 {
		return gateText{text: "no move of the chain is open", value: "none", limit: "none"}
	}
	m := &c.Moves[0]
	w := gateText{value: fmt.Sprintf("move %d (%s, %s)", m.ID, m.Cause, m.Phase), limit: "none"}
	w.change = fmt.Sprintf("it is complete, or an operator cancels it (holdfast chain cancel-move %s)", c.ID)
	switch {
	case m.From == "":
		w.text = "a missing copy is being made on node " + string(m.To)
	case m.Phase == placement.MoveDropping && !m.MayCallOff():
		w.text = fmt.Sprintf("a copy has moved from node %s to %s, and the old one is being deleted", m.From, m.To)
		w.change = "the old copy is deleted"
		return w
	case m.Phase == placement.MoveWaiting:
		w.text = fmt.Sprintf("a copy has moved from node %s to %s, but too few copies are live to delete the old one", m.From, m.To)
		return w
	default:
		w.text = fmt.Sprintf("a copy is being moved from node %s to %s", m.From, m.To)
	}
	if m.BytesDone == 0 && m.Marked != placement.Never {
		w.text += ", and waits for its turn there"
	} else if m.BytesTotal > 0 {
		w.text += fmt.Sprintf(", %d%% done", 100*m.BytesDone/m.BytesTotal)
	}
	return w
}

func victimText(from placement.NodeID, ok bool) gateText {
	w := gateText{value: string(from), limit: "a ready holder", change: fmt.Sprintf("node %s has a finished copy", from)}
	if from == "" {
		w.value, w.change = "the worst holder", "a copy is finished"
	}
	switch {
	case ok:
		w.text = "an operator wants a copy moved, and it is finished"
	case from == "":
		w.text = "an operator wants a copy moved, but none is finished"
	default:
		w.text = fmt.Sprintf("an operator wants the copy on node %s moved, but it is not finished", from)
	}
	return w
}

func minReadyText(v placement.Verdict) gateText {
	w := gateText{text: "enough live copies stay", value: "kept", limit: "min_ready kept", change: "another copy is live"}
	if !v.OK() {
		w.text, w.value = "a surplus copy cannot be deleted yet: "+v.Detail, v.Detail
	}
	return w
}

func (p *pass) pinnedText(c *placement.Chain) gateText {
	w := gateText{text: "the chain is not pinned", value: string(c.Spec.Policy), limit: "not pinned"}
	unpin := fmt.Sprintf("an operator unpins it (holdfast chain unpin %s)", c.ID)
	switch {
	case c.Spec.Policy == placement.PolicyPinned:
		w.text, w.change = "the chain is pinned, so balance does not move it", unpin
	case p.Now < c.PinnedUntil:
		left := p.span(c.PinnedUntil)
		w.text, w.value = fmt.Sprintf("the chain is pinned for another %s, so balance does not move it", left), "pinned for another "+left
		w.change = "the pin ends, or " + unpin
	default:
		return w
	}
	if node, due := p.nextLoss(c); node != "" { // a pin does not stop a repair
		loss := p.lossText(c, node, due)
		w.text += "; " + loss.text + p.ownerAwayText(c)
		w.change = loss.change
	}
	return w
}

func (p *pass) desiredText(c *placement.Chain, live int) gateText {
	w := gateText{
		text:  copiesAre(live, c.Spec.Desired) + " live",
		value: fmt.Sprintf("%d live", live), limit: strconv.Itoa(c.Spec.Desired),
	}
	if p.view.Missing(c) <= 0 { // else repair has said what must change
		w.change = "the missing copies are live"
	}
	if node, due := p.nextLoss(c); node != "" {
		loss := p.lossText(c, node, due)
		w.text += "; " + loss.text + p.ownerAwayText(c)
		w.change = loss.change
		return w
	}
	for i := range c.Holders {
		if h := &c.Holders[i]; h.Phase == placement.Ready && !h.Lost && h.Unconfirmed {
			w.text += fmt.Sprintf("; node %s is still checking its copies after a restart or a restore", h.Node)
			w.change = fmt.Sprintf("node %s has checked its copies", h.Node)
			return w
		}
	}
	return w
}

// leavingText has no change, because the stages for these copies have said what must change.
func leavingText(drain, constraint bool) gateText {
	w := gateText{text: "no copy has to leave its node", value: "none", limit: "none"}
	switch {
	case drain:
		w.text, w.value = "first, a copy must move off a node that is being emptied", "a copy on a draining node"
	case constraint:
		w.text, w.value = "first, a copy must move off a node that the chain does not allow", "a copy on a node that may not hold the chain"
	}
	return w
}

// untilText describes a cooldown after a move at since that ends at until.
func (p *pass) untilText(since, until placement.Time, setting string) gateText {
	switch {
	case since == placement.Never:
		return gateText{text: "the chain has not been moved yet", value: "0s left", limit: "0s"}
	case p.Now >= until:
		return gateText{text: "the last move is long enough ago", value: "0s left", limit: "0s"}
	}
	left := p.span(until)
	return gateText{
		text:  fmt.Sprintf("the chain was moved %s ago, and is in cooldown for another %s (%s)", brief(p.Now.Sub(since).Truncate(time.Second)), left, setting),
		value: left + " left", limit: "0s", change: "the cooldown ends",
	}
}

func budgetText(v placement.Verdict) gateText {
	w := gateText{text: "the limits allow another move", value: "within", limit: "within the budgets"}
	if !v.OK() {
		w.text, w.value = "the move has to wait for others: "+v.Detail, v.Detail
		w.change = "one of these moves ends, or an operator raises the limit (holdfast config set)"
	}
	return w
}

func scorerText() gateText {
	return gateText{text: "no scorer rates the nodes, so there is no balance", value: "none", limit: "installed", change: "a scorer is installed"}
}

func pausedText(why string) gateText {
	return gateText{
		text: "evictions pause because of the scorer: " + why, value: "late, or panics", limit: "answers",
		change: "the scorer answers in time, or another one is installed",
	}
}
