package findings

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/testing/golden"
)

var update = flag.Bool("update", false, "rewrite the golden files")

const now = api.ClusterTime(time.Hour)

// well returns a healthy cluster with ten chains. Its first five nodes vote.
func well(nodes int) *Input {
	in := &Input{LeaseTTL: 5 * time.Second, Lease: 5 * time.Second, RepairDelay: time.Minute, Status: &api.ClusterStatus{
		Node: "n1", Leader: &api.Leader{Node: "n1"}, ClusterTime: now, Chains: api.ChainCounts{Total: 10, Healthy: 10},
		Owned: api.OwnedCounts{Total: 2, LeaseTTL: api.Duration(5 * time.Second)},
	}}
	for i := range nodes {
		id := fmt.Sprintf("n%d", i+1)
		in.Nodes = append(in.Nodes, Node{ID: id, Zone: "a", State: "alive", Eligibility: "eligible"})
		if i < 5 {
			in.Status.Voters = append(in.Status.Voters, id)
		}
	}
	return in
}

// fail puts nodes into a state, 20 s ago.
func (in *Input) fail(state, why string, ids ...string) {
	for _, id := range ids {
		n := in.node(id)
		n.State, n.Unreachable = state, now-api.ClusterTime(20*time.Second)
		if why != "" {
			n.Conditions = []api.Condition{{Kind: "failing", Why: why}}
		}
	}
}

func (in *Input) loseLeader(silent ...string) {
	in.Status.Leader, in.Status.Gossip = nil, &api.Gossip{Silent: silent}
}

// chainOn returns a list of one chain with ready copies.
func chainOn(id string, desired int, nodes ...string) []api.Chain {
	c := api.Chain{ID: id, Spec: api.Spec{Desired: &desired}}
	for _, n := range nodes {
		c.Holders = append(c.Holders, api.Holder{Node: n, Phase: "ready"})
	}
	return []api.Chain{c}
}

type example struct {
	name   string
	nodes  int
	change func(*Input, *api.ClusterStatus)
	kinds  string // in order
}

func nodeExamples() []example {
	return []example{
		{"well", 3, func(*Input, *api.ClusterStatus) {}, ""},
		{"each state by name", 9, func(in *Input, _ *api.ClusterStatus) {
			in.fail("suspect", "", "n6")
			in.fail("sick", "write /data/check: read-only file system", "n7")
			in.fail("dead", "connection refused", "n8", "n9")
		}, "node-dead node-dead node-sick node-suspect"},
		{"just killed", 9, func(in *Input, _ *api.ClusterStatus) {
			in.fail("sick", "the leader cannot reach it: connection refused", "n8")
			in.fail("sick", "it does not answer the leader within 1s", "n9")
		}, "node-sick node-sick"},
		{"many nodes", 9, func(in *Input, _ *api.ClusterStatus) { in.fail("dead", "timeout", "n5", "n6", "n7", "n8", "n9") }, "node-dead"},
		{"conditions", 3, func(in *Input, _ *api.ClusterStatus) {
			for _, kind := range []string{"certificate", "name", "service", "slow-disk", "slow-link", "future"} {
				in.Nodes[1].Conditions = append(in.Nodes[1].Conditions, api.Condition{Kind: kind, Why: "the cause of " + kind})
			}
		}, "node-certificate node-name node-service node-slow-disk node-slow-link node-future"},
		{"broken channels", 5, func(in *Input, _ *api.ClusterStatus) {
			in.fail("dead", "", "n2")
			for _, kind := range []string{"calls", "gossip", "raft"} {
				in.Nodes[1].Conditions = append(in.Nodes[1].Conditions, api.Condition{Kind: kind, Why: "it fails"})
			}
		}, "node-dead node-calls node-gossip node-raft"},
		{"two zones", 3, func(in *Input, _ *api.ClusterStatus) { in.node("n3").Zone = "b" }, "zone-quorum"},
		{"closed nodes", 3, func(in *Input, _ *api.ClusterStatus) {
			in.Nodes[0].NoSpace, in.Nodes[2].Eligibility = true, "drain-failed"
			in.Nodes[1].Eligibility, in.Nodes[1].QuarantineWhy = "quarantined", "it restarted 5 times"
		}, "node-full node-quarantined drain-failed"},
		{"last spare voter", 3, func(in *Input, _ *api.ClusterStatus) { in.fail("dead", "", "n3") }, "node-dead quorum-at-risk"},
		{"maintenance", 3, func(in *Input, s *api.ClusterStatus) {
			in.fail("dead", "", "n3")
			in.Nodes[2].Maintenance = &api.Maintenance{Until: now + api.ClusterTime(10*time.Minute), Reason: "new kernel"}
			s.Chains.Under, in.Under = 4, chainOn("web", 3, "n1", "n2", "n3")
		}, "node-maintenance quorum-at-risk chains-under"},
		{"nodes unknown", 0, func(_ *Input, s *api.ClusterStatus) { s.Nodes.Sick = 1 }, "nodes-unknown"},
		{"election", 3, func(in *Input, s *api.ClusterStatus) { in.loseLeader(); s.Owned.Total = 0 }, "no-leader"},
		{"no quorum", 5, func(in *Input, _ *api.ClusterStatus) {
			in.fail("dead", "", "n2") // it is back
			in.loseLeader("n3", "n4", "n5")
			in.Nodes[0].Conditions = []api.Condition{{Kind: "certificate", Why: "it expired on 2026-01-01"}}
		}, "no-leader chains-ownerless node-silent node-certificate"},
		{"not joined", 0, func(in *Input, s *api.ClusterStatus) { in.loseLeader(); s.Owned.Total = 0 }, "not-joined"},
		{"leader differs", 3, func(_ *Input, s *api.ClusterStatus) {
			s.Replicas = &api.Replicas{Differ: []string{"n1"}, Advice: "Restart it."}
		}, "states-differ"},
		{"all differ", 3, func(_ *Input, s *api.ClusterStatus) {
			s.Replicas = &api.Replicas{Undecided: [][]string{{"n1", "n2"}, {"n3"}}, Advice: "Restart them."}
		}, "states-differ"},
		{"services", 3, func(_ *Input, s *api.ClusterStatus) { s.Owned.Down, s.Owned.Stuck = []string{"n2"}, []string{"n3"} }, "service-down service-stuck"},
		{"long lease", 3, func(in *Input, s *api.ClusterStatus) {
			in.Lease, s.Owned.LeaseTTL = 12*time.Second, api.Duration(12*time.Second)
			s.Heartbeat = &api.Heartbeat{Timeout: api.Duration(2 * time.Second), Reason: "a write on n2 took 400ms"}
		}, "lease-long"},
		{"slow disks, and no owners yet", 3, func(in *Input, s *api.ClusterStatus) {
			in.Lease, s.Owned = 12*time.Second, api.OwnedCounts{LeaseTTL: api.Duration(12 * time.Second)}
			s.Heartbeat = &api.Heartbeat{Timeout: api.Duration(2 * time.Second), Reason: "a write on n2 took 400ms"}
		}, "lease-long"},
		{"stretched lease", 3, func(in *Input, s *api.ClusterStatus) {
			in.Lease = 15 * time.Second
			in.Stretched = true
			s.Owned.LeaseTTL = api.Duration(in.Lease)
		}, "lease-long"},
		{"two voters", 2, func(*Input, *api.ClusterStatus) {}, "quorum-at-risk"},
		{"nobody takes the vote", 3, func(in *Input, _ *api.ClusterStatus) { in.node("n3").NonVoter = true }, "vote-kept"},
		{"lease was long", 3, func(_ *Input, s *api.ClusterStatus) { s.Owned.LeaseTTL = api.Duration(12 * time.Second) }, "lease-long"},
		{"lease was longer than the heartbeat needs", 3, func(in *Input, s *api.ClusterStatus) {
			in.Lease, s.Owned.LeaseTTL = 6*time.Second, api.Duration(12*time.Second)
			s.Heartbeat = &api.Heartbeat{Timeout: api.Duration(time.Second), Reason: "profile lan"}
		}, "lease-long"},
		{"nobody has a lease", 3, func(_ *Input, s *api.ClusterStatus) { s.Owned = api.OwnedCounts{LeaseTTL: api.Duration(time.Minute)} }, ""},
	}
}

func chainExamples() []example {
	return []example{
		{"frozen", 3, func(_ *Input, s *api.ClusterStatus) {
			s.Freeze = &api.Freeze{Actor: "ann", Reason: "night", Until: now + api.ClusterTime(time.Hour)}
		}, "frozen"},
		{"no owner behind a dead node", 5, func(in *Input, s *api.ClusterStatus) {
			in.fail("dead", "connection refused", "n5")
			s.Owned.Vacant, in.Ownerless = 1, []api.Chain{{ID: "room", Vacant: &api.Vacancy{Why: "the service on node n2 gave it up twice"}}}
			s.Chains.Under, in.Under = 4, chainOn("web", 3, "n1", "n2", "n5")
		}, "chains-ownerless node-dead chains-under"},
		{"lease of a dead owner", 5, func(in *Input, _ *api.ClusterStatus) { in.fail("dead", "", "n5"); in.Nodes[4].Owners = 2 }, "owner-lost node-dead"},
		{"all chains down", 6, func(in *Input, s *api.ClusterStatus) {
			in.fail("dead", "", "n6")
			s.Chains, in.Unreadable = api.ChainCounts{Total: 1, Unavailable: 1}, chainOn("solo", 1, "n6")
		}, "chains-unavailable node-dead"},
		{"no intact copy", 3, func(in *Input, s *api.ClusterStatus) {
			s.Chains, in.Unreadable = api.ChainCounts{Total: 1, Unavailable: 1}, chainOn("solo", 1)
			in.Unreadable[0].Content = &api.Content{SHA256: "5d41"}
		}, "chains-unavailable"},
		{"restarted", 3, func(in *Input, s *api.ClusterStatus) {
			s.Chains.Unavailable, in.Unreadable = 7, chainOn("solo", 1, "n2")
			in.Unreadable[0].Holders[0].Marks = []string{"unconfirmed"}
		}, "chains-unavailable"},
		{"copies unconfirmed after a restart", 3, func(in *Input, s *api.ClusterStatus) {
			s.Chains.Under, in.Under = 1, chainOn("web", 2, "n3", "n1")
			in.Under[0].Holders[0].Marks = []string{"unconfirmed"}
		}, "chains-under"},
		{"copies unconfirmed after a restore", 3, func(in *Input, s *api.ClusterStatus) {
			s.Chains.Under, in.Under = 1, chainOn("web", 2, "n3", "n1")
			in.Under[0].Holders[0].Marks = []string{"unconfirmed"}
			s.RestoreGuard = &api.Guard{Missing: []string{"n3"}}
		}, "restore-guard chains-under"},
		{"too few nodes", 1, func(in *Input, s *api.ClusterStatus) { s.Chains.Under, in.Under = 1, chainOn("web", 3, "n1") }, "chains-under"},
		{"no place", 3, func(in *Input, s *api.ClusterStatus) {
			in.New, s.Chains.Unavailable, s.Unplaced = 1, 1, []api.WhyNowhere{{Chains: 1, Example: "train", Why: "the node has no resource gpu"}}
			s.Chains.Unplaceable, s.Unplaceable = 2, []api.WhyNowhere{{Chains: 2, Example: "large", Why: "the node has no room"}}
		}, "chains-new chains-unplaceable"},
		{"moves", 3, func(in *Input, s *api.ClusterStatus) {
			s.Chains.Quarantined, in.Quarantined = 1, []api.Chain{{ID: "web", Quarantine: &api.Quarantine{Failures: 3, Error: "wrong checksum", Until: 2 * now}}}
			s.MovesOpen, s.SpentBudgets = 1, []string{"1 move is open, moves_max is 1"}
			s.StuckMoves = []api.StuckMove{{Move: api.Move{Chain: "logs", To: "n2", Phase: "pulling"}, Since: now / 2}}
		}, "chains-quarantined moves-stuck moves-limited"},
		{"after a restore", 3, func(_ *Input, s *api.ClusterStatus) {
			s.Orphans, s.RestoreGuard, s.Recovery = 2, &api.Guard{Missing: []string{"n3"}}, &api.Recovery{Lost: 1, Found: 1, Examples: []string{"a", "b"}}
			s.RepairPause = &api.RepairPause{Nodes: []string{"n2", "n3"}, Until: now + now/2}
		}, "content-lost versions-found restore-guard repair-paused orphans"},
		{"the restore of a chain was killed", 3, func(in *Input, _ *api.ClusterStatus) {
			in.Restoring = []string{"shop"}
		}, "restore-unfinished"},
		{"badly spread", 3, func(_ *Input, s *api.ClusterStatus) {
			reasons := []api.ExposureReason{{Chains: 2, Example: "web", Hindrance: api.Hindrance{Why: "zone b has no room", Advice: "add a node in zone b"}}}
			s.Exposure = []api.ExposedChains{{Risk: "exposed", Domain: "zone", Chains: 2, Reasons: reasons}, {Risk: "crowded", Domain: "rack", Chains: 2, Reasons: reasons}}
			s.OverCapacity = []api.Excess{{Node: "n1", Resource: "bytes", Used: 3 << 30, Capacity: 2 << 30, Advice: "add nodes"}, {Node: "n1", Resource: "cpu", Used: 5, Capacity: 4}}
		}, "over-capacity chains-exposed chains-crowded"},
	}
}

// Each unusual state must give its findings, the worst first, each with a cause and a documented
// kind. None may advise a recovery. The golden file has the sentences.
func TestOf(t *testing.T) {
	var text strings.Builder
	all := slices.Concat(nodeExamples(), chainExamples(), poolExamples(), replicationExamples(), churnExamples(),
		pushedExamples())
	for _, c := range all {
		in := well(c.nodes)
		c.change(in, in.Status)
		fmt.Fprintf(&text, "== %s\n", c.name)
		var kinds []string
		found := Of(in)
		for _, f := range found {
			kinds = append(kinds, f.Kind)
			fmt.Fprintf(&text, "%s %s %v %s\n  %s\n  %s\n  > %s\n", f.Severity, f.Kind, f.Nodes, f.Chain, f.Title, f.Cause, f.Advice)
			if f.Cause == "" || f.Nodes == nil || strings.Contains(string(f.Advice), "raft recover") {
				t.Errorf("%s: %+v", c.name, f)
			}
			if f.Kind != "node-future" {
				wantRow(t, f.Kind)
			}
		}
		if got := strings.Join(kinds, " "); got != c.kinds || found == nil {
			t.Errorf("%s: findings %q, want %q", c.name, got, c.kinds)
		}
	}
	golden.Compare(t, *update, "findings.txt", strings.ReplaceAll(strings.ReplaceAll(text.String(), "  > \n", ""), " \n", "\n"))
}
