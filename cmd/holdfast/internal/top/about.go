package top

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// where says where a chain is.
func (w *world) where(id string) says {
	c := w.find(id)
	switch {
	case c == nil && w.Answer.Ask.Chain == id && w.Answer.Trouble != "":
		return says{short, "There is no answer about " + id + ".", findings.Sentence(w.Answer.Trouble)}
	case c == nil && w.Some && w.Answer.Ask.Chain != id:
		return says{bold, "Asking where " + id + " is.", ""}
	case c == nil && w.past:
		return says{short, "There was no chain " + id + ", or it is not known.", ""}
	case c == nil:
		return says{short, "There is no chain " + id + ".", "It may have been deleted."}
	}
	on, out, to := c.on(live), c.on(lost), c.on(coming)
	wants := "It wants " + plural.Grouped(c.desired, "copy", "copies")
	switch {
	case c.isGone() && len(out) == 1:
		return says{gone, id + " cannot be read.", "Its only copy is on " + out[0] + ", which does not answer."}
	case c.isGone():
		return says{gone, id + " cannot be read.", "Its copies are on " + list(out) + ", which do not answer."}
	case c.live == 0:
		return says{short, id + " has no copy yet.", wants + "."}
	}
	s := says{bold, id + " is on " + list(on) + ".", wants + ", and has them."}
	switch {
	case c.desired == 1 && c.live == 1:
		s.more = wants + ", and has it."
	case c.live < c.desired:
		s.tone, s.more = short, wants+"."
		if len(out) > 0 {
			s.more += " The one on " + list(out) + " is out of reach."
		}
	}
	if w.stale != "" {
		return says{short, id + " was last known on " + list(on) + ".", "Only a leader counts which copies are live."}
	}
	if len(to) > 0 {
		s.more += " Another one is on its way to " + list(to) + "."
	}
	if c.Owner != nil {
		s.more += " " + c.Owner.Node + " owns it."
	} else if c.Vacant != nil && !w.past {
		s.more += " It has no owner: " + c.Vacant.Why + "."
	}
	if left := time.Duration(c.CooldownRemaining); left > 0 && !w.past {
		s.more += " It is in cooldown for another " + length(left) + "."
	}
	return s
}

// mayStop says whether a machine may be stopped, and what follows from that.
func (w *world) mayStop(n *node) says {
	stop, why := n.CanStop, string(n.Blocker)
	a := &w.Answer
	answered := a.Ask.Node == n.ID && a.Stop != nil
	if answered {
		if stop = a.Stop.OK; !stop && len(a.Stop.Blockers) > 0 {
			why = a.Stop.Blockers[0].Text
		}
	}
	switch {
	case n.State == "sick":
		return says{short, n.ID + " is sick.", "Its copies count again as soon as the cause is gone."}
	case !n.up:
		return says{short, n.ID + " does not answer.", "Start it again with its old data directory, and its copies count at once."}
	case w.past:
		return says{bold, n.ID + " held " + plural.Grouped(n.Copies, "copy", "copies") + ".", ""}
	case w.leader != "" && w.stale != "":
		return says{short, "It is not known whether " + n.ID + " may stop.", "What you see may be out of date."}
	case w.leader == "":
		return says{short, "Do not stop " + n.ID + " now.", "Wait until there is a leader."}
	case !stop:
		return says{short, "Do not stop " + n.ID + " yet.", findings.Sentence(why)}
	case !answered && w.Overview.Status.Owned.Total > 0: // only the leader knows whose service runs
		return says{bold, "Asking the leader whether " + n.ID + " may stop.", ""}
	}
	more := "No chain needs it"
	if n.Copies > 0 {
		more = "Its " + plural.Grouped(n.Copies, "chain", "chains") + " can be read elsewhere meanwhile"
	}
	if n.leads {
		more += "; another node leads within a second"
	}
	if !n.unplanned() {
		return says{bold, "You may stop " + n.ID + ".", more + ". Nothing is copied during its maintenance."}
	}
	return says{bold, "You may stop " + n.ID + ".", fmt.Sprintf(
		"%s. If it is back within %s, nothing is copied. For longer, announce it: holdfast node maintenance %s",
		more, length(time.Duration(w.Config.RepairDelay)), n.ID)}
}

// draining says how far the drain of a machine is.
func draining(n *api.Node) says {
	d := n.Drain
	if d.Left == 0 {
		return says{bold, "It is drained.", "Nothing is left on it."}
	}
	s := says{
		moving,
		plural.Grouped(d.Left, "copy is", "copies are") + " still on it.",
		num(d.Moving) + " of them " + plural.Form(d.Moving, "is", "are") + " being replaced or deleted.",
	}
	if d.Estimate != nil {
		s.more += " That takes about " + length(time.Duration(*d.Estimate)) + "."
	}
	if len(d.Stuck) > 0 {
		s.tone = short
		who := d.Stuck[0].Chain + " is stuck"
		if d.StuckAll > 1 {
			who = num(d.StuckAll) + " are stuck, such as " + d.Stuck[0].Chain
		}
		s.more += fmt.Sprintf(" %s: %s.", who, d.Stuck[0].Why)
	}
	return s
}

// others says where else a chain of a machine is.
func (c *chain) others(node string) string {
	rest := slices.DeleteFunc(slices.Sorted(maps.Keys(c.copies)), func(id string) bool { return id == node })
	text := "only copy"
	if len(rest) > 0 {
		text = "also on " + list(rest)
	}
	if c.Owner != nil && c.Owner.Node == node {
		text = c.owned() + " here, " + text
	}
	return text
}

// against says what lowers the score of a node most.
func (w *world) against(c *api.Candidate) string {
	axis := slices.IndexFunc(c.Axes, func(a api.Axis) bool { return a.Name != "" && a.Name == string(c.Limiting) })
	switch {
	case c.Why != "":
		return string(c.Why)
	case c.Score == nil:
		return "does not answer"
	case axis < 0 && *c.Score != 1:
		return "the scorer gives no reason"
	case axis < 0:
		return "nothing against it"
	case c.Limiting == "weight":
		text := fmt.Sprintf("weight %v", *findings.ShownScore(c))
		for i := range w.Acts {
			if a := &w.Acts[i]; a.Act == "set-weight" && string(a.Target) == c.Node {
				if a.Reason != "" {
					text += ": “" + a.Reason + "”"
				}
				break
			}
		}
		return text
	}
	name, input := c.Axes[axis].Name, string(c.Axes[axis].Input)
	if input == "" {
		return name
	}
	if strings.HasPrefix(input, name) {
		return input
	}
	return name + ": " + input
}

// floor returns the score below which balance moves a copy of a chain.
func (w *world) floor(id string) float64 {
	c := w.find(id)
	switch {
	case c != nil && c.Spec.Floor != nil:
		return *c.Spec.Floor
	case c != nil && c.Spec.Policy == "lazy":
		return w.Config.LazyFloor
	}
	return w.Config.ScoreFloor
}

// gap returns how much better another node must be.
func (w *world) gap(id string) float64 {
	if c := w.find(id); c != nil && c.Spec.Gap != nil {
		return *c.Spec.Gap
	}
	return w.Config.HysteresisGap
}
