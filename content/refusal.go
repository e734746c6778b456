package content

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// causesMax is how many nodes an error names.
const causesMax = 4

// cause says why one node has not stored the content.
type cause struct {
	text   string
	noRoom bool
}

// tooFew returns the error for content that not enough nodes store. It says what is wrong with the
// holders and, if the chain lacks some, why it gets no others.
func (p *put) tooFew(view *fsm.View, c *placement.Chain, want int) error {
	causes, advice := p.holderCauses(view, c), "send it again when they are back"
	code, able := api.TooFewHolders, p.count((*upload).accepted)
	switch nodes := view.Nodes.Len(); {
	case nodes < want:
		causes = append(causes, cause{text: "the cluster has only " + plural.Of(nodes, "node")})
		advice = fmt.Sprintf("add nodes, or ask for fewer copies: desired is %d (holdfast chain update %s --desired %d)", c.Spec.Desired, c.ID, nodes)
	case len(c.Holders) < want:
		causes = append(causes, targetCauses(view, c)...)
		advice = "see holdfast chain explain " + string(c.ID) + " or holdfast node list"
	case view.LiveCount(c)+view.PullingCount(c) < want:
		advice = "send it again when they are back, or replaced after repair_delay"
	}
	if slices.ContainsFunc(causes, func(c cause) bool { return c.noRoom }) {
		code, advice = api.NoSpace, "delete chains, or add space or nodes"
	}
	var texts []string
	for _, c := range causes[:min(len(causes), causesMax)] {
		texts = append(texts, c.text)
	}
	if more := len(causes) - causesMax; more > 0 {
		texts = append(texts, plural.Of(more, "other node")+" cannot either")
	}
	return api.NewProblem(code, "the content of chain %s must be stored on %s, and %d can store it: %s; nothing was changed: %s",
		c.ID, plural.Of(want, "node"), min(able, want-1), strings.Join(texts, "; "), advice)
}

// holderCauses returns what is wrong with the holders that have not accepted the content.
func (p *put) holderCauses(view *fsm.View, c *placement.Chain) (causes []cause) {
	for i := range c.Holders {
		h := &c.Holders[i]
		on := func(u *upload) bool { return u.node == h.Node }
		n, err := view.Node(h.Node), p.refusals[h.Node].err
		var why string
		switch {
		case p.count(func(u *upload) bool { return on(u) && u.accepted() }) > 0:
			continue
		case n == nil:
			why = "is not a member"
		case n.Absent() && !reachable(view, c, h):
			why = "is in maintenance"
		case n.State != placement.NodeAlive:
			why = "is " + string(n.State)
			if failing := n.Condition(placement.ConditionFailing); failing != nil {
				why += " (" + failing.Why + ")"
			}
		case !reachable(view, c, h):
			why = "is giving up its copy"
		case err != nil && p.count(func(u *upload) bool { return on(u) && u.late }) == 0, errors.Is(err, holder.ErrNoSpace):
			why = "could not store it: " + err.Error()
		case p.count(on) > 0:
			why = "does not answer"
		default:
			continue // it has not been asked
		}
		causes = append(causes, cause{fmt.Sprintf("node %s %s", h.Node, why), errors.Is(err, holder.ErrNoSpace)})
	}
	return causes
}

// targetCauses returns why a chain gets no more holders, those for lack of room first.
func targetCauses(view *fsm.View, c *placement.Chain) (causes []cause) {
	e, _ := scheduler.Explain(scheduler.Input{View: &view.View, Now: view.Now, Config: view.Config}, c.ID)
	switch {
	case e.Decision != nil:
		return []cause{{text: "the leader has not assigned its other copies yet"}}
	case len(e.Candidates) == 0 || e.Candidates[0].Eligible: // no node is to blame
		return []cause{{text: e.Text}}
	}
	var others []cause
	for _, r := range e.Candidates {
		n := view.Node(r.Node)
		full := n.NoSpace && n.State == placement.NodeAlive && n.Eligibility == placement.Eligible
		switch text := fmt.Sprintf("node %s %s", r.Node, r.Why); {
		case full:
			causes = append(causes, cause{fmt.Sprintf("node %s has no room: its disk is full up to the reserve", r.Node), true})
		case r.Code == placement.OverCapacity:
			causes = append(causes, cause{text, true})
		default:
			others = append(others, cause{text: text})
		}
	}
	return append(causes, others...)
}
