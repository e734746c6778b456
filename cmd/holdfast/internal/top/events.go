package top

import (
	"slices"
	"time"
	"unicode/utf8"
)

// events writes what happened last to a node or chain, or to all, as far as there is room.
func (p *Picture) events(w *world, v *View, about string) {
	most := p.room(v) - 1 // a blank line before the keys
	for _, e := range w.story() {
		if about != "" && !e.isAbout(about) {
			continue
		}
		for i, e := range append([]event{e}, e.kids...) {
			if most--; most < 0 {
				return
			}
			p.event(w, v, e, i > 0)
		}
	}
}

func (e *event) isAbout(id string) bool {
	return slices.Contains(e.about, id) || slices.ContainsFunc(e.kids, func(k event) bool { return k.isAbout(id) })
}

// event writes an event. What followed from another event is indented.
func (p *Picture) event(w *world, v *View, e event, isKid bool) {
	indent, took := "  ", ""
	if isKid {
		indent = "    "
	}
	switch {
	case e.goes:
		took = "going on"
	case e.took >= 10*time.Millisecond:
		took = seconds(e.took)
	}
	l := line{{plain, " " + pad(clock(e.at.In(w.now.Location()), w.now), len(time.TimeOnly)) + indent}, {e.tone, e.text}}
	room := v.Width - 1 - l.width()
	if took != "" {
		room -= utf8.RuneCountInString(took) + 2
	}
	if n := utf8.RuneCountInString(e.why) + 2; e.why != "" && (n <= room || room > 20) {
		l = append(l, span{plain, pad(": "+e.why, min(n, room))})
	}
	if took != "" {
		l = append(l.to(v.Width-1-utf8.RuneCountInString(took)), span{plain, took})
	}
	p.add(v.Width, l...)
}
