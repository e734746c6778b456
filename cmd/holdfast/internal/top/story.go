package top

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// event is something that happened, in a sentence, with what followed from it.
type event struct {
	at    time.Time
	took  time.Duration // 0: an instant
	goes  bool          // it goes on
	text  string
	why   string
	tone  style
	tag   string   // a few words for the lanes; "": it has no place there
	about []string // nodes and chains
	kids  []event  // the oldest first
}

// burst are decisions of one cause that were made together.
type burst struct {
	begin, end time.Time
	cause      string
	chains     map[string]bool
	from       map[string]int
	to         map[string]bool
	first      bool // they are the first copies of new chains
	goes       bool // not all copies are there
}

// story returns what happened, the newest first. Decisions that were made together are one event,
// and follow from the last event before them.
func (w *world) story() []event {
	out := slices.Concat(w.changes(), actEvents(w.Acts), w.poolEvents())
	slices.SortStableFunc(out, func(a, b event) int { return b.at.Compare(a.at) })
	var open []*burst
	ready := map[string]time.Time{} // when the copies were, by chain and node
	again := map[string]bool{}      // that a later decision made this copy again, by chain and node
	for i := range w.Decisions {
		d := &w.Decisions[i]
		switch {
		case d.Verdict != "accepted":
		case d.Kind == "complete":
			ready[d.Chain+" "+string(d.To)] = d.WallTime
		case d.Kind == "assign" || d.Kind == "open-move":
			key := d.Chain + " " + string(d.To)
			open = w.gather(open, d, ready[key], !again[key])
			delete(ready, key)
			again[key] = true
		}
	}
	var alone []event
	for _, b := range slices.Backward(open) {
		if b.completes(open) {
			continue
		}
		e := b.event()
		if i := w.causeOf(b, out); i >= 0 {
			if b.cause == "repair" && strings.HasSuffix(out[i].text, stopped) {
				e.why = "after the repair delay of " + length(time.Duration(w.Config.RepairDelay))
			}
			out[i].kids = append(out[i].kids, e)
		} else {
			alone = append(alone, e)
		}
	}
	out = w.elections(append(out, alone...))
	for i := range out {
		slices.SortStableFunc(out[i].kids, func(a, b event) int { return a.at.Compare(b.at) })
	}
	slices.SortStableFunc(out, func(a, b event) int { return b.at.Compare(a.at) })
	return out
}

// causeOf returns which event a burst followed from, or -1. A repair follows from the loss of a machine
// that was still gone, and anything else from the last event that concerns it. Events come newest first.
func (w *world) causeOf(b *burst, events []event) int {
	last, back := -1, map[string]bool{}
	for i := range events {
		e := &events[i]
		if e.at.After(b.begin.Add(together)) {
			continue
		}
		if b.begin.Sub(e.at) >= time.Duration(w.Config.RepairDelay)+time.Minute {
			break
		}
		if last < 0 && b.concerns(e) {
			last = i
		}
		switch {
		case b.cause != "repair" || b.first:
		case strings.HasSuffix(e.tag, " back"):
			for _, id := range e.about {
				back[id] = true
			}
		case strings.HasSuffix(e.text, stopped) && slices.ContainsFunc(e.about, func(id string) bool { return !back[id] }):
			return i
		}
	}
	return last
}

// concerns reports whether an event is about the chains or nodes of a burst, or the whole cluster.
func (b *burst) concerns(e *event) bool {
	if created := strings.HasSuffix(e.text, " created"); created || b.first {
		return created && b.cause == "repair"
	}
	return slices.ContainsFunc(e.about, func(id string) bool { return id == "" || b.chains[id] || b.from[id] > 0 || b.to[id] })
}

// changes returns what happened to the nodes, the newest first. Nodes that changed in the same way
// at about the same time are one event.
func (w *world) changes() []event {
	var out []event
	last := map[string]int{} // in out, by what happened
	for i := range w.Decisions {
		d := &w.Decisions[i]
		what := changeOf(d)
		if what == "" {
			continue
		}
		at, ok := last[what]
		if !ok || out[at].at.Sub(d.WallTime) > time.Second {
			at = len(out)
			last[what] = at
			_, why := nodeChange(d)
			out = append(out, event{text: what, why: why})
		}
		out[at].at = d.WallTime
		out[at].about = append(out[at].about, string(d.To))
	}
	for i := range out {
		e := &out[i]
		nodes := make([]node, 0, len(e.about))
		slices.Sort(e.about)
		for _, id := range e.about {
			n := w.node(id)
			if n == nil {
				n = &node{NodeBrief: &api.NodeBrief{ID: id}}
			}
			nodes = append(nodes, *n)
		}
		who, few := machines(nodes), nodes[0].ID
		if len(nodes) > 1 {
			few = num(len(nodes))
		}
		switch e.text {
		case stopped:
			e.tone, e.tag = short, few+" gone"
		case returned:
			e.tag = few + " back"
		}
		if len(nodes) > 1 {
			e.text = strings.Replace(e.text, "is back with its", "are back with their", 1)
		}
		e.text = who + " " + e.text
	}
	return out
}

const (
	stopped  = "stopped answering"
	returned = "is back with its data"
)

// changeOf says what happened to a node, or returns "".
func changeOf(d *api.Decision) string {
	switch {
	case d.Kind != "node" || d.Verdict != "accepted":
		return ""
	case strings.HasPrefix(d.Reason, "left"):
		return "left"
	case strings.HasPrefix(d.Reason, "joined"):
		return "joined"
	case fell(d):
		return stopped
	case strings.HasPrefix(d.Reason, "alive: was"):
		return returned
	}
	return ""
}

// elections adds the elections to what happened. One that follows from the failure of a leader
// belongs to that. Others that followed each other closely are one event.
func (w *world) elections(out []event) []event {
	var next *api.Decision // the election after this one, if it belongs to the last event
	others := 0            // elections that the last event counts, besides the one that it names
	for i := range w.Decisions {
		d := &w.Decisions[i]
		if d.Kind != "leader" {
			continue
		}
		id, was := string(d.To), w.leaderAt(d.WallTime.Add(-time.Nanosecond))
		e := event{at: d.WallTime, text: id + " leads", why: fmt.Sprintf("term %d", d.Term), about: []string{id}}
		cause := slices.IndexFunc(out, func(o event) bool {
			return strings.HasSuffix(o.text, stopped) && was != id && slices.Contains(o.about, was) && o.at.Sub(d.WallTime).Abs() < 3*time.Second
		})
		switch {
		case cause >= 0:
			c := &out[cause]
			if len(c.about) == 1 {
				c.text = was + ", the leader, " + stopped
			}
			if d.WallTime.Before(c.at) {
				c.at = d.WallTime
			}
			e.why += "; it knows every move and cooldown"
			c.kids = append(c.kids, e)
			next = nil
			continue
		case next != nil && next.WallTime.Sub(d.WallTime) < time.Minute:
			others++
			last := &out[len(out)-1]
			last.why = fmt.Sprintf("%s since %s", plural(others+1, "election", "elections"), clock(d.WallTime.In(w.now.Location()), w.now))
		default:
			out, others = append(out, e), 0
		}
		next = d
	}
	return out
}

// gather adds a decision to the burst that it belongs to. Decisions come newest first. ready is when
// the copy was there; zero: that is not known. newest says that no later decision made the same copy.
func (w *world) gather(open []*burst, d *api.Decision, ready time.Time, newest bool) []*burst {
	first := strings.HasPrefix(d.Reason, "first-copy")
	i := slices.IndexFunc(open, func(b *burst) bool {
		return b.cause == d.Cause && b.first == first && b.begin.Sub(d.WallTime) < 2*time.Second
	})
	if i < 0 {
		open = append(open, &burst{end: d.WallTime, cause: d.Cause, chains: map[string]bool{}, from: map[string]int{}, to: map[string]bool{}, first: first})
		i = len(open) - 1
	}
	b := open[i]
	b.begin = d.WallTime
	if ready.After(b.end) {
		b.end = ready
	}
	b.chains[d.Chain] = true
	b.to[string(d.To)] = true
	if d.From != "" {
		b.from[string(d.From)]++
	}
	if c := w.find(d.Chain); newest && c != nil && c.copies[string(d.To)] == coming {
		b.goes = true
	}
	return open
}

// completes reports whether b makes the other copies of chains that were new just before.
func (b *burst) completes(all []*burst) bool {
	return b.cause == "repair" && !b.first && slices.ContainsFunc(all, func(f *burst) bool {
		if !f.first || b.begin.Sub(f.begin).Abs() > 10*time.Second {
			return false
		}
		for id := range b.chains {
			if !f.chains[id] {
				return false
			}
		}
		return true
	})
}

func (b *burst) event() event {
	e := event{at: b.begin, took: b.end.Sub(b.begin), goes: b.goes, tone: moving}
	e.about = slices.Concat(slices.Collect(maps.Keys(b.chains)), slices.Collect(maps.Keys(b.from)), slices.Collect(maps.Keys(b.to)))
	most := ""
	for id, n := range b.from {
		if most == "" || n > b.from[most] || n == b.from[most] && id < most {
			most = id
		}
	}
	many, got, moved := plural(len(b.chains), "chain", "chains"), " got", " moved"
	if b.goes && len(b.chains) == 1 {
		got, moved = " gets", " moves"
	} else if b.goes {
		got, moved = " get", " move"
	}
	switch {
	case b.first:
		e.text, e.tone = plural(len(b.chains), "new chain", "new chains")+got+" copies", plain
		return e
	case b.cause == "repair":
		e.text, e.why = many+got+" a new copy", "copies were missing"
	case len(b.from) == 1:
		e.text = many + moved + " off " + most
	case most != "":
		e.text = many + moved + ", most off " + most
	default:
		e.text = many + moved
	}
	switch b.cause {
	case "balance":
		e.why = "other nodes suit them better"
	case "forced":
		e.why = "as requested"
	case "drain":
		e.why = "it is drained"
	case "constraint":
		e.why = "their rules ask for it"
	}
	return e
}
