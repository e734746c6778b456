package top

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clipperhouse/displaywidth"
)

// lanes show what happened to each node. Each column is a step, so that quiet time costs no room.
type lanes struct {
	cells  map[string]line // by node
	steps  []time.Time     // of the columns
	cursor int             // column of the time that is shown; -1: now
}

// lanes draws the last steps, or those around the time that is shown, for the nodes in rows.
func (s *State) lanes(v *View, width int, rows []row) *lanes {
	all := s.steps()
	end := len(all)
	if !v.At.IsZero() {
		for end > width && all[end-1].After(v.At) {
			end--
		}
	}
	begin, before := max(0, end-width), time.Time{}
	if begin > 0 {
		before = all[begin-1]
	}
	all = all[begin:end]
	out := &lanes{cells: map[string]line{}, steps: all, cursor: -1}
	if len(all) == 0 {
		return out
	}
	state := map[string]string{}
	for i := range rows {
		if n := rows[i].node; n != nil {
			state[n.ID] = ""
		}
	}
	for i := range s.Overview.Nodes {
		if n := &s.Overview.Nodes[i]; has(state, n.ID) {
			state[n.ID] = n.State
		}
	}
	next := 0 // the newest decision that is not undone
	for i := len(all) - 1; i >= 0; i-- {
		if all[i].Equal(v.At) {
			out.cursor = i
		}
		next = s.skip(next, all[i], state, nil)
		was := map[string]string{}
		for id, now := range state {
			was[id] = now
		}
		came := map[string]int{}
		if i > 0 {
			next = s.skip(next, all[i-1], state, came)
		} else {
			next = s.skip(next, before, state, came)
		}
		leader := s.leaderAt(all[i])
		for id := range was {
			out.cells[id] = append(out.cells[id], cell(was[id], id == leader, came[id]))
		}
	}
	return out
}

// skip undoes the changes of nodes after t, and counts the copies that came to each.
func (s *State) skip(next int, t time.Time, state map[string]string, came map[string]int) int {
	for ; next < len(s.Decisions) && s.Decisions[next].WallTime.After(t); next++ {
		d := &s.Decisions[next]
		switch {
		case d.Verdict != "accepted" || !has(state, string(d.To)):
		case d.Kind == "node" && d.ReasonName == "joined":
			state[string(d.To)] = ""
		case d.Kind == "node":
			if isState(d.Was) {
				state[string(d.To)] = d.Was
			}
		case came != nil && (d.Kind == "assign" || d.Kind == "open-move"):
			came[string(d.To)]++
		}
	}
	return next
}

func has(state map[string]string, id string) bool {
	_, ok := state[id]
	return ok
}

func cell(state string, leads bool, came int) span {
	switch {
	case state == "":
		return span{plain, " "}
	case state != "alive":
		return span{short, "╌"}
	case came > 9:
		return span{moving, "+"}
	case came > 0:
		return span{moving, strconv.Itoa(came)}
	case leads:
		return span{bold, "━"}
	}
	return span{plain, "─"}
}

// of returns the lane of a node. Its cells were made from the newest to the oldest.
func (l *lanes) of(id string) line {
	cells := l.cells[id]
	out := make(line, 0, len(cells))
	for i := len(cells) - 1; i >= 0; i-- {
		out = append(out, cells[i])
	}
	return out
}

// tags writes above the lanes what happened, the newest first, as far as two rows have room.
func (p *Picture) tags(w *world, v *View, l *lanes, start int) {
	width := v.Width - start
	rows := [2][]string{cellsOf(strings.Repeat(" ", width)), cellsOf(strings.Repeat(" ", width))}
	free := func(row, from, to int) bool {
		taken := func(cell string) bool { return cell != " " }
		return from >= 0 && to <= width && !slices.ContainsFunc(rows[row][max(0, from-1):min(width, to+1)], taken)
	}
	for _, e := range w.story() {
		x, _ := slices.BinarySearchFunc(l.steps, e.Time, time.Time.Compare)
		tag := cellsOf("╷" + printable(e.Tag))
		from := x
		if x+len(tag) > width {
			tag = append(tag[1:], "╷")
			from = x + 1 - len(tag)
		}
		switch {
		case e.Tag == "" || x == len(l.steps) || len(l.steps) > 0 && e.Time.Before(l.steps[0].Add(-together)):
		case free(1, from, from+len(tag)):
			copy(rows[1][from:], tag)
		case free(0, from, from+len(tag)) && free(1, x, x+1):
			copy(rows[0][from:], tag)
			rows[1][x] = "│"
		}
	}
	for _, row := range rows {
		if text := strings.Join(row, ""); strings.TrimSpace(text) != "" {
			p.add(v.Width, span{plain, strings.Repeat(" ", start) + text})
		}
	}
}

// cellsOf returns one string for each column of a text. The second column of a wide character is "".
func cellsOf(text string) []string {
	var cells []string
	for g := displaywidth.StringGraphemes(text); g.Next(); {
		switch g.Width() {
		case 1:
			cells = append(cells, g.Value())
		case 2:
			cells = append(cells, g.Value(), "")
		}
	}
	return cells
}
