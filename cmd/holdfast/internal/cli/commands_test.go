package cli

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/testing/golden"
)

func sumOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

func ptr[T any](v T) *T { return &v }

// seconds is a cluster time.
func seconds(n int) api.ClusterTime { return api.ClusterTime(n) * api.ClusterTime(time.Second) }

func exampleChain() api.Chain {
	return api.Chain{
		ID: "web", Generation: 41, Revision: 57, Health: "under",
		Spec: api.Spec{Desired: ptr(3), SizeBytes: ptr(int64(5 << 30)), Weight: ptr(1.0), Policy: "eager", Cooldown: ptr(api.Duration(10 * time.Minute)), Require: []string{"disk=ssd"}, Labels: map[string]string{"team": "a"}},
		Holders: []api.Holder{
			{Node: "n1", Address: "10.0.0.1:7401", Phase: "ready", Live: true, Epoch: 42},
			{Node: "n2", Address: "10.0.0.2:7401", Phase: "ready", Marks: []string{"unconfirmed"}, Epoch: 43},
			{Node: "n4", Address: "10.0.0.4:7401", Phase: "pulling", Epoch: 55, Source: "n1", Error: "disk is slow"},
		},
		Moves:         []api.Move{exampleMove()},
		LastRebalance: seconds(3600), CooldownRemaining: api.Seconds(90 * time.Second),
		Content:    &api.Content{Version: 44, SHA256: strings.Repeat("ab", 32), Size: 5<<30 + 1},
		Quarantine: &api.Quarantine{Since: seconds(3000), Until: seconds(4000), Failures: 5, Error: "no route"},
	}
}

func exampleMove() api.Move {
	return api.Move{
		ID: 54, Chain: "web", Cause: "balance", From: "n3", To: "n4", Phase: "pulling", Opened: seconds(3599), Deadline: seconds(4199),
		BytesDone: 1 << 29, BytesTotal: 5 << 30, ScoreFrom: ptr(0.31), ScoreTo: ptr(0.874),
	}
}

func exampleNode() api.Node {
	return api.Node{
		ID: "n1", Instance: "0b6d", Incarnation: 7, Role: "server", Voter: true, Leader: true, State: "alive", Eligibility: "eligible",
		Zone: "a", Labels: map[string]string{"disk": "ssd", "arch": "arm"}, Addresses: api.Addresses{Node: "10.0.0.1:7400", HTTP: "10.0.0.1:7401"},
		CapacityBytes: 500 << 30, UsedBytes: 123 << 20, Weight: 1, Holders: api.HolderCounts{Ready: 12, Pulling: 1}, Version: "v1",
		Capabilities: map[string]any{"cores": 8.0, "disk_bytes": float64(1 << 39), "gpu": "a100", "memory_bytes": 1e11, "price": -0.5},
		Load:         ptr(0.25), FreeBytes: ptr(int64(300 << 30)), MemoryFreeBytes: ptr(int64(12 << 30)),
	}
}

func exampleDrain() *api.Drain {
	d := &api.Drain{Left: 8, Moving: 2, StuckAll: 5, Total: 13, Began: seconds(3600), Deadline: seconds(10800), Estimate: ptr(api.Seconds(90 * time.Second))}
	for _, chain := range []string{"a", "b", "c", "d"} {
		d.Stuck = append(d.Stuck, api.StuckCopy{Chain: chain, Why: "every other node already has a copy", Help: "add a node, or ask for fewer copies"})
	}
	d.Stuck = append(d.Stuck, api.StuckCopy{Chain: "e", Why: "no other node can take it: n2 is dead", Help: "add a node, or start n2 again"})
	return d
}

// drainingNode returns a node in one of the states of a drain.
func drainingNode(eligibility string) api.Node {
	n := exampleNode()
	n.Eligibility = eligibility
	if eligibility != "cordoned" {
		n.Drain = exampleDrain()
	}
	return n
}

func exampleAnswers() map[string]any {
	standby := api.Node{ID: "n2", Role: "server", State: "dead", Eligibility: "draining", Weight: 0.5, NoSpace: true, DrainDeadline: seconds(5), Drain: exampleDrain()}
	full := api.Hindrance{Code: "no-room", Why: "no zone with fewer copies can take one: node n4 has no room for one more copy of the chain", Advice: "add space or a node in zone b"}
	cooling := api.Hindrance{Code: "cooldown", Why: "the chain has moved lately, and waits for its cooldown"}
	status := api.ClusterStatus{
		Cluster: api.Cluster{ID: "c-1", Name: "holdfast"}, Node: "n2", Version: "v1", Leader: &api.Leader{Node: "n1", HTTP: "10.0.0.1:7401"},
		Term: 3, Revision: 57, ClusterTime: seconds(3725), Nodes: api.NodeCounts{Alive: 2, Dead: 1, Full: 1}, Voters: []string{"n1", "n2", "n3"},
		Chains: api.ChainCounts{Total: 10, Healthy: 7, Under: 2, Unavailable: 1}, MovesOpen: 1, Orphans: 2,
		Freeze: &api.Freeze{Reason: "night", Actor: "ann", Until: seconds(7200)}, RepairPause: &api.RepairPause{Nodes: []string{"n3"}, Until: seconds(4000)},
		RestoreGuard: &api.Guard{Missing: []string{"n3"}},
		Quorum:       true, SpentBudgets: []string{"64 moves are open, moves_max is 64"},
		StuckMoves:  []api.StuckMove{{Move: exampleMove(), Since: seconds(3605)}},
		Unplaceable: []api.WhyNowhere{{Chains: 3, Example: "picky", Why: `the node does not satisfy "ssd"`}, {Chains: 1, Example: "large", Why: "the node has no room for one more copy of the chain"}},
		Unplaced:    []api.WhyNowhere{{Chains: 1, Example: "train", Why: "the node has no resource gpu"}},
		Exposure: []api.ExposedChains{
			{Risk: "exposed", Domain: "zone", Chains: 250, Reasons: []api.ExposureReason{{Chains: 99, Example: "logs", Hindrance: full}, {Chains: 1, Example: "web", Hindrance: cooling}}},
			{Risk: "exposed", Domain: "rack", Chains: 1, Reasons: []api.ExposureReason{{Chains: 1, Example: "mail", Hindrance: cooling}}},
			{Risk: "crowded", Domain: "zone", Chains: 2, Reasons: []api.ExposureReason{{Chains: 2, Example: "db", Hindrance: full}}},
		},
		Heartbeat: &api.Heartbeat{Timeout: api.Duration(600 * time.Millisecond), Reason: "n2: its slowest synced writes took 52ms"},
	}
	decision := api.Decision{
		Revision: 54, Chain: "web", Kind: "open-move", Cause: "balance", From: "n3", To: "n4", Reason: "load: 0.31 is below 0.5", Verdict: "accepted",
		ScoreFrom: ptr(0.31), ScoreTo: ptr(0.874), WallTime: time.Date(2031, 2, 3, 4, 5, 6, 0, time.UTC),
	}
	explanation := api.Explanation{
		Chain: "web", Action: "none", Cause: "balance", Text: "the chain is left alone for another 1m30s (cooldown)",
		Gates: []api.Gate{
			{Name: "restore-guard", Pass: true, Value: "none", Limit: "none", Text: "no restore is waiting for nodes"},
			{Name: "pinned", Cause: "balance", Pass: true, Value: "eager", Limit: "not pinned"},
			{Name: "cooldown", Cause: "balance", Value: "1m30s left", Limit: "0s", Text: "the chain is left alone for another 1m30s (cooldown)"},
		},
		Holders: []api.Candidate{{Node: "n3", Eligible: true, Score: ptr(0.31), Limiting: "load", Axes: []api.Axis{{Name: "load", Value: ptr(0.31), Input: "9 of 10"}, {Name: "zone"}}}},
		Candidates: []api.Candidate{
			{Node: "n4", Eligible: true, Score: ptr(0.874)}, {Node: "n5", Eligible: true}, {Node: "n6", Code: "ineligible-target", Why: "has weight 0"},
		},
		WouldChange: []string{"1m30s have passed"},
	}
	chain := exampleChain()
	picky := api.Chain{
		ID: "picky", Health: "unplaceable", Spec: api.Spec{
			Desired: ptr(3), Require: []string{"ssd", "cores>=64"}, Prefer: []string{"zone=a"}, Spread: "none", MaxPerZone: ptr(2),
			AntiAffinity: []string{"db=orders"}, Colocate: []string{"chain=web"}, Near: []string{"zone=b"},
		},
		Exposure:  &api.Exposure{Risk: "exposed", Domain: "zone", Zone: "a", Copies: 1, Allowed: 2, Hindrance: full},
		Unadopted: []string{"n7", "n8"}, Holders: []api.Holder{{Node: "n5", Phase: "ready"}},
		Unplaceable: []api.Obstacle{
			{Nodes: 12, Code: "ineligible-target", Why: `the node does not satisfy "ssd"`, Examples: []string{"n1", "n2", "n3"}},
			{Nodes: 1, Code: "over-capacity", Why: "the node has no room for one more copy of the chain", Examples: []string{"n9"}},
		},
	}
	nowhere := api.Chain{ID: "nowhere", Health: "unavailable", Spec: api.Spec{Desired: ptr(3), Require: []string{"zone=x"}}}
	return map[string]any{
		"GET /v1/chains/nowhere": nowhere,
		"GET /v1/chains/nowhere/explain": api.Explanation{Action: "none", Candidates: []api.Candidate{{
			Node: "n1", Code: "ineligible-target", Limiting: "gate", Axes: []api.Axis{{Name: "gate", Input: `node n1 does not satisfy "zone=x"`}},
		}}},
		"GET /v1/nodes/n2":           standby,
		"GET /v1/chains/picky":       picky,
		"PUT /v1/chains/picky":       picky,
		"GET /v1/status":             status,
		"GET /v1/nodes":              api.NodeList{Nodes: []api.Node{exampleNode(), standby}},
		"GET /v1/nodes/n1":           exampleNode(),
		"GET /v1/nodes/n1/orphans":   api.OrphanList{Orphans: []api.Orphan{{Chain: "old", Epoch: 3, SizeBytes: 2048, SHA256: api.NullString(sumOf(nil))}, {Chain: "web", SizeBytes: 10, Foreign: true, ChainExists: true}}},
		"GET /v1/chains":             api.ChainList{Chains: []api.Chain{chain, {ID: "x", Health: "healthy", Exposure: picky.Exposure}, nowhere}, Next: "x"},
		"GET /v1/chains/web":         chain,
		"GET /v1/chains/web/explain": explanation,
		"GET /v1/nodes/n1/explain": api.NodeExplanation{
			Node: "n1", Text: "node n1 is draining",
			Held: []api.ChainGroup{
				{Chains: 12, Action: "move", Cause: "drain", Example: "web", Text: "draining: node n1 is draining"},
				{Chains: 3, Action: "none", Cause: "drain", Gate: "target", Example: "db", Text: "node n1 is draining, but no node can take the copy: node n4 has weight 0 (as 2 more)"},
			},
		},
		"GET /v1/nodes/n2/explain": api.NodeExplanation{
			Node: "n2", Open: true, Text: "it scores 0.2 for chain web (weight: 0.2 of 1)", Others: []api.ChainGroup{{Chains: 200, Action: "none", Gate: "floor", Example: "web", Text: "all copies are on nodes that suit them"}},
		},
		"GET /v1/chains/pinned": api.Chain{ID: "pinned", Health: "healthy", PinnedUntil: seconds(7325)},
		"GET /v1/moves":         api.MoveList{Moves: []api.Move{exampleMove()}},
		"GET /v1/decisions":     api.DecisionList{Decisions: []api.Decision{decision}},
		"GET /v1/history": api.Story{Episodes: []api.Episode{{
			Happening: api.Happening{Time: time.Unix(60, 0), Until: new(time.Unix(80, 0)), Title: "No leader for 20 s"},
			Effects:   []api.Happening{{Time: time.Unix(81, 0), Title: "web gets a new copy", Detail: "on n2"}},
		}}},
		"GET /v1/audit": api.ActList{Acts: []api.ActRecord{
			{
				Revision: 9, Actor: "ann", Reason: "its disk is slow", Act: "set-weight", Target: "n3",
				Before: map[string]any{"weight": 1}, After: map[string]any{"weight": 0.25}, WallTime: decision.WallTime,
			},
			{
				Revision: 8, Actor: "deploy", Act: "put-chain", Target: "web", Before: map[string]any{},
				After: map[string]any{"desired": 3, "labels": map[string]any{"team": "a"}, "policy": "eager"}, WallTime: decision.WallTime,
			},
			{Revision: 7, Actor: "ann", Reason: "it is back", Act: "end-maintenance", Target: "n3", WallTime: decision.WallTime},
		}, Gaps: []api.Gap{{After: &decision.WallTime, Until: decision.WallTime.Add(time.Hour)}, {Until: decision.WallTime}}},
		"GET /v1/config":                api.Config{ScoreFloor: 0.5, Cooldown: api.Duration(5 * time.Minute), RepairDelay: api.Duration(time.Minute), ContentSizeMax: 64 << 30, SwapMode: "place-first"},
		"PATCH /v1/config":              api.Config{ScoreFloor: 0.5},
		"PUT /v1/chains/web":            chain,
		"PUT /v1/chains/new":            api.Chain{ID: "new", Spec: api.Spec{Desired: ptr(2)}},
		"DELETE /v1/chains/web":         api.Done{Revision: 60},
		"POST /v1/chains/web/move":      api.Done{Revision: 61},
		"DELETE /v1/chains/web/move":    api.Done{Revision: 61},
		"POST /v1/chains/web/retry":     api.Done{Revision: 61},
		"POST /v1/chains/web/pin":       api.Done{Revision: 61},
		"DELETE /v1/chains/pinned/pin":  api.Done{Revision: 61},
		"POST /v1/nodes/n1/cordon":      exampleNode(),
		"POST /v1/nodes/n1/uncordon":    exampleNode(),
		"POST /v1/nodes/n1/weight":      exampleNode(),
		"GET /v1/nodes/n1/drain":        api.DrainForecast{Copies: 13, Bytes: 123 << 20, Stuck: exampleDrain().Stuck, StuckAll: 5},
		"POST /v1/nodes/n1/drain":       drainingNode("draining"),
		"DELETE /v1/nodes/n1/drain":     drainingNode("cordoned"),
		"DELETE /v1/nodes/n1":           api.Done{Revision: 62},
		"DELETE /v1/nodes/n1/orphans/x": api.Done{Revision: 63},
		"POST /v1/freeze":               api.Done{Revision: 64},
		"POST /v1/thaw":                 api.Done{Revision: 65},
		"POST /v1/repair/resume":        api.Done{Revision: 66},
		"POST /v1/snapshot/release":     api.Done{Revision: 67},
		"POST /v1/raft/transfer":        api.Done{Revision: 68},
		"GET /v1/raft": api.RaftState{Node: "n1", Leader: &api.Leader{Node: "n1"}, Term: 3, Index: 40, CommitIndex: 41, Servers: []api.RaftServer{
			{Node: "n1", Instance: "0b6d", Address: "10.0.0.1:7400", Voter: true, Leader: true, Match: ptr(uint64(41)), LastContact: ptr(api.Seconds(200 * time.Millisecond))},
			{Node: "n2", Instance: "77aa", Address: "10.0.0.2:7400", Voter: true},
			{Instance: "9c01", Address: "10.0.0.3:7400"},
		}},
	}
}

// Each command must send the expected requests and print the expected table or, with -o json,
// the unchanged response.
func TestCommands(t *testing.T) {
	var all strings.Builder
	for _, line := range []string{
		"status", "nodes", "node list", "node show n1", "node show n2", "node orphans n1",
		"node cordon n1 --reason why", "node uncordon n1", "node weight n1 0.5 --reason why",
		"node remove n1 --allow-data-loss --reason why", "node drain n1 --deadline 2h --reason why", "node drain n1 --cancel --reason why", "node orphans n1 --purge x --reason why",
		"chain list --risk exposed",
		"chain list --prefix w --health under --limit 2", "chain show web --consistency stale", "chain explain web", "chain explain web -o wide", "chain explain web --node n3", "node explain n1", "node explain n2", "chain show nowhere",
		"chain create new --desired 2 --size 1GiB --label a=b,c --require disk=ssd --cooldown 1m --reason why",
		"chain show picky",
		"chain create new --spread none --max-per-zone 2 --anti-affinity db=orders --anti-affinity chain=x --colocate chain=web --near zone=a --prefer cores>=8",
		"chain create new --from n1", "chain update web --from n1",
		"chain update web --reset cooldown,require --desired 2 --min-ready 1", "chain update picky --reset spread,max-per-zone,anti_affinity,colocate,near", "chain delete web --reason why",
		"chain move web --from n1 --to n4 --reason why", "chain pin web --reason why", "chain unpin web",
		"chain cancel-move web --reason why", "chain retry web --reason why", "chain pin web --for 2h --reason why", "chain unpin pinned --reason why", "chain show pinned",
		"moves", "decisions --chain web --cause balance --node n3 --limit 5",
		"audit --actor ann --since 24h", "chain show web --at 2h", "history --since 24h",
		"config show", "config set cooldown=10m balance_moves_max=8 content_size_max=1GiB swap_mode=evict-first move_bandwidth=100MiB move_horizon=2h --reason why", "config reset cooldown",
		"freeze --for 1h --reason why", "freeze", "thaw", "repair resume --reason why",
		"snapshot release --reason why", "raft peers", "raft transfer --to n2 --reason why", "raft transfer n2",
	} {
		c := newCluster(t, exampleAnswers())
		r := execute(t, c.environ(), "", strings.Fields(line)...)
		if r.code != kit.ExitDone {
			t.Errorf("holdfast %s: exit %d, %s", line, r.code, r.err)
		}
		all.WriteString("$ holdfast " + line + "\n")
		for _, asked := range c.asked {
			all.WriteString("> " + asked + "\n")
		}
		all.WriteString(r.out)
		clitest.Fits(t, r.out)
		if r.err != "" {
			all.WriteString("! " + r.err)
		}
		all.WriteString("\n")
		r = execute(t, c.environ(), "", append(strings.Fields(line), "-o", "json")...)
		want, err := json.Marshal(c.answers[lastAsked(c)])
		if err != nil || r.out != string(want)+"\n" || r.err != "" {
			t.Errorf("holdfast %s -o json: got %s%s, want %s", line, r.out, r.err, want)
		}
	}
	golden.Compare(t, *update, "commands.txt", all.String())
}

// A chain that does not exist has no decisions, but an empty list does not say that.
func TestDecisionsOfUnknownChain(t *testing.T) {
	c := newCluster(t, map[string]any{
		"GET /v1/decisions":   api.DecisionList{Decisions: []api.Decision{}},
		"GET /v1/chains/nope": api.NewProblem(api.UnknownChain, "chain nope does not exist"),
		"GET /v1/chains/new":  api.Chain{ID: "new"},
	})
	for _, format := range []string{"table", "json"} {
		r := execute(t, c.environ(), "", "decisions", "--chain", "nope", "-o", format)
		if r.code != kit.ExitRefused || r.out != "" || !strings.Contains(r.err, "chain nope does not exist") {
			t.Errorf("%s: exit %d, %q, %q", format, r.code, r.out, r.err)
		}
	}
	if r := execute(t, c.environ(), "", "decisions", "--chain", "new", "-o", "json"); r.code != kit.ExitDone ||
		!strings.Contains(r.out, `"decisions":[]`) {
		t.Errorf("a new chain: exit %d, %q, %q", r.code, r.out, r.err)
	}
}

// lastAsked returns the key of the last answer.
func lastAsked(c *fakeCluster) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	words := strings.Fields(c.asked[len(c.asked)-1])
	path, _, _ := strings.Cut(words[1], "?")
	return words[0] + " " + path
}

// Without a leader, status and node list must show which nodes answer now, not which did at
// last, and say which voters are missing.
func TestStatusWithoutLeader(t *testing.T) {
	answers := exampleAnswers()
	known := answers["GET /v1/status"].(api.ClusterStatus)
	known.Leader, known.Quorum, known.Gossip = nil, false, &api.Gossip{Alive: []string{"n1"}, Silent: []string{"n2", "n3"}}
	answers["GET /v1/status"], answers["GET /v1/nodes"] = api.NewProblem(api.NoLeader, "none"), api.NewProblem(api.NoLeader, "none")
	c := newCluster(t, answers)
	n1, n2 := exampleNode(), exampleNode()
	n1.Addresses.HTTP, n2.ID, n2.Addresses.HTTP = c.URL, "n2", "127.0.0.1:1"
	n1.Heard, n2.Heard = ptr(true), ptr(false)
	c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/status":
			withStale(c, known).ServeHTTP(w, r)
		case "/v1/nodes":
			withStale(c, api.NodeList{Nodes: []api.Node{n1, n2}}).ServeHTTP(w, r)
		default:
			c.serve(w, r)
		}
	})
	r := execute(t, c.environ(), "", "status", "--timeout", "0s")
	why := "only 1 of 3 voters answer. Start 1 of these: n2, n3."
	if r.code != kit.ExitFailed || !strings.Contains(r.err, "has no leader") ||
		!strings.Contains(r.err, why) || !strings.Contains(r.out, "n1, n2, n3") ||
		!strings.Contains(r.out, "n2 hears n1\n         no answer from n2, n3") {
		t.Errorf("exit %d, %q, %q", r.code, r.out, r.err)
	}
	known.Gossip = &api.Gossip{Alive: []string{"n1", "n2"}} // n2 has just died, and gossip does not know it yet
	r = execute(t, c.environ(), "", "status", "--timeout", "0s")
	if !strings.Contains(r.out, "n2 hears n1, n2\n") || strings.Contains(r.out, "no answer from") {
		t.Errorf("before gossip notices: %q", r.out)
	}
	r = execute(t, c.environ(), "", "node", "list", "--timeout", "0s")
	if r.code != kit.ExitFailed || !strings.Contains(r.err, why) ||
		!strings.Contains(r.out, "n1    answers") || !strings.Contains(r.out, "n2    no answer") {
		t.Errorf("node list: exit %d, %q, %q", r.code, r.out, r.err)
	}
	known.Gossip = &api.Gossip{Alive: []string{"n2"}} // n2 answers at the old address of n1
	if r = execute(t, c.environ(), "", "status", "--timeout", "0s"); !strings.Contains(r.err, "Start 1 of these: n1, n3.") {
		t.Errorf("at a reused address: %q", r.err)
	}
}

// Content must be read from a file or standard input, into a new chain if necessary, and
// written to a file or standard output.
func TestContent(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "in")
	if err := os.WriteFile(name, []byte("some bytes"), 0o600); err != nil {
		t.Fatal(err)
	}
	answers := map[string]any{
		"PUT /v1/chains/new":         api.Chain{ID: "new"},
		"PUT /v1/chains/new/content": api.ContentPut{Version: 5, SHA256: sumOf([]byte("some bytes")), Size: 10, Holders: []string{"n1", "n2"}},
		"GET /v1/chains/new":         api.NewProblem(api.UnknownChain, "no such chain"),
		"GET /v1/chains/new/content": []byte("some bytes"),
		"GET /v1/config":             api.Config{ContentSizeMax: 10},
	}
	for _, from := range []string{name, "-"} {
		c := newCluster(t, answers)
		r := execute(t, c.environ(), "some bytes", "content", "put", "new", from, "--desired", "2", "--reason", "why")
		want := []string{
			"GET /v1/chains/new",
			"GET /v1/config",
			`PUT /v1/chains/new?reason=why {"spec":{"desired":2,"min_ready":null,"size_bytes":null,"weight":null,"labels":null,"policy":null,"floor":null,"gap":null,"cooldown":null,"repair_delay":null,"require":null,"prefer":null,"spread":null,"max_per_zone":null,"anti_affinity":null,"colocate":null,"near":null},"reason":null}`,
			"PUT /v1/chains/new/content?reason=why&timeout=5s some bytes",
		}
		if diff := cmp.Diff(want, c.asked); diff != "" || r.code != kit.ExitDone ||
			!strings.Contains(r.out, "so far on n1, n2") {
			t.Errorf("put from %s: exit %d, %q, %q\n%s", from, r.code, r.out, r.err, diff)
		}
	}
	c := newCluster(t, answers)
	out := filepath.Join(dir, "out")
	if r := execute(t, c.environ(), "", "content", "get", "new", out); r.code != kit.ExitDone {
		t.Errorf("get into a file: exit %d, %s", r.code, r.err)
	}
	if got, err := os.ReadFile(out); err != nil || string(got) != "some bytes" {
		t.Errorf("got %q, %v", got, err)
	}
	for _, args := range [][]string{{"content", "get", "new"}, {"content", "get", "new", "-"}} {
		if r := execute(t, c.environ(), "", args...); r.code != kit.ExitDone || r.out != "some bytes" {
			t.Errorf("get: exit %d, %q, %q", r.code, r.out, r.err)
		}
	}
}

// Content with a wrong hash must be an error, and must not be saved.
func TestContentWrong(t *testing.T) {
	c := newCluster(t, nil)
	c.Config.Handler = lying()
	out := filepath.Join(t.TempDir(), "out")
	r := execute(t, c.environ(), "", "content", "get", "web", out)
	if r.code != kit.ExitFailed || !strings.Contains(r.err, "do not use it") {
		t.Errorf("exit %d, %q", r.code, r.err)
	}
	if left, _ := filepath.Glob(filepath.Join(filepath.Dir(out), "*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

// Each event must be one line of text or JSON. An interrupt is not an error.
//
//race:sample
func TestEvents(t *testing.T) {
	for _, c := range []struct {
		args []string
		want string
	}{
		{nil, "chain     web: under, 1 of 3 copies live, on n1, n2 (unconfirmed), n4 (pulling)\nmove      54 is gone\n"},
		{[]string{"-o", "json"}, `{"id":"l-57","event":"chain","data":`},
	} {
		r := followEvents(t, c.args)
		if r.code != kit.ExitDone || !strings.HasPrefix(r.out, c.want) {
			t.Errorf("exit %d, %q, %q; want %q", r.code, r.out, r.err, c.want)
		}
	}
}
