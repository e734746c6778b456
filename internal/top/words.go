package top

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// num writes a number with a comma after each group of three digits.
func num(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

func plural(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return num(n) + " " + many
}

// list joins names, and counts those after the first few.
func list(names []string, word string) string {
	const most = 4
	if len(names) > most {
		return fmt.Sprintf("%s %s %s more", strings.Join(names[:most-1], ", "), word, num(len(names)-most+1))
	}
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	last := len(names) - 1
	return fmt.Sprintf("%s %s %s", strings.Join(names[:last], ", "), word, names[last])
}

// clock returns the time of day, or the date if it is another day than that of now.
func clock(t, now time.Time) string {
	if t.Year() == now.Year() && t.YearDay() == now.YearDay() {
		return t.Format(time.TimeOnly)
	}
	return t.Format("Jan 2")
}

// length says how long a time is.
func length(d time.Duration) string {
	s := int(d.Round(time.Second).Seconds())
	switch {
	case s < 90:
		return fmt.Sprintf("%d s", s)
	case s < 3600:
		return fmt.Sprintf("%d min", (s+30)/60)
	case s < 48*3600:
		return fmt.Sprintf("%d h %d min", s/3600, s%3600/60)
	}
	return plural((s+12*3600)/(24*3600), "day", "days")
}

// seconds is length for what is soon over.
func seconds(d time.Duration) string {
	if d < 10*time.Second {
		return fmt.Sprintf("%.1f s", d.Seconds())
	}
	return length(d)
}

// machines names nodes, or says how many they are and where.
func machines(nodes []node) string {
	if len(nodes) <= 4 {
		return list(ids(nodes), "and")
	}
	for i := range nodes {
		if nodes[i].Zone == "" || nodes[i].Zone != nodes[0].Zone {
			return num(len(nodes)) + " machines"
		}
	}
	return fmt.Sprintf("%d machines of zone %s", len(nodes), nodes[0].Zone)
}

func ids(nodes []node) []string {
	out := make([]string, len(nodes))
	for i := range nodes {
		out[i] = nodes[i].ID
	}
	return out
}

// unreadable names the chains that have no live copy, or counts them.
func (w *world) unreadable() string {
	if w.dead > 4 || w.dead > len(w.gone) {
		return plural(w.dead, "chain", "chains")
	}
	return list(w.gone, "and")
}

// says is a sentence in bold, and what follows it.
type says struct {
	tone  style
	title string
	more  string
}

// headline says the worst thing that is true.
func (w *world) headline() says {
	switch {
	case len(w.nodes) == 0:
		return says{short, w.Overview.Status.Node + " has not joined a cluster yet.", "Try again in a moment, or ask another node with --addr."}
	case w.past && w.Some:
		who := "Every machine answers."
		if len(w.down) > 0 {
			who = w.silent()
		}
		return says{bold, who, "The chains are too many to know how each was then."}
	case w.leader == "":
		return w.leaderless()
	case !w.past && w.Overview.Status.Replicas != nil && w.Overview.Status.Replicas.Advice != "":
		return differing(w.Overview.Status.Replicas)
	case len(w.down) > 0:
		return w.missing()
	case w.dead > 0:
		return says{gone, w.unreadable() + " cannot be read.", "The nodes are back, and count what they have."}
	case w.short > 0 && w.coming > 0:
		return says{short, plural(w.short, "chain waits", "chains wait") + " for a copy.", plural(w.coming, "copy is", "copies are") + " on the way."}
	case w.short > 0:
		return says{short, plural(w.short, "chain waits", "chains wait") + " for a copy.", "No node can take one now. To see why: holdfast status"}
	case w.Overview.Status.Owned.Vacant > 0:
		n := w.Overview.Status.Owned.Vacant
		return says{short, plural(n, "chain has", "chains have") + " no owner.", "To see why: holdfast chain list --vacant"}
	case !w.past && len(w.Overview.Status.OverCapacity) > 0:
		o := &w.Overview.Status.OverCapacity[0]
		return says{short, o.Node + " is over its capacity of " + o.Resource + ".", "To see the numbers, and what helps: holdfast status"}
	case w.exposure() != nil:
		return exposed(w.exposure())
	case w.total == 0:
		return says{bold, plural(len(w.nodes), "node", "nodes") + ", and nothing to hold yet.", "Give it a file, and watch where its copies go: holdfast content put web /etc/hosts"}
	}
	more := fmt.Sprintf("%s on %s, each with all its copies.", plural(w.total, "chain", "chains"), plural(len(w.nodes), "node", "nodes"))
	if w.coming > 0 {
		more += " " + plural(w.coming, "copy is", "copies are") + " on the way."
	}
	return says{bold, "All is well.", more}
}

// exposure returns the worst kind of chains with too many copies in one zone or rack, or nil. Chains
// that lack copies are named as such instead.
func (w *world) exposure() *api.ExposedChains {
	s := &w.Overview.Status
	if w.past || len(s.Exposure) == 0 || s.Chains.Under+s.Chains.Unplaceable > 0 {
		return nil
	}
	return &s.Exposure[0]
}

// exposed says how many chains have too many copies in one zone or rack.
func exposed(k *api.ExposedChains) says {
	const more = "To see why: holdfast status"
	if k.Risk == "crowded" {
		return says{short, plural(k.Chains, "chain has", "chains have") + " too many copies in one " + k.Domain + ".", more}
	}
	return says{short, plural(k.Chains, "chain", "chains") + " would not survive the loss of a " + k.Domain + ".", more}
}

// differing says which servers have different states.
func differing(r *api.Replicas) says {
	const more = "What is shown here may be wrong. To see what to do: holdfast status"
	if len(r.Undecided) > 0 {
		return says{gone, "The servers' states differ.", more}
	}
	return says{gone, "The state on " + list(r.Differ, "and") + " differs from the majority's.", more}
}

// voters returns how many voters answer, and how many are needed to elect a leader.
func (w *world) voters() (up, need int, dead []string) {
	all := w.Overview.Status.Voters
	for i := range w.down {
		if w.down[i].Voter {
			dead = append(dead, w.down[i].ID)
		}
	}
	return len(all) - len(dead), len(all)/2 + 1, dead
}

func (w *world) leaderless() says {
	up, need, dead := w.voters()
	if up >= need {
		return says{short, "Nobody leads.", "The others are voting. As a rule this takes less than a second."}
	}
	who, verb := list(dead, "and"), "are"
	if n := need - up; n < len(dead) {
		who = fmt.Sprintf("%d of %s", n, list(dead, "and"))
	}
	if need-up == 1 {
		verb = "is"
	}
	return says{
		gone, fmt.Sprintf("Nobody leads: %d of %d voters do not answer.", len(dead), len(w.Overview.Status.Voters)),
		fmt.Sprintf("Nothing is written or moved until %s %s back. Nothing is deleted either.", who, verb),
	}
}

// silent names the machines that do not answer.
func (w *world) silent() string {
	if len(w.down) == 1 {
		return w.down[0].ID + " does not answer."
	}
	return machines(w.down) + " do not answer."
}

func (w *world) missing() says {
	out := says{bold, w.silent() + " ", ""}
	switch {
	case w.dead > 0:
		out.tone = gone
		out.title += w.unreadable() + " cannot be read."
	case w.short > 0:
		out.tone = short
		out.title += "All data can be read."
	default:
		out.title += "Every chain has all its copies."
	}
	first := w.down[max(0, slices.IndexFunc(w.down, node.unplanned))].ID
	left := w.repairIn(first)
	switch {
	case w.coming > 0:
		out.more = plural(w.coming, "new copy is", "new copies are") + " on the way."
	case w.waits > 0 && w.repairHeld() != "":
		out.more = plural(w.waits, "chain has", "chains have") + " fewer copies than wanted. No new ones are made while " + w.repairHeld() + "."
	case w.waits > 0 && left > 0:
		out.more = fmt.Sprintf("%s fewer copies than wanted. New ones are made in %s, unless %s is back by then.",
			plural(w.waits, "chain has", "chains have"), length(left), first)
	case w.waits > 0:
		out.more = plural(w.waits, "chain has", "chains have") + " fewer copies than wanted. New ones are made as soon as a node can take them."
	case w.dead > 0:
		out.more = "Start the machine again, and they are back. All others are complete."
		if w.dead == 1 {
			out.more = "Start the machine again, and it is back. All others are complete."
		}
	}
	return out
}

// repairHeld says why the copies of the nodes that are down are not replaced, or returns "".
func (w *world) repairHeld() string {
	switch {
	case !slices.ContainsFunc(w.down, node.unplanned):
		return machines(w.down) + " " + be(len(w.down)) + " in maintenance"
	case w.Overview.Status.Freeze != nil:
		return "the cluster is frozen"
	}
	return ""
}

// answers answers three questions.
func (w *world) answers() [3]says {
	safe := w.safe()
	if k := w.exposure(); k != nil && k.Risk == "exposed" && safe.tone == bold && w.leader != "" {
		safe = says{short, "Not if a " + k.Domain + " is lost.", plural(k.Chains, "chain has", "chains have") + " all copies in one " + k.Domain + "."}
	}
	return [3]says{safe, w.stop(), w.doing()}
}

func (w *world) safe() says {
	var thin []string
	wanted := true // that they have one copy
	for i := range w.chains {
		if c := &w.chains[i]; c.live == 1 {
			thin = append(thin, c.ID)
			wanted = wanted && c.desired == 1
		}
	}
	rest := w.total - len(thin) - w.dead
	if w.Some {
		return w.safeInNumbers()
	}
	switch {
	case w.dead > 0 && w.leader == "":
		return says{short, "Yes, but not all can be read.", w.unreadable() + " " + be(w.dead) + " only on machines that do not answer."}
	case w.dead > 0 && len(thin) > 0:
		return says{gone, "Not " + w.unreadable() + ".", plural(len(thin), "other chain has", "other chains have") + " a single copy."}
	case w.dead > 0:
		return says{gone, "Not " + w.unreadable() + ".", plural(rest, "other chain survives", "other chains survive") + " the loss of any one machine."}
	case len(thin) == 0:
		return says{bold, "Yes.", "Every chain survives the loss of any one machine."}
	case wanted:
		return says{bold, "Yes.", list(thin, "and") + " " + have(thin) + " one copy, as set."}
	}
	return says{short, "Yes, but thinly.", list(thin, "and") + " " + have(thin) + " only one copy."}
}

// safeInNumbers is safe for so many chains that only their numbers are known.
func (w *world) safeInNumbers() says {
	switch {
	case w.leader == "":
		return says{short, "Not known.", "Only a leader counts which copies are live. Nothing is deleted meanwhile."}
	case w.dead > 0:
		return says{gone, "Not " + w.unreadable() + ".", num(w.total-w.short-w.dead) + " chains have all their copies."}
	case w.short > 0:
		return says{short, "Yes.", num(w.total-w.short) + " chains have all their copies."}
	}
	return says{bold, "Yes.", "Every chain has all its copies."}
}

func be(n int) string {
	if n == 1 {
		return "is"
	}
	return "are"
}

func have(names []string) string {
	if len(names) == 1 {
		return "has"
	}
	return "have"
}

func (w *world) stop() says {
	if w.leader == "" {
		return says{short, "No.", "Wait until there is a leader."}
	}
	var ok []string
	var no *node
	up := 0
	for i := range w.nodes {
		n := &w.nodes[i]
		switch {
		case !n.up:
			continue
		case n.CanStop:
			ok = append(ok, n.ID)
		case no == nil:
			no = n
		}
		up++
	}
	why := "Each chain would keep a live copy."
	if no != nil {
		why = string(no.Blocker)
		if before, here := strings.CutSuffix(why, " is here"); here {
			why = before + " is there"
		}
		why = fmt.Sprintf("Not %s: %s.", no.ID, why)
	}
	switch {
	case len(ok) == 0 && w.short > 0:
		return says{short, "Not yet.", plural(w.short, "chain has", "chains have") + " copies missing. Wait until they are complete."}
	case len(ok) == 0:
		return says{short, "No.", why}
	case len(ok) == 1:
		return says{bold, "Only " + ok[0] + ".", why}
	case len(ok) == up:
		return says{bold, "Any one of them.", why}
	}
	return says{bold, "One of " + list(ok, "or") + ".", why}
}

func (w *world) doing() says {
	switch {
	case w.leader == "":
		up, need, _ := w.voters()
		return says{bold, "Calling for a vote.", fmt.Sprintf("%d of %d voters answer, and %d are needed.", up, len(w.Overview.Status.Voters), need)}
	case w.coming > 0 && len(w.takers) > 0:
		verb := " take them."
		if len(w.takers) == 1 {
			verb = " takes them."
		}
		if w.coming == 1 {
			verb = " takes it."
		}
		return says{moving, "Making " + plural(w.coming, "copy", "copies") + ".", list(w.takers, "and") + verb}
	case w.coming > 0:
		return says{moving, "Making " + plural(w.coming, "copy", "copies") + ".", ""}
	case w.Overview.Status.Freeze != nil:
		return says{short, "Nothing: it is frozen.", "To end that: holdfast thaw"}
	case w.Overview.Status.RepairPause != nil:
		return says{short, "Nothing: repair is paused.", "Many machines were lost at once. To go on: holdfast repair resume"}
	case w.short > 0 && len(w.down) > 0:
		return says{bold, "Waiting for " + machines(w.down) + ".", "A machine that is back soon saves copying everything."}
	case w.dead > 0 && len(w.down) > 0:
		return says{bold, "Waiting for " + machines(w.down) + ".", ""}
	case w.short > 0:
		return says{short, "Waiting for a node that can take a copy.", ""}
	}
	if w.exposure() != nil {
		return says{bold, "Nothing.", "Some chains could be spread better, but cannot move now."}
	}
	return says{bold, "Nothing.", "Nothing could be held better elsewhere."}
}
