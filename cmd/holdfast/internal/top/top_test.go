package top

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clipperhouse/displaywidth"
	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/testing/golden"
)

var update = flag.Bool("update", false, "rewrite the golden files")

func noon() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) }

// wellState returns five nodes with chains of three copies each, except that archive has one.
func wellState(chains int) *State {
	s := &State{Asked: noon()}
	o := &s.Overview
	o.Time = noon()
	o.Status = api.ClusterStatus{
		Cluster: api.Cluster{Name: "holdfast"}, Node: "n2", Leader: &api.Leader{Node: "n1"}, Quorum: true, Term: 2,
		Voters: []string{"n1", "n2", "n3", "n4", "n5"},
	}
	for i := range 5 {
		o.Nodes = append(o.Nodes, api.NodeBrief{
			ID: fmt.Sprintf("n%d", i+1), Zone: fmt.Sprintf("z%d", i+1), Voter: true, State: "alive", Eligibility: "eligible", Weight: 1, CanStop: i > 0,
		})
	}
	o.Nodes[0].Blocker = "chain archive would be unreadable: its only copy is here"
	s.Config.RepairDelay = api.Duration(15 * time.Second)
	for i := range chains {
		c := api.Chain{ID: fmt.Sprintf("chain-%02d", i), Spec: api.Spec{Desired: new(3)}}
		if i == 1 {
			c.ID, c.Spec.Desired = "archive", new(1)
		}
		for k := range *c.Spec.Desired {
			n := (i*2 + k*(1+i%2) + 3) % 5
			c.Holders = append(c.Holders, api.Holder{Node: fmt.Sprintf("n%d", n+1), Phase: "ready"})
		}
		s.Chains = append(s.Chains, c)
	}
	o.Status.Chains.Total = chains
	s.count()
	s.Decisions = []api.Decision{
		decision(-60*time.Second, "open-move", "balance", "chain-03", "n5", "n2"),
		decision(-61*time.Second, "open-move", "balance", "chain-04", "n3", "n2"),
		decision(-280*time.Second, "assign", "repair", "chain-03", "", "n4"), // the second copy of a new chain
		decision(-281*time.Second, "assign", "repair", "chain-03", "", "n5"),
		decision(-300*time.Second, "leader", "", "", "", "n1"),
	}
	s.Decisions[3].Reason = "first-copy: 0 of 3 copies are there"
	s.Acts = []api.ActRecord{{
		Actor: "ann", Reason: "slow disk\x1b[2J", Act: "set-weight", Target: "n3", After: map[string]any{"weight": 0.2}, WallTime: noon().Add(-62 * time.Second),
	}}
	addFields(s.Decisions)
	s.Story = &api.Story{Episodes: []api.Episode{
		episode(-62*time.Second, 0, api.HappeningAct, "Weight of n3 set to 0.2", "by ann: “slow disk\x1b[2J”", "slow disk",
			episode(-61*time.Second, time.Second, api.HappeningCopies, "2 chains moved to n2", "", "")),
		episode(-6*time.Minute, time.Minute, api.HappeningNoLeader, "No leader for 1 min", "no quorum", "no leader"),
	}}
	return s
}

// olderState returns what a server sends that does not word the past.
func olderState() *State {
	s := failedState()
	s.Story = nil
	return s
}

func decision(at time.Duration, kind, cause, chain, from, to string) api.Decision {
	return api.Decision{
		Term: 2, Kind: kind, Cause: cause, Chain: chain, From: api.NullString(from), To: api.NullString(to), Verdict: "accepted", WallTime: noon().Add(at),
		ClusterTime: api.ClusterTime(time.Hour + at),
	}
}

// failedState returns the state 3 s after n1, which led and has archive, was killed.
func failedState() *State {
	s := wellState(28)
	n1 := &s.Overview.Nodes[0]
	n1.State, n1.CanStop = "suspect", false
	s.Overview.Status.Leader, s.Overview.Unavailable = &api.Leader{Node: "n4"}, []string{"archive"}
	for i := range s.Overview.Nodes {
		s.Overview.Nodes[i].CanStop = false
	}
	gone := decision(-3*time.Second, "node", "", "", "", "n1")
	gone.Reason = "suspect: was alive; connection refused"
	s.Decisions = append([]api.Decision{decision(-2700*time.Millisecond, "leader", "", "", "", "n4"), gone}, s.Decisions...)
	addFields(s.Decisions)
	s.Decisions[1].Detail = "connection refused"
	s.Story.Episodes = slices.Insert(s.Story.Episodes, 0,
		episode(-3*time.Second, 0, api.HappeningFailure, "n1, the leader, stopped answering", "connection refused", "n1 gone"))
	return s
}

func leaderlessState() *State {
	s := failedState()
	s.Overview.Status.Leader, s.Overview.Status.Gossip = nil, &api.Gossip{Silent: []string{"n1", "n2", "n3"}}
	for i := range 3 {
		s.Overview.Nodes[i].Heard = new(false)
	}
	return s
}

func repairState() *State {
	s := failedState()
	for i := range s.Chains {
		c := &s.Chains[i]
		for _, h := range c.Holders {
			if h.Node == "n1" && i%4 == 0 {
				c.Holders = append(c.Holders, api.Holder{Node: fmt.Sprintf("n%d", 2+i%3), Phase: "pulling"})
			}
		}
	}
	return s
}

func manyState() *State {
	s := failedState()
	s.Some, s.Chains = true, s.Chains[:8]
	s.Overview.Status.Chains.Total = 25000
	s.Overview.Status.Chains.Unavailable = 1
	s.Overview.Status.Chains.Under = 1200
	s.Overview.Status.MovesOpen = 40
	for i := range s.Overview.Nodes {
		s.Overview.Nodes[i].Copies = 15000 + i
	}
	return s
}

// wideState returns a thousand machines in five zones. Those of zone z3 do not answer.
func wideState() *State {
	s := manyState()
	s.Overview.Status.Chains = api.ChainCounts{Total: 100_000, Under: 60_000}
	s.Overview.Status.Leader, s.Overview.Unavailable = &api.Leader{Node: "n0007"}, nil
	s.Overview.Nodes, s.Chains, s.Decisions = nil, nil, nil
	s.Story.Episodes[0].Title = "200 machines of zone z3 stopped answering"
	for i := range 1000 {
		n := api.NodeBrief{ID: fmt.Sprintf("n%04d", i), Zone: fmt.Sprintf("z%d", i/200), State: "alive", Eligibility: "eligible", Copies: 300 + i/200, CanStop: true}
		if i/200 == 3 {
			n.State, n.CanStop = "dead", false
			gone := decision(-3*time.Second, "node", "", "", "", n.ID)
			gone.Was = api.NodeAlive
			s.Decisions = append(s.Decisions, gone)
		}
		s.Overview.Nodes = append(s.Overview.Nodes, n)
	}
	return s
}

// quietState returns very many chains that are all well.
func quietState() *State {
	s := wellState(0)
	s.Some, s.Overview.Status.Chains.Total = true, 25_000
	for i := range s.Overview.Nodes {
		s.Overview.Nodes[i].Copies = 15_000 - 3000*(i%2)
	}
	return s
}

// whyState returns a state with the answers about a chain and a machine.
func whyState(ask Ask) *State {
	s := wellState(28)
	s.Config.ScoreFloor, s.Config.HysteresisGap = 0.5, 0.2
	rated := func(node string, score float64, limiting, input string) api.Candidate {
		return api.Candidate{Node: node, Score: &score, Limiting: api.NullString(limiting), Axes: []api.Axis{{Name: limiting, Input: api.NullString(input)}}}
	}
	s.Answer = Answer{
		Ask: ask,
		Why: &api.Explanation{
			Action: "none", Text: "all copies are on nodes that suit them",
			Holders:    []api.Candidate{rated("n2", 0.98, "load", "load 9, mean 8"), rated("n4", 1, "", ""), rated("n5", 0.7, "load", "load 12, mean 8")},
			Candidates: []api.Candidate{rated("n3", 0.2, "weight", "0.2 of 1"), {Node: "n1", Why: "does not answer"}},
		},
		Stop: &api.CanStop{Blockers: []api.StopBlocker{{Text: "chain archive would be unreadable: its only copy is here"}, {Text: "only 2 of 5 voters would be left"}}, BlockersTotal: 2},
		Node: &api.Node{Drain: &api.Drain{Left: 5, Moving: 3, StuckAll: 1, Stuck: []api.StuckCopy{{Chain: "archive", Why: "no node has room for it"}}}},
	}
	return s
}

// replicasState returns a cluster in which chain-03 has acks, and takes no writes.
func replicasState() *State {
	s := whyState(Ask{Chain: "chain-03", Why: true})
	s.Answer.Why.Replication = &api.Replication{
		NoWrites: "a write needs 1 replica, and 0 can confirm it: n4 lags by 7s",
		Copies: []api.CopyStand{
			{Node: "n2", Role: "primary", Member: true, Position: &api.Position{Token: 42, Offset: 900}},
			{Node: "n4", Role: "replica", Member: true, Position: &api.Position{Token: 42, Offset: 860}, Trouble: "lags by 7s"},
			{Node: "n5", Role: "sealed", Trouble: "has lost its data"},
		},
	}
	return s
}

func movingState() *State {
	s := repairState()
	s.Overview.Status.MovesOpen = 9
	for i, size := range []int64{300_000, 120_000_000, 0} {
		s.Moves = append(s.Moves, api.Move{Chain: fmt.Sprintf("chain-%02d", 4*i+4), From: api.NullString([]string{"", "n2", ""}[i]), To: "n4", Phase: "pulling", BytesDone: size / 4, BytesTotal: size})
	}
	s.Moves = append(s.Moves, api.Move{Chain: "chain-20", From: "n2", To: "n4", Phase: "dropping"}) // its copy is there
	return s
}

// Each picture must be as in its golden file, and no line may be wider than the terminal.
func TestDraw(t *testing.T) {
	for _, c := range []struct {
		name  string
		state *State
		view  View
	}{
		{"well", wellState(28), View{Width: 100, Height: 30}},
		{"well-wide", wellState(28), View{Width: 140, Height: 30}},
		{"failed", failedState(), View{Width: 80, Height: 24}},
		{"failed-wide", failedState(), View{Width: 140, Height: 30}},
		{"repair", repairState(), View{Width: 100, Height: 30}},
		{"past", failedState(), View{Width: 140, Height: 30, At: noon().Add(-60 * time.Second)}},
		{"leaderless", leaderlessState(), View{Width: 80, Height: 24}},
		{"silent", wellState(28), View{Width: 80, Height: 24, Silent: true, Now: noon().Add(7 * time.Second)}},
		{"empty", wellState(0), View{Width: 80, Height: 24}},
		{"chosen", wellState(60), View{Width: 80, Height: 24, Chains: true, Chain: "chain-55"}},
		{"many", manyState(), View{Width: 80, Height: 24}},
		{"zones", wideState(), View{Width: 80, Height: 24, Node: "n0002"}},
		{"quiet", quietState(), View{Width: 100, Height: 30}},
		{"asking", quietState(), View{Width: 80, Height: 10, Page: Opened, Chains: true, Chain: "web"}},
		{"moving", movingState(), View{Width: 100, Height: 30}},
		{"chain", whyState(Ask{Chain: "chain-03", Why: true}), View{Width: 80, Height: 24, Page: Opened, Chains: true, Chain: "chain-03"}},
		{"chain-wide", whyState(Ask{Chain: "chain-03", Why: true}), View{Width: 140, Height: 40, Chains: true, Chain: "chain-03"}},
		{"replicas", replicasState(), View{Width: 80, Height: 24, Page: Opened, Chains: true, Chain: "chain-03"}},
		{"machine", whyState(Ask{Node: "n1"}), View{Width: 80, Height: 24, Page: Opened, Node: "n1"}},
		{"find", wellState(28), View{Width: 80, Height: 24, Page: Find, Typed: "1", Match: 2}},
		{"many-past", wideState(), View{Width: 80, Height: 24, At: noon().Add(-4 * time.Second)}},
		{"small", failedState(), View{Width: 40, Height: 12}},
		{"tiny", failedState(), View{Width: 5, Height: 2}},
		{"help", wellState(28), View{Width: 80, Height: 24, Page: Help}},
		{"pools", poolsState(0), View{Width: 100, Height: 30}},
		{"pools-piped", poolsState(0), View{Width: 100}},
		{"pools-small", poolsState(0), View{Width: 80, Height: 24}},
		{"pools-past", poolsState(0), View{Width: 100, Height: 30, At: noon().Add(-30 * time.Second)}},
		{"workers", poolsState(3), View{Width: 100, Height: 24, Page: Pools, Pool: "rooms"}},
		{"workers-many", poolsState(10_000), View{Width: 100, Height: 30, Page: Pools, Pool: "rooms"}},
		{"workers-tiny", poolsState(10_000), View{Width: 5, Height: 2, Page: Pools, Pool: "rooms"}},
		{"pool-chain", poolsState(0), View{Width: 100, Height: 12, Page: Opened, Chains: true, Chain: "rooms-7"}},
		{"older", olderState(), View{Width: 100}},
		{"piped", failedState(), View{Width: 100}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.view.Now.IsZero() {
				c.view.Now = noon()
			}
			got := Draw(c.state, c.view).Text()
			rows := strings.Split(strings.TrimSuffix(got, "\n"), "\n")
			if c.view.Height > 0 && len(rows) != c.view.Height {
				t.Errorf("%d rows, want %d", len(rows), c.view.Height)
			}
			for _, row := range rows {
				if n := displaywidth.String(row); n > c.view.Width {
					t.Errorf("%d columns, want at most %d: %s", n, c.view.Width, row)
				}
			}
			golden.Compare(t, *update, c.name+".txt", got)
		})
	}
}

// Without UTF-8, each sign must have its own shape.
func TestASCII(t *testing.T) {
	golden.Compare(t, *update, "ascii.txt", ASCII(Draw(movingState(), View{Width: 80, Height: 30, Now: noon()}).Text()))
}

// Only exceptions may have a colour, and none without colours. Texts of operators must not
// control the terminal.
func TestColours(t *testing.T) {
	view := View{Width: 80, Height: 24, Now: noon()}
	coloured := func(s *State, colours bool) bool {
		picture := Draw(s, view).Escaped(colours)
		if strings.Contains(picture, "\x1b[2J") {
			t.Error("a reason clears the screen")
		}
		return strings.Contains(picture, "\x1b[0;3") || strings.Contains(picture, "\x1b[0;1;3")
	}
	well := wellState(28)
	well.Decisions = nil
	if coloured(well, true) {
		t.Error("a healthy cluster has colours")
	}
	if !coloured(failedState(), true) {
		t.Error("a lost copy has no colour")
	}
	if coloured(failedState(), false) {
		t.Error("there are colours without colours")
	}
}

// Steps must lead from now to the oldest event and back.
func TestSteps(t *testing.T) {
	s := failedState()
	var back []time.Duration
	at := time.Time{}
	for range 7 {
		at = s.Step(at, -1)
		back = append(back, at.Sub(noon()))
	}
	want := []time.Duration{-2700 * time.Millisecond, -3 * time.Second, -60 * time.Second, -61 * time.Second, -62 * time.Second, -280 * time.Second, -281 * time.Second}
	if diff := cmp.Diff(want, back); diff != "" {
		t.Error(diff)
	}
	if at = s.Step(noon().Add(-2700*time.Millisecond), 1); !at.IsZero() {
		t.Errorf("after the last event comes %v, not now", at)
	}
}

// The first column of the lanes must have only what happened in its own step.
func TestLanesBegin(t *testing.T) {
	s := failedState()
	rows, _ := newWorld(s, noon()).rows(5, "")
	if got := textOf(s.lanes(&View{}, 2, rows).of("n2")); got != "──" {
		t.Errorf("the lane of n2 is %q, but copies came to it only before", got)
	}
}

func textOf(l line) string {
	out := ""
	for _, s := range l {
		out += s.text
	}
	return out
}

// Keys must change what is shown, also if several arrive together, and q or Ctrl-C must quit.
func TestKeys(t *testing.T) {
	s := &State{
		Chains:    []api.Chain{{ID: "a"}, {ID: "b"}, {ID: "c"}},
		Decisions: []api.Decision{{Verdict: "accepted", WallTime: noon()}},
	}
	s.Overview.Nodes = []api.NodeBrief{{ID: "n1"}, {ID: "n2"}}
	v := View{}
	for _, c := range []struct {
		keys string
		want View
		past bool
	}{
		{keys: "\x1b[B", want: View{Node: "n1"}},
		{keys: "\x1b[B\x1b[B\x1b[B", want: View{Node: "n2"}},
		{keys: "\t", want: View{Node: "n2", Chains: true, Chain: "a"}},
		{keys: "\x1bOA", want: View{Node: "n2", Chains: true, Chain: "c"}},
		{keys: "\x1b[D", want: View{Node: "n2", Chains: true, Chain: "c"}, past: true},
		{keys: "\x1b[C", want: View{Node: "n2", Chains: true, Chain: "c"}},
		{keys: " ", want: View{Node: "n2", Chains: true, Chain: "c", playing: true}, past: true},
		{keys: "\x1b[F\r", want: View{Node: "n2", Chains: true, Chain: "c", Page: Opened}},
		{keys: "m", want: View{Node: "n2", Chain: "c", Page: Opened}},
		{keys: "\x1b", want: View{Node: "n2", Chain: "c"}},
		{keys: "\x1b", want: View{}},
		{keys: "?", want: View{Page: Help}},
		{keys: "?x", want: View{}},
		{keys: "/qn", want: View{Page: Find, Typed: "qn"}},
		{keys: "\x7f\x7fn\x1b[B", want: View{Page: Find, Typed: "n", Match: 1}},
		{keys: "\r", want: View{Page: Opened, Node: "n2", Typed: "n", Match: 1}},
		{keys: "/b\r", want: View{Page: Opened, Node: "n2", Chains: true, Chain: "b", Typed: "b"}},
	} {
		if !v.Press(c.keys, s) {
			t.Fatalf("%q quits", c.keys)
		}
		got := v
		got.At = time.Time{}
		if got != c.want || v.At.IsZero() == c.past {
			t.Errorf("after %q: %+v, want %+v", c.keys, v, c.want)
		}
	}
	for _, k := range []string{"q", "\x03"} {
		if v.Press(k, s) {
			t.Errorf("%q does not quit", k)
		}
	}
}

func BenchmarkDraw(b *testing.B) {
	s := wideState()
	for b.Loop() {
		Draw(s, View{Width: 140, Height: 40, Now: noon()})
	}
}

// The picture must have the findings of the server in their order, and a machine its cause. With an
// older server, it must not say that all is well either.
func TestFindings(t *testing.T) {
	s := wellState(3)
	s.Overview.Status.Freeze = &api.Freeze{Actor: "ann"}
	if got := Draw(s, View{Width: 100, Now: noon()}).Text(); !strings.Contains(got, "The cluster is frozen.") || strings.Contains(got, "All is well") {
		t.Errorf("with an older server:\n%s", got)
	}
	s.Overview.Status.Findings = []api.Finding{{Title: "First."}, {Title: "Second.", Cause: "Why."}, {Title: "Third.", Cause: "Why."}}
	s.Overview.Summary, s.Overview.Nodes[1].Trouble = &api.Summary{Headline: api.Statement{Title: "First."}}, "Slow disk: a write takes 2s."
	for want, v := range map[string]View{
		" First.\n Second. Why.\n Third. Why.\n":            {Width: 100, Height: 24},
		" First.\n And 2 more; to see all: holdfast status": {Width: 100, Height: 11},
		"Slow disk: a write takes 2s.":                      {Width: 100, Height: 24, Page: Opened, Node: "n2"},
	} {
		if got := Draw(s, v).Text(); !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}

// The server names what counts against a node. An unfit node has that even if it scores 1 because no node is better.
func TestAgainst(t *testing.T) {
	weight := api.Axis{Name: "weight", Goal: "fitness", Value: new(0.2), Input: "0.2 of 1"}
	fitness := api.Axis{Name: "fitness", Goal: "fitness", Value: new(0.2)}
	for want, c := range map[string]api.Candidate{
		"nothing against it":         {Score: new(1.0), Axes: []api.Axis{{Name: "load", Value: new(1.0)}}},
		"weight 0.2":                 {Score: new(1.0), Limiting: "weight", Axes: []api.Axis{weight, fitness}},
		"the scorer gives no reason": {Score: new(0.1)},
	} {
		if got := (&world{State: new(State)}).against(&c); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
