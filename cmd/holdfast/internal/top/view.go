package top

import (
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	replayEvery = 500 * time.Millisecond // for each step
	replaySteps = 20                     // of a replay that begins in the present
)

// Page is what fills the terminal.
type Page int

// Pages.
const (
	Home   Page = iota
	Opened      // the chosen chain or machine
	Find
	Help
	Pools // with the workers of the chosen one
)

// View is what the user looks at.
type View struct {
	Width, Height int       // of the terminal; a height of 0 is unlimited
	Now           time.Time // by the clock of this machine; its location is used for all times
	At            time.Time // an earlier time, by the clock of the nodes; zero: now
	Silent        bool      // no node answers
	Distrust      string    // with Silent: why the TLS check of a node fails, if it does
	Page          Page
	Chains        bool   // the arrow keys choose a chain, not a machine
	Chain, Node   string // chosen; "": none
	Pool          string // chosen on the page of pools
	Typed         string // to find a chain or machine
	Match         int    // the chosen one of those found

	playing bool
	stepped time.Time // when the replay made its last step
}

// Ask is what a view shows beyond the state of the cluster.
type Ask struct {
	Chain string // where it is
	Why   bool   // and why
	Node  string // whether it may be stopped
	Find  string // chains that begin with this
	Pool  string // its workers
}

// Ask returns what to ask for the view.
func (v *View) Ask() Ask {
	switch {
	case v.Page == Find:
		return Ask{Find: v.Typed}
	case v.Page == Pools:
		return Ask{Pool: v.Pool}
	case v.Chains:
		return Ask{Chain: v.Chain, Why: v.Chain != "" && (v.Page == Opened || v.Height >= tall)}
	case v.Page == Opened:
		return Ask{Node: v.Node}
	}
	return Ask{}
}

// Press handles what the terminal sent, which may be several keys. It returns false to quit.
func (v *View) Press(sent string, s *State) bool {
	for _, key := range keysIn(sent) {
		switch {
		case key == "ctrl-c", key == "q" && v.Page != Find:
			return false
		case v.Page == Find:
			v.find(key, s)
		case v.Page == Pools && (key == "up" || key == "down"):
			v.choosePool(s, map[string]int{"up": -1, "down": 1}[key])
		default:
			v.press(key, s)
		}
	}
	return true
}

func (v *View) press(key string, s *State) {
	switch key {
	case "left":
		v.At, v.playing = s.Step(v.At, -1), false
	case "right":
		v.At, v.playing = s.Step(v.At, 1), false
	case " ":
		if v.playing = !v.playing; v.playing && v.At.IsZero() {
			v.At = s.Step(v.At, -replaySteps)
		}
		v.stepped = v.Now
	case "end":
		v.At, v.playing = time.Time{}, false
	case "tab":
		if v.Chains || v.Node != "" {
			v.Chains = !v.Chains
		}
		v.choose(s, 0)
	case "up":
		v.choose(s, -1)
	case "down":
		v.choose(s, 1)
	case "enter", "m":
		v.Chains = v.Chains && key == "enter"
		v.choose(s, 0)
		v.Page = Opened
	case "p":
		if v.Page == Pools {
			v.Page = Home
			return
		}
		v.Page, v.At, v.playing = Pools, time.Time{}, false
		v.choosePool(s, 0)
	case "/":
		v.Page, v.Typed, v.Match = Find, "", 0
	case "?":
		if v.Page != Help {
			v.Page = Help
		} else {
			v.Page = Home
		}
	case "esc":
		if v.Page == Home {
			v.Chains, v.Chain, v.Node = false, "", ""
		}
		v.Page = Home
	}
}

// choose chooses the machine or chain that is so many after the chosen one, or the first.
func (v *View) choose(s *State, by int) {
	var all []string
	chosen := &v.Node
	if v.Chains {
		chosen = &v.Chain
		for i := range s.Chains {
			if c := &s.Chains[i]; c.Spec.Pool == "" || c.ID == v.Chain { // those of pools are not drawn
				all = append(all, c.ID)
			}
		}
	} else {
		for i := range s.Overview.Nodes {
			all = append(all, s.Overview.Nodes[i].ID)
		}
	}
	*chosen = neighbour(all, *chosen, by)
}

// choosePool is [View.choose] for pools.
func (v *View) choosePool(s *State, by int) {
	var all []string
	for _, pool := range s.pools().List {
		all = append(all, pool.ID)
	}
	v.Pool = neighbour(all, v.Pool, by)
}

// neighbour returns the name that is so many after the chosen one, or the first, or "" if there is none.
func neighbour(all []string, chosen string, by int) string {
	n := len(all)
	if n == 0 {
		return ""
	}
	at := slices.Index(all, chosen)
	if at < 0 && by > 0 {
		by--
	}
	return all[((max(at, 0)+by)%n+n)%n]
}

// find handles a key while the user types a name.
func (v *View) find(key string, s *State) {
	found := s.find(v.Typed)
	switch key {
	case "esc":
		v.Page = Home
	case "up":
		v.Match = max(0, v.Match-1)
	case "down", "tab":
		v.Match = min(v.Match+1, max(0, len(found)-1))
	case "enter":
		if len(found) > 0 {
			f := found[min(v.Match, len(found)-1)]
			if v.Page, v.Chains = Opened, !f.isNode; f.isNode {
				v.Node = f.id
			} else {
				v.Chain = f.id
			}
		}
	case "backspace":
		_, n := utf8.DecodeLastRuneInString(v.Typed)
		v.Typed, v.Match = v.Typed[:len(v.Typed)-n], 0
	default:
		if len(key) == 1 && key > " " {
			v.Typed, v.Match = v.Typed+key, 0
		}
	}
}

// Replay goes on to the next step if it is time.
func (v *View) Replay(s *State) {
	if !v.playing || v.Now.Sub(v.stepped) < replayEvery {
		return
	}
	v.stepped = v.Now
	v.At = s.Step(v.At, 1)
	v.playing = !v.At.IsZero()
}

// found is a chain or machine whose name has what was typed.
type found struct {
	id     string
	isNode bool
}

// find returns the machines and chains whose names contain a text. If there are too many chains to
// know each, it returns those that begin with it, as soon as a node has named them.
func (s *State) find(text string) []found {
	var out []found
	add := func(id string, isNode bool) {
		if strings.Contains(strings.ToLower(id), strings.ToLower(text)) {
			out = append(out, found{id, isNode})
		}
	}
	for i := range s.Overview.Nodes {
		add(s.Overview.Nodes[i].ID, true)
	}
	if s.Some {
		for _, id := range s.Answer.Found {
			add(id, false)
		}
		return out
	}
	for i := range s.Chains {
		add(s.Chains[i].ID, false)
	}
	return out
}

// keysIn splits what a terminal sent into keys: some are several bytes, which arrive together.
func keysIn(sent string) []string {
	var out []string
	for sent != "" {
		_, n := utf8.DecodeRuneInString(sent)
		if len(sent) > 2 && (strings.HasPrefix(sent, "\x1b[") || strings.HasPrefix(sent, "\x1bO")) {
			for n = 2; n < len(sent)-1 && sent[n] < '@'; n++ {
			}
			n++
		}
		out = append(out, keyName(sent[:n]))
		sent = sent[n:]
	}
	return out
}

func keyName(key string) string {
	switch key {
	case "\x03":
		return "ctrl-c"
	case "\x1b":
		return "esc"
	case "\t", "\x1b[Z":
		return "tab"
	case "\r", "\n":
		return "enter"
	case "\x7f", "\b":
		return "backspace"
	case "\x1b[A", "\x1bOA":
		return "up"
	case "\x1b[B", "\x1bOB":
		return "down"
	case "\x1b[C", "\x1bOC":
		return "right"
	case "\x1b[D", "\x1bOD":
		return "left"
	case "\x1b[F", "\x1bOF", "\x1b[4~", "\x1b[8~":
		return "end"
	}
	return key
}
