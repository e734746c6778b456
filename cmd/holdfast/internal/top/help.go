package top

// foot writes the keys into the last line of the terminal.
func (p *Picture) foot(v *View) {
	if v.Height == 0 {
		return
	}
	p.lines = p.lines[:min(len(p.lines), max(0, v.Height-1))]
	for len(p.lines) < v.Height-1 {
		p.add(v.Width)
	}
	l := line{}
	for _, k := range v.keys() {
		l = append(l, span{plain, " "}, span{bold, k[0]}, span{plain, " " + k[1] + " "})
	}
	p.add(v.Width, l...)
}

// keys returns the keys of the page, and what they do.
func (v *View) keys() [][2]string {
	switch {
	case v.Page == Find:
		return [][2]string{{"↑↓", "choose"}, {"enter", "open"}, {"esc", "back"}}
	case v.Page == Pools:
		return [][2]string{{"esc", "back"}, {"↑↓", "choose a pool"}, {"/", "find"}, {"?", "help"}, {"q", "quit"}}
	case v.Page == Help:
		return [][2]string{{"?", "back"}, {"q", "quit"}}
	case v.Page == Opened:
		return [][2]string{{"esc", "back"}, {"↑↓", "next"}, {"←→", "time"}, {"tab", "machine or chain"}, {"/", "find"}, {"?", "help"}, {"q", "quit"}}
	case v.Width >= wide:
		return [][2]string{
			{"←→", "step in time "},
			{"space", "replay "},
			{"end", "now "},
			{"tab", "machine or chain "},
			{"↑↓", "choose "},
			{"enter", "open "},
			{"m", "may I stop it? "},
			{"/", "find "},
			{"?", "help "},
			{"q", "quit"},
		}
	}
	return [][2]string{{"←→", "time"}, {"space", "replay"}, {"end", "now"}, {"tab", "choose"}, {"enter", "open"}, {"/", "find"}, {"?", "help"}, {"q", "quit"}}
}

// help explains the signs and keys.
func (p *Picture) help(v *View) {
	for _, l := range []string{
		"A row is a machine, a column is a chain (a shard), and a sign is a copy:",
		"",
		"  ●  live                 ◐  on its way           ○  out of reach",
		"  │  the chain has copies above and below, but none here",
		"",
		"In a wide terminal, the right half shows the same machines through time:",
		"",
		"  ━  leads    ─  answers    ╌  does not answer    3  so many copies came",
		"",
		"  ← →        go back to what happened before, or forward",
		"  space      show what happened since then, step by step; again: stop",
		"  end        go back to the present",
		"  ↑ ↓        choose a machine or, after tab, a chain",
		"  enter      why the chain is where it is, or what the machine has",
		"  m          may I stop the chosen machine?",
		"  p          the pools and their workers",
		"  /          find a machine or chain by its name",
		"  esc        back, or choose none",
	} {
		p.add(v.Width, span{plain, " " + l})
	}
}

// find draws what was typed, and the chains and machines whose names have it.
func (p *Picture) find(s *State, v *View) {
	p.add(v.Width, span{plain, " Find a machine or chain: "}, span{bold, v.Typed + "_"})
	p.add(v.Width)
	all := s.find(v.Typed)
	first := max(0, v.Match-p.room(v)+2)
	for i, f := range all[first:min(len(all), first+max(1, p.room(v)-1))] {
		mark, what := "  ", "chain"
		if f.isNode {
			what = "machine"
		}
		if first+i == v.Match {
			mark = "> "
		}
		p.add(v.Width, span{plain, " "}, span{bold, mark}, span{plain, pad(what, 9) + f.id})
	}
	switch {
	case len(all) == 0 && s.Some && s.Answer.Ask.Find != v.Typed:
		p.add(v.Width, span{plain, " Asking for the chains that begin with this."})
	case len(all) == 0:
		p.add(v.Width, span{plain, " Nothing has this in its name."})
	}
}
