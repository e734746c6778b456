package top

import (
	"slices"
	"time"

	"github.com/clipperhouse/displaywidth"

	"github.com/holdfast-cluster/holdfast/api"
)

// events writes what happened last to a node or chain, or to all, as far as there is room.
func (p *Picture) events(w *world, v *View, about string) {
	most := p.room(v) - 1 // a blank line before the keys
	concerns := func(h api.Happening) bool {
		return string(h.Pool) == about || slices.Contains(h.Nodes, about) || slices.Contains(h.Chains, about)
	}
	for _, e := range w.story() {
		all := append([]api.Happening{e.Happening}, e.Effects...)
		if about != "" && !slices.ContainsFunc(all, concerns) {
			continue
		}
		for i := range all {
			most--
			if most < 0 {
				return
			}
			p.event(w, v, &all[i], i > 0)
		}
	}
}

// event writes a line of the history. What followed from another one is indented.
func (p *Picture) event(w *world, v *View, e *api.Happening, isEffect bool) {
	indent, took := "  ", ""
	if isEffect {
		indent = "    "
	}
	switch {
	case e.Until == nil:
		took = "going on"
	case e.Kind == api.HappeningNoLeader:
		took = "until " + clock(e.Until.In(w.now.Location()), w.now)
	case e.Until.Sub(e.Time) >= 10*time.Millisecond:
		took = seconds(e.Until.Sub(e.Time))
	}
	tone := plain
	if e.Severity != "" {
		tone = toneOf(string(e.Severity))
	} else if e.Until == nil {
		tone = moving
	}
	l := line{{plain, " " + pad(clock(e.Time.In(w.now.Location()), w.now), len(time.TimeOnly)) + indent}, {tone, e.Title}}
	room := v.Width - 1 - l.width()
	if took != "" {
		room -= displaywidth.String(took) + 2
	}
	if n := displaywidth.String(e.Detail) + 2; e.Detail != "" && (n <= room || room > 20) {
		l = append(l, span{plain, pad(": "+e.Detail, min(n, room))})
	}
	if took != "" {
		l = append(l.to(v.Width-1-displaywidth.String(took)), span{plain, took})
	}
	p.add(v.Width, l...)
}
