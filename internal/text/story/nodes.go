package story

import (
	"maps"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// atOnce is the time within which changes of nodes are told as one.
const atOnce = time.Second

// nodeGroup is nodes that changed in the same way at about the same time.
type nodeGroup struct {
	*event
	first Record
	loss  *loss // nil: not known
}

// nodes tells of nodes that failed, returned, joined or left.
func (t *teller) nodes() {
	type change struct {
		kind string
		left bool
	}
	var all []*nodeGroup
	open := map[change]*nodeGroup{}
	for from, r := range t.records(fsm.KindNode) {
		key := change{kind: api.HappeningMembers, left: r.state() == placement.NodeLeft}
		switch {
		case r.failed():
			key.kind = api.HappeningFailure
		case r.state() == placement.NodeAlive:
			key.kind = api.HappeningReturn
		case !key.left && r.Decision.Reason.Name != nodeJoined:
			continue
		}
		g := open[key]
		if g == nil || r.Wall.Sub(g.at) >= atOnce {
			g = &nodeGroup{event: newEvent(key.kind, r.Wall), first: r, loss: newLoss()}
			open[key] = g
			all = append(all, g)
		}
		g.nodes.add(string(r.Decision.To))
		if l := from.losses[r.Decision.To]; l != nil && g.loss != nil {
			maps.Copy(g.loss.chains, l.chains)
			maps.Copy(g.loss.last, l.last)
		} else {
			g.loss = nil
		}
	}
	for _, g := range all {
		t.wordNodes(g)
		t.add(g.event, nil)
	}
}

func (t *teller) wordNodes(g *nodeGroup) {
	who := t.machines(g.nodes)
	few := either(len(g.nodes) == 1, who, units.FormatInt(len(g.nodes)))
	switch g.kind {
	case api.HappeningMembers:
		g.title = who + either(g.first.state() == placement.NodeLeft, " left", " joined")
	case api.HappeningReturn:
		g.title = who + either(len(g.nodes) == 1, " is back", " are back")
		g.tag = few + " back"
	case api.HappeningFailure:
		g.title = who + " stopped answering"
		if t.outageBefore(g.at) != nil { // nobody could record when it stopped
			g.title = who + " had stopped by the end of the outage"
		}
		g.tag = few + " gone"
		g.severity = api.SeverityWarning
		g.detail = g.first.Detail()
		if g.detail != "" && len(g.nodes) > 1 {
			g.detail = string(g.first.Decision.To) + ": " + g.detail
		}
		if g.loss == nil {
			return
		}
		g.chains = g.loss.chains
		g.detail = join(g.loss.words(len(g.nodes)), g.detail)
		if len(g.loss.last) > 0 {
			g.severity = api.SeverityCritical
		}
	}
}

// workers tells of the sessions of a pool that began, ended or changed in the same way, at about the same time.
func (t *teller) workers() {
	type change struct {
		pool placement.PoolID
		why  placement.ReasonName
		over bool // a condition has ended
	}
	type group struct {
		*event
		change change
		reason placement.Reason // of the first
		ids    names
	}
	var all []*group
	open := map[change]*group{}
	for from, r := range t.records(fsm.KindWorker, fsm.KindWorkerCondition) {
		if from.brief {
			continue
		}
		pool, _, _ := placement.ParseWorkerNode(r.Decision.To)
		over := r.Decision.Kind == fsm.KindWorkerCondition && r.Decision.Reason.Detail == ""
		key := change{pool, r.Decision.Reason.Name, over}
		g := open[key]
		if g == nil || r.Wall.Sub(g.until) >= together {
			g = &group{newEvent(api.HappeningWorkers, r.Wall), key, r.Decision.Reason, names{}}
			g.pool = pool
			open[key] = g
			all = append(all, g)
		}
		g.until = r.Wall
		g.ids.add(string(r.Decision.To))
	}
	for _, g := range all {
		g.title = t.counted(g.event, g.ids, "worker") + " of " + string(g.pool)
		g.detail = g.ids.list()
		if len(g.ids) == 1 {
			g.title = "Worker " + g.ids.list()
			g.detail = g.reason.Detail
		}
		switch g.reason.Name {
		case placement.ReasonJoined:
			g.title += " joined"
		case placement.ReasonLeaseExpired:
			g.title += " fell silent"
			g.severity = api.SeverityWarning
		case placement.ReasonName(placement.WorkerFailing):
			g.title += either(g.change.over, " recovered", " kept failing")
			g.severity = either(g.change.over, "", api.SeverityWarning)
		case placement.ReasonName(placement.WorkerNotReady):
			g.title += either(g.change.over, " became ready", " stopped being ready")
			g.inert = !g.change.over
		case placement.ReasonName(placement.WorkerUnreachable):
			g.title += either(g.change.over, " had no more reports of failed connections", " could not be reached")
			g.severity = either(g.change.over, "", api.SeverityWarning)
			g.inert = true
		default:
			g.title += " stopped"
		}
		t.add(g.event, nil)
	}
}

// quarantines tells of the chains that were blamed for crashes.
func (t *teller) quarantines() {
	for _, r := range t.records(fsm.KindQuarantine) {
		e := newEvent(api.HappeningWorkers, r.Wall)
		e.title = string(r.Decision.Chain) + " was quarantined"
		e.detail = r.Decision.Reason.Detail
		e.severity = api.SeverityWarning
		e.pool = r.Decision.Pool()
		e.chains.add(string(r.Decision.Chain))
		e.inert = true // the other chains move because of the crash
		t.add(e, nil)
	}
}
