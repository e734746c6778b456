package findings

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/template"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/testing/golden"
)

type kindRow struct{ Kind, Meaning string }

// kindRows are the rows of docs/reference/findings.md, by the usual severity of each kind.
var kindRows = map[string][]kindRow{
	api.SeverityCritical: {
		{"no-leader", "the answering node knows no leader"},
		{"not-joined", "the answering node has not joined a cluster"},
		{"node-stalled", "a pass of the leader makes no progress; a warning once another node leads"},
		{"scorer-blocks-repair", "a copy is missing, and the scorer's `Refuse` hangs or panics"},
		{"states-differ", "the nodes' replicated states differ"},
		{"chains-unavailable", "chains have no live copy"},
		{"seals-missing", "databases have lost their primary, and have no new one"},
		{"no-writes", "a primary does not serve, or too few replicas confirm its writes"},
		{"chains-ownerless", "owned chains have no owner, or their leases end without a leader"},
		{"pool-no-workers", "a pool has chains, and no worker"},
		{"pool-vacant", "a pool has workers, but chains have had no owner for a whole lease"},
		{"pool-quarantine", "a chain is blamed for crashes of its owners; a warning while it is on trial"},
		{"pools-held", "after a restore, no pool's chain is granted until the earlier leases have ended"},
		{"owner-lost", "a dead node still owns chains, until its lease ends"},
		{"quota-reached", "the state uses 99 % of its quota, so new chains are refused"},
		{"content-lost", "chains have lost their last content, and no other version is chosen"},
	},
	api.SeverityWarning: {
		{"node-dead", "neither gossip nor the leader's probes reach a node"},
		{"node-seed", "the answering node hears no other voter, and a seed is in another cluster"},
		{"node-sick", "a node runs, but fails the leader's probes"},
		{"node-suspect", "a node has failed the leader's last probe"},
		{"node-silent", "there is no leader, and the answering node does not hear a node"},
		{"node-slow-disk", "a node's disk is much slower than the others"},
		{"node-slow-link", "a node's network is much slower than the others"},
		{"node-cannot-catch-up", "a node's link or disk is too slow, or the leader cannot read its snapshot"},
		{"node-service", "a node's service fails its health check"},
		{"node-certificate", "a certificate has expired, or will soon"},
		{"node-overloaded", "a node's run queue or memory is much higher than that of the healthiest node"},
		{"overload-follows-chain", "a chain left an overloaded node, and its new node became overloaded"},
		{"node-name", "a host name does not resolve, or resolves to a wrong address"},
		{"node-gossip", "a node's gossip packets are lost in one direction or both, or its key differs"},
		{"node-raft", "a node reaches the leader, but gets no raft messages from it"},
		{"node-calls", "a node runs, but cannot call the leader, or the leader cannot call it"},
		{"node-full", "a node has no space for new copies"},
		{"node-quarantined", "a node has failed repeatedly, and gets no new copies"},
		{"drain-failed", "a node still had copies at the deadline of its drain"},
		{"over-capacity", "copies use more bytes or resources than their node has"},
		{"nodes-unknown", "the node that answered counts unhealthy nodes, but does not list them"},
		{"quota-near", "the state has 80 % of its quota, or exceeds one that is not enforced"},
		{"quorum-at-risk", "voters are down or far behind, and one more failure stops the cluster"},
		{"scorers-differ", "the voters have different scorers, so a failover can move chains"},
		{"scorer-late", "a Go scorer takes more than 2 s for a plan; evictions wait"},
		{"scorer-panics", "a Go scorer has panicked in the last two minutes; evictions pause"},
		{"scorer-out-of-range", "a Go scorer gives scores outside 0 to 1"},
		{"scorer-unknown-node", "a Go scorer offers nodes that do not exist"},
		{"scores-empty", "the last push of a source had no rows"},
		{"scores-expired", "a source has not renewed its pushed scores in time, so they no longer count"},
		{"scores-ignored", "the leader's scorer does not use pushed scores"},
		{"scores-unmatched", "a source's table matches no chain, or no node, zone or scored worker"},
		{"service-down", "a service is not running"},
		{"service-stuck", "a service still works on a chain that it has lost"},
		{"state-stale", "the answering node knows a leader, but does not keep up with it"},
		{"volume-full", "a copy of a database is on a volume that is full, or nearly full"},
		{"replica-not-applying", "a replica has applied nothing of what it has received for 10 s"},
		{"database-busy", "a server has worked on one slow command for 10 s"},
		{"adapter-warning", "an adapter has a warning, such as a setting that it has undone"},
		{"replica-lags", "a member of a database is more than 2 s behind its primary"},
		{"replica-disconnected", "a member on a live node has no link to its primary, or its steps fail"},
		{"replica-empty", "a member has lost its data, and is not refilled yet"},
		{"pool-brake", "many workers of a pool have fallen silent at once"},
		{"pool-failing", "workers have given a chain up three times or more lately, or several keys keep failing"},
		{"pool-full", "a pool with chains on demand has reached `chains_max`"},
		{"pool-starting", "a pool has fewer workers than `workers_min`, and grants nothing yet"},
		{"worker-crashing", "two sessions or more with one name have fallen silent within 15 minutes"},
		{"worker-loses-lease", "a worker runs, but has lost its lease twice or more within 5 minutes"},
		{"workers-missing", "workers have neither returned after an outage, nor been replaced"},
		{"worker-failing", "a worker keeps giving up chains that others can run"},
		{"worker-process-hangs", "a process of `holdfast run` has answered nothing, or could not run, for 30 s"},
		{"worker-unreachable", "a caller keeps failing to connect to the address of a worker"},
		{"worker-not-ready", "a worker has said for two minutes that it is not ready"},
		{"worker-drain-stuck", "a chain of a draining worker fits on no other"},
		{"worker-stuck", "a worker has not yielded within `handover_timeout`"},
		{"lease-short", "workers renew more than 5,000 times a second; it names the `lease_ttl` to set"},
		{"renewals-late", "the servers cannot keep up with renewals, so new workers wait"},
		{"renewals-many", "workers renew that often only because their `wait_ms` is short"},
		{"restore-guard", "after a restore, nothing moves until all nodes have listed their copies"},
		{"restore-unfinished", "`backup restore --chain` is running, or was killed"},
		{"repair-paused", "repair waits because many nodes were lost at once"},
		{"chains-new", "new chains wait for their first copy"},
		{"chains-under", "chains have fewer live copies than desired"},
		{"condition-suspect", "a stored constraint looks like a mistake"},
		{"chains-unplaceable", "a missing copy fits on no node"},
		{"chains-quarantined", "the moves of a chain have failed repeatedly"},
		{"moves-stuck", "moves make no progress"},
		{"moves-futile", "the rebalancer keeps moving copies that it has just placed"},
		{"scores-swing", "your scores empty and refill nodes, or pile most chains on one"},
		{"chains-exposed", "all copies of a chain are in one zone or rack"},
		{"data-unused", "nodes have other data under the id of a chain; a notice if that has content"},
		{"copies-left-behind", "nodes keep copies that a grant did not choose, and that may have other writes"},
		{"versions-found", "a node has a version that may be newer than what is served"},
	},
	api.SeverityNotice: {
		{"frozen", "an operator has frozen the cluster"},
		{"node-maintenance", "a node is in maintenance"},
		{"worker-cordoned", "workers or their names are cordoned or drained"},
		{"node-catching-up", "a node is getting a snapshot, or the entries that it lacks"},
		{"replica-filling", "a new copy of a database has been getting its data for 5 s"},
		{"lease-long", "the lease is longer than `lease_ttl`; with `--profile`, only if chains are owned"},
		{"zone-quorum", "the loss of one of several zones would leave no majority of the voters"},
		{"vote-kept", "a node with `--voter=false` has found no standby for its vote"},
		{"level-held", "nodes with `--feature-level-max` keep the feature level from rising"},
		{"moves-limited", "a limit such as `moves_max` makes moves wait"},
		{"chains-crowded", "a zone or rack has more copies of a chain than it should"},
		{"copies-unsaved", "nodes keep the old copies of owners that did not finish a hand-over"},
		{"orphans", "nodes have copies that belong to no chain"},
	},
}

// wantRow fails the test if a kind is not documented.
func wantRow(t *testing.T, kind string) {
	t.Helper()
	for _, rows := range kindRows {
		if slices.ContainsFunc(rows, func(r kindRow) bool { return r.Kind == kind }) {
			return
		}
	}
	t.Errorf("the kind %s has no row: add one in kinds_test.go, and run make reference", kind)
}

// The reference page must have the rows of kindRows.
func TestReference(t *testing.T) {
	var page strings.Builder
	layout := template.Must(template.ParseFiles("testdata/reference.tmpl"))
	if err := layout.Execute(&page, kindRows); err != nil {
		t.Fatal(err)
	}
	golden.Compare(t, *update, "../../../docs/reference/findings.md", page.String())
}

// A kind that the source spells out needs a row, even if no example of TestOf produces it.
func TestKindsInSourceHaveRows(t *testing.T) {
	kind := regexp.MustCompile(`(?:add\(|[Kk]ind\b|Severity).*?"([a-z]+(?:-[a-z]+)+)"`)
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range kind.FindAllSubmatch(source, -1) {
			wantRow(t, string(m[1]))
		}
	}
}

// ownAlerts names the alert rule of each kind that the rule for all findings leaves out.
var ownAlerts = map[string]string{
	"no-leader":          "HoldfastNoLeader",
	"states-differ":      "HoldfastReplicasDiffer",
	"chains-unavailable": "HoldfastChainsUnavailable",
	"chains-ownerless":   "HoldfastChainsWithoutOwner",
	"seals-missing":      "HoldfastSealsMissing",
	"no-writes":          "HoldfastChainsWithoutWrites",
	"pool-vacant":        "HoldfastPoolChainsWithoutOwner",
	"pool-brake":         "HoldfastPoolBrake",
	"chains-unplaceable": "HoldfastChainsUnplaceable",
	"chains-under":       "HoldfastChainsUnder",
	"chains-exposed":     "HoldfastChainsExposed",
	"node-dead":          "HoldfastNodesDown",
	"node-sick":          "HoldfastNodesDown",
	"node-slow-disk":     "HoldfastNodeCondition",
	"node-slow-link":     "HoldfastNodeCondition",
	"quota-near":         "HoldfastStateNearQuota",
}

// The alert rule for all findings may leave out only a kind that has a rule of its own.
func TestEveryKindHasAnAlert(t *testing.T) {
	rules, err := os.ReadFile("../../deploy/prometheus/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	leftOut := regexp.MustCompile(`holdfast_findings\{severity!="notice",\s+kind!~"(.*)"\}`).FindSubmatch(rules)
	if leftOut == nil {
		t.Fatal("no rule takes all findings but some kinds")
	}
	for kind := range strings.SplitSeq(string(leftOut[1]), "|") {
		wantRow(t, kind)
		if !strings.Contains(string(rules), "- alert: "+ownAlerts[kind]+"\n") {
			t.Errorf("the kind %s is left out, and has no rule of its own", kind)
		}
	}
}
