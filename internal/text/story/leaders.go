package story

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// noticed is the time within which a new leader has noticed every node that is down.
const noticed = 3 * time.Second

// Ongoing returns the episode of a node that hears no leader, which no log can have yet. silent are the
// members that it does not hear either. When these failed is not known.
func Ongoing(node string, stale *api.Staleness, silent []string, now time.Time) api.Episode {
	e := newOutage(now.Add(-time.Duration(stale.For)))
	e.ongoing = true
	e.title = "No leader"
	e.detail = node + " has heard none since it started"
	if stale.Since != nil {
		e.at = *stale.Since
		e.detail = node + " has heard none since then"
	}
	for _, id := range silent {
		e.nodes.add(id)
	}
	if len(silent) > 0 {
		e.detail += "; " + e.nodes.list() + either(len(silent) == 1, " does", " do") + " not answer"
	}
	return e.episode()
}

func newOutage(at time.Time) *event {
	e := newEvent(api.HappeningNoLeader, at)
	e.severity = api.SeverityCritical
	e.tag = "no leader"
	return e
}

// outages tells of the periods without a leader.
func (t *teller) outages() {
	for i, one := range t.entries {
		o := one.Outage
		if o == nil || t.outageBefore(o.Until) != nil { // two leaders in quick succession may both record it
			continue
		}
		e := newOutage(o.From)
		e.until = o.Until
		e.title = "No leader for " + length(o.Until.Sub(o.From))
		e.detail = "no quorum, so no writes and no leases"
		before := t.termBefore(i)
		switch {
		case before == nil && o.From.IsZero():
			e.at = o.Until
			e.title = "No leader before this"
			e.detail = "no voter remembers since when"
		case before != nil && (o.From.IsZero() || contradicts(before, o)):
			// Cluster time passes only under a leader, so it proves how long there was one at least.
			e.at = before.Wall.Add(one.At.Sub(before.At) - one.Wall.Sub(o.Until))
			e.at = o.Until.Add(-max(0, min(o.Until.Sub(e.at), o.Until.Sub(before.Wall))))
			if o.Until.Sub(e.at) < time.Second { // only an election, as when a new cluster hands over
				continue
			}
			e.title = "No leader for up to " + length(o.Until.Sub(e.at))
			e.detail = "no voter remembers since when"
		}
		t.add(e, nil)
	}
}

// contradicts reports whether e was written amid an outage. Then only a voter that was cut off remembered.
func contradicts(e *fsm.Entry, o *fsm.Outage) bool {
	return e.Wall.Sub(o.From) > noticed && o.Until.Sub(e.Wall) > noticed
}

// termBefore returns the last entry of an earlier term than that of entry i, or nil.
func (t *teller) termBefore(i int) *fsm.Entry {
	for _, e := range slices.Backward(t.entries[:i]) {
		if e.Term != t.entries[i].Term {
			return e.Entry
		}
	}
	return nil
}

// outageBefore returns the outage that had just ended at a time, or nil.
func (t *teller) outageBefore(at time.Time) *event {
	for _, e := range t.events {
		if e.kind == api.HappeningNoLeader && at.Sub(e.until).Abs() < noticed && !at.Before(e.at) {
			return e
		}
	}
	return nil
}

// elections tells of the elections, each with the outage or the failure that it followed.
func (t *teller) elections() {
	was := "" // not known until a record names a leader
	for from, r := range t.records(fsm.KindLeader) {
		id := string(r.Decision.To)
		if r.Decision.Reason.Name == "founded" { // the first leader follows nobody, so it is no event
			was = either(from.brief, "", id)
			continue
		}
		e := newEvent(api.HappeningElection, r.Wall)
		e.nodes.add(id)
		e.title = id + " leads"
		e.detail = fmt.Sprintf("term %d", r.Term)
		failure := slices.IndexFunc(t.events, func(f *event) bool {
			return f.kind == api.HappeningFailure && f.at.Sub(e.at).Abs() < noticed &&
				!f.nodes[id] && (was == "" || f.nodes[was])
		})
		switch outage := t.outageBefore(e.at); {
		case outage != nil:
			t.add(e, outage)
		case failure >= 0:
			t.succeed(t.events[failure], was, e)
		case id != was:
			e.tag = e.title
			e.detail += either(was == "", "", ", after "+was)
			t.add(e, nil)
		}
		was = either(from.brief, "", id)
	}
}

// succeed adds an election to the failure of the leader before, which only its successor could record.
func (t *teller) succeed(failure *event, was string, election *event) {
	if was != "" && len(failure.nodes) == 1 {
		failure.title = was + ", the leader, stopped answering"
	}
	election.detail += "; it knows every move and cooldown"
	t.add(election, failure)
}
