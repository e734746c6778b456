package story

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

const (
	fleetMin     = 40                // in a cluster of up to so many nodes, each restart is told
	restartMax   = 150 * time.Second // a node that is back sooner was restarted
	restartPause = 10 * time.Minute  // ends a series
	seriesMin    = 3
)

// restart is the failure and the return of the same nodes.
type restart struct{ gone, back *event }

// restarts replaces the events of a rolling restart of a zone by one. A failure that made a chain
// unreadable stays.
func (t *teller) restarts() {
	if t.view.Nodes.Len() <= fleetMin {
		return
	}
	var series [][]restart
	open := map[string]int{}    // in series, by zone
	down := map[string]*event{} // by its nodes
	for _, e := range t.events {
		key := strings.Join(e.nodes.sorted(), " ")
		if e.kind == api.HappeningFailure && e.severity != api.SeverityCritical {
			down[key] = e
		}
		gone := down[key]
		if e.kind != api.HappeningReturn || gone == nil || e.at.Sub(gone.at) >= restartMax {
			continue
		}
		delete(down, key)
		zone := t.zoneOf(e.nodes)
		i, ok := open[zone]
		if !ok || gone.at.Sub(series[i][len(series[i])-1].back.at) >= restartPause {
			i = len(series)
			open[zone] = i
			series = append(series, nil)
		}
		series[i] = append(series[i], restart{gone, e})
	}
	for _, s := range series {
		if len(s) >= seriesMin {
			t.replace(s)
		}
	}
}

func (t *teller) replace(series []restart) {
	e := newEvent(api.HappeningRestarts, series[0].gone.at)
	replaced := map[*event]bool{}
	var most int
	var away time.Duration
	for _, r := range series {
		replaced[r.gone] = true
		replaced[r.back] = true
		maps.Copy(e.nodes, r.gone.nodes)
		e.effects = append(e.effects, r.gone.effects...)
		e.until = r.back.at
		most = max(most, len(r.gone.nodes))
		away = max(away, r.back.at.Sub(r.gone.at))
	}
	if len(e.nodes) == most { // the same nodes fail again and again
		return
	}
	e.title = fmt.Sprintf("%s were restarted, %d at a time", t.machines(e.nodes), most)
	e.detail = "each was back within " + length(away)
	e.tag = "restarts"
	t.events = slices.DeleteFunc(t.events, func(e *event) bool { return replaced[e] })
	t.add(e, nil)
}
