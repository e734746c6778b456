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

// The functions of this file say in words what a check has found. The texts are for the
// person on call: they name the nodes, the numbers and the setting, and may name a command.

// timeUntil formats the time until t. It rounds up to a second, to avoid printing "0s left". Durations of an hour
// or more are rounded to the nearest minute, to match "holdfast chain show".
func (p *pass) timeUntil(t placement.Time) string {
	left := max(t.Sub(p.Now), 0)
	if left >= time.Hour {
		return briefDuration(left.Round(time.Minute))
	}
	return briefDuration((left + time.Second - 1).Truncate(time.Second))
}

// briefDuration formats a duration without trailing zeros: 2h instead of 2h0m0s.
func briefDuration(d time.Duration) string { return units.FormatDurationExact(d) }

// formatScore formats a score with at most three decimals.
func formatScore(s placement.Score) string {
	return strconv.FormatFloat(math.Round(1000*s.Float())/1000, 'f', -1, 64)
}

// formatScoreDown is like formatScore, but rounds down, so that a score below the floor never prints as the floor.
func formatScoreDown(s placement.Score) string { return formatScore(s - s%1000) }

// copyCountText returns "1 of 3 copies is" or "2 of 3 copies are".
func copyCountText(n, all int) string {
	if n == 1 {
		return fmt.Sprintf("1 of %d copies is", all)
	}
	return fmt.Sprintf("%d of %d copies are", n, all)
}

// listNodes formats the first three nodes, and the number of the others.
func listNodes(nodes []placement.NodeID) string {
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

// purposeText says why the chain needs a change, as in "node n1 is draining, but ". The caller appends the
// obstacle.
func (p *pass) purposeText(c *placement.Chain, cause placement.Cause) string {
	switch cause {
	case placement.CauseRepair:
		if missing := p.view.Missing(c); missing > 0 {
			return fmt.Sprintf("%s missing, but ", copyCountText(missing, c.Spec.Desired))
		}
	case placement.CauseDrain:
		if h := p.worstHolder(c, p.mustDrain); h != nil {
			return fmt.Sprintf("node %s is %s, but ", h.Node, p.view.Node(h.Node).Eligibility)
		}
	case placement.CauseConstraint:
		if h := p.worstHolder(c, func(h *placement.Holder) bool { return p.mustLeave(c, h) }); h != nil {
			why, _ := p.mayHold(c, h.Node)
			return fmt.Sprintf("the copy on node %s should leave (%s), but ", h.Node, why)
		}
	default:
	}
	return ""
}

func (p *pass) restoreGuardText() checkText {
	guard := p.view.RestoreGuard
	if guard == nil {
		return checkText{text: "no restore is waiting for nodes", value: "none", limit: "none"}
	}
	return checkText{
		text:  "after a restore, nothing moves until these nodes have reported their copies: " + listNodes(guard),
		value: fmt.Sprintf("%d nodes have not reported their inventory", len(guard)), limit: "none",
		remedy: "they report their copies, or an operator goes on without them (holdfast snapshot release)",
	}
}

func (p *pass) freezeText() checkText {
	f := p.view.Freeze
	desc := checkText{
		text: "the cluster is frozen", value: "frozen: " + f.Reason, limit: "thawed",
		remedy: "an operator ends the freeze (holdfast thaw)",
	}
	if f.Reason != "" {
		desc.text += fmt.Sprintf(" (%q)", f.Reason)
	}
	if f.Actor != "" {
		desc.text += " by " + f.Actor
	}
	if f.Until != placement.Never {
		desc.text += " for another " + p.timeUntil(f.Until)
		desc.remedy = p.timeUntil(f.Until) + " have passed, or " + desc.remedy
	}
	return desc
}

func (p *pass) repairPauseText(live int) checkText {
	r := p.view.RepairPause
	if r == nil {
		return checkText{text: "repair is not paused", value: "no pause", limit: "one live copy, or no pause"}
	}
	desc := checkText{
		text:  fmt.Sprintf("repair is paused, because many nodes were lost at once (%s)", listNodes(r.Nodes)),
		value: fmt.Sprintf("paused, %d live copies", live), limit: "one live copy, or no pause",
		remedy: fmt.Sprintf(
			"half of these nodes are back, %s have passed, or an operator resumes repair (holdfast repair resume)",
			p.timeUntil(r.Until)),
	}
	if live == 1 {
		desc.text += ", but not for chains with a single live copy"
	}
	return desc
}

func (p *pass) quarantineText(c *placement.Chain) checkText {
	q := c.Quarantine
	if !c.Quarantined(p.Now) {
		return checkText{text: "the chain is not in quarantine", value: "no", limit: "no"}
	}
	return checkText{
		text: fmt.Sprintf("the last %d attempts to copy the chain failed (%s); the next one is in %s at the earliest",
			q.Failures, q.Error, p.timeUntil(q.Until)),
		value: p.timeUntil(q.Until) + " left", limit: "0s",
		remedy: fmt.Sprintf("%s have passed, or an operator retries at once (holdfast chain retry %s)",
			p.timeUntil(q.Until), c.ID),
	}
}

func sourceText(c *placement.Chain, live int) checkText {
	desc := checkText{
		text:  fmt.Sprintf("there are %d live copies to copy from", live),
		value: fmt.Sprintf("%d live copies", live), limit: "1, or a chain that never had one",
	}
	switch {
	case live > 0:
	case !c.EverReady && len(c.Holders) > 0:
		desc.text, desc.remedy = "the first copy is being made, and the others are copied from it", "the first copy is ready"
	case !c.EverReady:
		desc.text = "the chain is new, and its first copy starts empty"
	case len(c.Holders) == 0:
		desc.text, desc.remedy = "all copies of the chain are lost", "its content is uploaded again"
	default:
		var nodes []placement.NodeID
		for i := range c.Holders {
			nodes = append(nodes, c.Holders[i].Node)
		}
		desc.text = "no live copy is left to copy from; the nodes with copies: " + listNodes(nodes)
		desc.remedy = "one of these nodes is back, with its copy: " + listNodes(nodes)
	}
	return desc
}

func (p *pass) copiesText(c *placement.Chain) checkText {
	pulling, live := p.view.PullingCount(c), p.view.LiveCount(c)
	desc := checkText{
		text:  "there is room for one more copy during a move",
		value: fmt.Sprintf("%d pulling, %d live", pulling, live), limit: fmt.Sprintf("at most %d before one more", c.Spec.Desired),
		remedy: "a copy is finished or deleted",
	}
	if p.hasTooManyCopies(c) {
		desc.text = fmt.Sprintf("the chain has too many copies for another one: %d live and %d being made, %d desired",
			live, pulling, c.Spec.Desired)
	}
	return desc
}

func (p *pass) moveText(c *placement.Chain) checkText {
	if len(c.Moves) == 0 {
		return checkText{text: "no move of the chain is open", value: "none", limit: "none"}
	}
	m := &c.Moves[0]
	desc := checkText{value: fmt.Sprintf("move %d (%s, %s)", m.ID, m.Cause, m.Phase), limit: "none"}
	desc.remedy = fmt.Sprintf("it is complete, or an operator cancels it (holdfast chain cancel-move %s)", c.ID)
	switch {
	case m.From == "":
		desc.text = "a missing copy is being made on node " + string(m.To)
	case m.Phase == placement.MoveDropping && !m.MayCallOff():
		desc.text = fmt.Sprintf("a copy has moved from node %s to %s, and the old one is being deleted", m.From, m.To)
		desc.remedy = "the old copy is deleted"
		return desc
	case m.Phase == placement.MoveWaiting:
		desc.text = fmt.Sprintf("a copy has moved from node %s to %s, but too few copies are live to delete the old one",
			m.From, m.To)
		return desc
	default:
		desc.text = fmt.Sprintf("a copy is being moved from node %s to %s", m.From, m.To)
	}
	if m.BytesDone == 0 && m.Marked != placement.Never {
		desc.text += ", and waits for its turn there"
	} else if m.BytesTotal > 0 {
		desc.text += fmt.Sprintf(", %d%% done", 100*m.BytesDone/m.BytesTotal)
	}
	return desc
}

func victimText(from placement.NodeID, ok bool) checkText {
	desc := checkText{
		value: string(from), limit: "a ready holder", remedy: fmt.Sprintf("node %s has a finished copy", from),
	}
	if from == "" {
		desc.value, desc.remedy = "the worst holder", "a copy is finished"
	}
	switch {
	case ok:
		desc.text = "an operator wants a copy moved, and it is finished"
	case from == "":
		desc.text = "an operator wants a copy moved, but none is finished"
	default:
		desc.text = fmt.Sprintf("an operator wants the copy on node %s moved, but it is not finished", from)
	}
	return desc
}

func minReadyText(v placement.Verdict) checkText {
	desc := checkText{
		text: "enough live copies stay", value: "kept", limit: "min_ready kept", remedy: "another copy is live",
	}
	if !v.OK() {
		desc.text, desc.value = "a surplus copy cannot be deleted yet: "+v.Detail, v.Detail
	}
	return desc
}

func (p *pass) pinnedText(c *placement.Chain) checkText {
	desc := checkText{text: "the chain is not pinned", value: string(c.Spec.Policy), limit: "not pinned"}
	unpin := fmt.Sprintf("an operator unpins it (holdfast chain unpin %s)", c.ID)
	switch {
	case c.Spec.Policy == placement.PolicyPinned:
		desc.text, desc.remedy = "the chain is pinned, so balance does not move it", unpin
	case p.Now < c.PinnedUntil:
		left := p.timeUntil(c.PinnedUntil)
		desc.text, desc.value = fmt.Sprintf("the chain is pinned for another %s, so balance does not move it", left),
			"pinned for another "+left
		desc.remedy = "the pin ends, or " + unpin
	default:
		return desc
	}
	if node, due := p.nextCopyLoss(c); node != "" { // a pin does not stop a repair
		loss := p.lossText(c, node, due)
		desc.text += "; " + loss.text + p.ownerAwayText(c)
		desc.remedy = loss.remedy
	}
	return desc
}

func (p *pass) desiredText(c *placement.Chain, live int) checkText {
	desc := checkText{
		text:  copyCountText(live, c.Spec.Desired) + " live",
		value: fmt.Sprintf("%d live", live), limit: strconv.Itoa(c.Spec.Desired),
	}
	if p.view.Missing(c) <= 0 { // for missing copies, the repair stage has already given a remedy
		desc.remedy = "the missing copies are live"
	}
	if node, due := p.nextCopyLoss(c); node != "" {
		loss := p.lossText(c, node, due)
		desc.text += "; " + loss.text + p.ownerAwayText(c)
		desc.remedy = loss.remedy
		return desc
	}
	for i := range c.Holders {
		if h := &c.Holders[i]; h.Phase == placement.Ready && !h.Lost && h.Unconfirmed {
			desc.text += fmt.Sprintf("; node %s is still checking its copies after a restart or a restore", h.Node)
			desc.remedy = fmt.Sprintf("node %s has checked its copies", h.Node)
			return desc
		}
	}
	return desc
}

// leavingText describes the check that no copy must leave its node. It suggests no remedy, because the drain and
// constraint stages have already done so.
func leavingText(drain, constraint bool) checkText {
	desc := checkText{text: "no copy has to leave its node", value: "none", limit: "none"}
	switch {
	case drain:
		desc.text, desc.value = "first, a copy must move off a node that is being emptied", "a copy on a draining node"
	case constraint:
		desc.text, desc.value = "first, a copy must move off a node that the chain does not allow",
			"a copy on a node that may not hold the chain"
	}
	return desc
}

// cooldownLeftText describes a cooldown, given the time of the last move and the end of the cooldown.
func (p *pass) cooldownLeftText(since, until placement.Time, setting string) checkText {
	switch {
	case since == placement.Never:
		return checkText{text: "the chain has not been moved yet", value: "0s left", limit: "0s"}
	case p.Now >= until:
		return checkText{text: "the last move is long enough ago", value: "0s left", limit: "0s"}
	}
	left := p.timeUntil(until)
	return checkText{
		text: fmt.Sprintf("the chain was moved %s ago, and is in cooldown for another %s (%s)",
			briefDuration(p.Now.Sub(since).Truncate(time.Second)), left, setting),
		value: left + " left", limit: "0s", remedy: "the cooldown ends",
	}
}

func budgetText(v placement.Verdict) checkText {
	desc := checkText{text: "the limits allow another move", value: "within", limit: "within the budgets"}
	if !v.OK() {
		desc.text, desc.value = "the move has to wait for others: "+v.Detail, v.Detail
		desc.remedy = "one of these moves ends, or an operator raises the limit (holdfast config set)"
	}
	return desc
}

func scorerText() checkText {
	return checkText{
		text: "no scorer rates the nodes, so there is no balance", value: "none", limit: "installed",
		remedy: "a scorer is installed",
	}
}

func pausedText(why string) checkText {
	return checkText{
		text: "evictions pause because of the scorer: " + why, value: "late, or panics", limit: "answers",
		remedy: "the scorer answers in time, or another one is installed",
	}
}
