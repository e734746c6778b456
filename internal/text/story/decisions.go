package story

import (
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	causesMax   = 50          // so many events before a decision may be its cause
	causeWithin = time.Minute // after an event or its last effect; a failure counts until the node is back
)

// sortOfBurst is what the decisions of a burst have in common.
type sortOfBurst struct {
	grants  bool
	initial bool // they make the copies of new chains
	why     placement.Cause
	of      placement.PoolID
	cause   *event // nil: not known
}

// burst is decisions of one sort that followed each other closely.
type burst struct {
	*event
	sortOfBurst
	last      time.Time
	count     int
	calledOff int
	from, to  names
}

// copyOn is the copy of a chain on a node.
type copyOn struct {
	chain placement.ChainID
	node  placement.NodeID
}

// grouper puts decisions into bursts, oldest first.
type grouper struct {
	causes []*event             // by time
	active map[*event]time.Time // when something last followed from it
	all    []*burst
	open   map[sortOfBurst]*burst
	pulls  map[copyOn]*burst                      // that have not ended
	owners map[placement.ChainID]placement.NodeID // the last one that has lost each
	pushed map[placement.ChainID]bool             // its last hand-over was due to a pushed score
}

// decisions tells of the copies and grants, each with the event that it followed from.
func (t *teller) decisions() {
	g := &grouper{
		causes: t.events, active: map[*event]time.Time{}, open: map[sortOfBurst]*burst{},
		pulls: map[copyOn]*burst{}, owners: map[placement.ChainID]placement.NodeID{},
		pushed: map[placement.ChainID]bool{},
	}
	for _, e := range t.entries {
		for i := range e.Records {
			if r := &e.Records[i]; r.Verdict == placement.Accepted && !e.brief {
				g.add(r)
			}
		}
	}
	for at, b := range g.pulls { // an empty copy is ready without a decision
		if c := t.view.Chain(at.chain); c != nil {
			b.ongoing = b.ongoing || slices.ContainsFunc(c.Holders, func(h placement.Holder) bool {
				return h.Node == at.node && h.Phase == placement.Pulling
			})
		}
	}
	for _, b := range g.all {
		b.word(t.counted(b.event, b.chains, "chain"))
		t.add(b.event, b.cause)
	}
}

func (g *grouper) add(r *placement.Record) {
	d := &r.Decision
	target := copyOn{d.Chain, d.To}
	switch d.Kind {
	case placement.KindGrant:
		g.join(r)
		delete(g.pushed, d.Chain)
	case placement.KindHandOver:
		g.pushed[d.Chain] = strings.Contains(d.Reason.Detail, scoring.PushedBy)
	case placement.KindAssign, placement.KindOpenMove:
		g.pulls[target] = g.join(r)
	case placement.KindRelease, placement.KindExpire:
		g.owners[d.Chain] = d.From
	case placement.KindComplete, placement.KindCallOff:
		b := g.pulls[target]
		if b == nil {
			return
		}
		delete(g.pulls, target)
		b.until = r.Wall
		g.active[b.cause] = r.Wall
		if d.Kind == placement.KindCallOff {
			b.calledOff++
		}
	default:
	}
}

// join adds a decision to its burst.
func (g *grouper) join(r *placement.Record) *burst {
	d := &r.Decision
	key := sortOfBurst{grants: d.Kind == placement.KindGrant, why: d.Cause, of: d.Pool(), cause: g.causeOf(r)}
	created := key.cause != nil && key.cause.kind == api.HappeningCreation
	key.initial = d.Reason.Name == placement.ReasonFirstCopy || (created && d.Cause == placement.CauseRepair)
	b := g.open[key]
	if b == nil || r.Wall.Sub(b.last) >= together {
		kind := either(key.grants, api.HappeningGrants, api.HappeningCopies)
		b = &burst{event: newEvent(kind, r.Wall), sortOfBurst: key, from: names{}, to: names{}}
		b.pool = key.of
		g.open[key] = b
		g.all = append(g.all, b)
	}
	g.active[key.cause] = r.Wall
	b.last = r.Wall
	b.until = r.Wall
	b.count++
	b.chains.add(string(d.Chain))
	b.from.add(string(d.From))
	b.to.add(string(d.To))
	if key.of == "" {
		b.nodes.add(string(d.From))
		b.nodes.add(string(d.To))
	}
	return b
}

// causeOf returns the event that a decision followed from, or nil. A repair follows from the failure of
// a node that had a copy of that chain, and is still down. All else follows from the last event about it.
func (g *grouper) causeOf(r *placement.Record) *event {
	d := &r.Decision
	if d.Kind == placement.KindGrant && g.pushed[d.Chain] {
		return nil // a put is no event
	}
	end := sort.Search(len(g.causes), func(i int) bool { return g.causes[i].at.After(r.Wall) })
	recent := g.causes[max(0, end-causesMax):end]
	for i, e := range slices.Backward(recent) {
		if e.kind == api.HappeningCreation && e.chains[string(d.Chain)] {
			break // what is older concerns another chain with this id
		}
		lost := e.kind == api.HappeningFailure && e.chains[string(d.Chain)]
		if lost && d.Cause == placement.CauseRepair && !allBack(e, recent[i:]) {
			return e
		}
	}
	for _, e := range slices.Backward(recent) {
		young := r.Wall.Sub(e.until) < causeWithin || r.Wall.Sub(g.active[e]) < causeWithin
		if young && !e.inert && g.concerns(e, d) {
			return e
		}
	}
	return nil
}

// allBack reports whether the later events say that all nodes of a failure have returned.
func allBack(failure *event, later []*event) bool {
	for id := range failure.nodes {
		back := func(e *event) bool { return e.kind == api.HappeningReturn && e.nodes[id] }
		if !slices.ContainsFunc(later, back) {
			return false
		}
	}
	return true
}

// concerns reports whether a decision may follow from an event.
func (g *grouper) concerns(e *event, d *placement.Decision) bool {
	grant := d.Kind == placement.KindGrant
	owner := string(g.owners[d.Chain])
	switch e.kind {
	case api.HappeningCreation:
		return e.chains[string(d.Chain)] && (d.Cause == placement.CauseRepair || (grant && owner == ""))
	case api.HappeningFailure:
		return grant && e.nodes[owner]
	case api.HappeningNoLeader:
		return grant && owner != ""
	case api.HappeningElection:
		return false
	}
	switch {
	case e.restore || e.chains[string(d.Chain)]:
		return true
	case grant:
		return e.nodes[owner] || (e.pool != "" && e.pool == d.Pool())
	}
	return e.global || e.nodes[string(d.From)] || e.nodes[string(d.To)]
}

// word sets the texts of a burst. who names its chains.
func (b *burst) word(who string) {
	got := " got"
	moved := " moved"
	switch one := len(b.chains) == 1; {
	case b.ongoing:
		got = either(one, " gets", " get")
		moved = either(one, " moves", " move")
	case b.calledOff > 0:
		got = either(one, " was to get", " were to get")
		moved = either(one, " was to move", " were to move")
	}
	b.detail = whyMoved(b.why)
	switch {
	case b.grants:
		b.title = who + either(b.of == "" || len(b.chains) == 1, "", " of "+string(b.of)) + " got an owner"
		b.detail = b.to.list()
	case b.initial:
		b.title = who + got + either(b.count == 1, " a copy", " "+units.FormatInt(b.count)+" copies")
		b.detail = "on " + b.to.list()
	case b.why == placement.CauseRepair:
		b.title = who + got + " a new copy"
		b.detail = "on " + b.to.list()
	case len(b.from) == 1:
		b.title = who + moved + " off " + b.from.list()
	case len(b.to) == 1:
		b.title = who + moved + " to " + b.to.list()
	default:
		b.title = who + moved
	}
	if b.calledOff > 0 {
		b.detail = join(units.FormatInt(b.calledOff)+" called off", b.detail)
	}
}

func whyMoved(cause placement.Cause) string {
	switch cause {
	case placement.CauseBalance:
		return "other nodes suit better"
	case placement.CauseForced:
		return "as requested"
	case placement.CauseDrain:
		return "because of a drain"
	case placement.CauseConstraint:
		return "the rules ask for it"
	default:
		return ""
	}
}
