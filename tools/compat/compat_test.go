package compat

import (
	"go/constant"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

const repository = "../.."

// A release is what the test knows about a commit of HOLDFAST_RELEASED.
type release struct {
	name  string
	edits []edit
	// metrics is the path of the page that lists its metrics.
	metrics string
	// vague means that its OpenAPI document gives every success as 200.
	vague bool
	// flags are those with which `make builds` compiles it.
	flags []string
}

// This tree must offer all that each release did. The other subtests check the check.
func TestCompatible(t *testing.T) {
	oldPage := filepath.Join("docs", "METRICS.md") // in the source of a release, not in this tree
	releases := []release{
		{name: "0.1.0", edits: editsOf010(), metrics: oldPage, vague: true},
		{name: "0.2.0", edits: editsOf020(), metrics: oldPage},
		{name: "0.3.0", edits: editsOf030(), metrics: "docs/reference/metrics.md"},
		{name: "0.4.0", edits: editsOf040(), metrics: "docs/reference/metrics.md"},
		{name: "0.5.0", edits: editsOf050(), metrics: "docs/reference/metrics.md"},
	}
	commits := strings.Fields(os.Getenv("HOLDFAST_RELEASED"))
	if len(commits) != len(releases) {
		t.Fatalf("HOLDFAST_RELEASED has %d commits, want %d: run `make compat`", len(commits), len(releases))
	}
	present := mustRead(t, repository, buildFlags())
	for i, r := range releases {
		r.flags = buildFlags()
		if old := os.Getenv("HOLDFAST_OLD_GCFLAGS"); old != "" && i < len(releases)-1 {
			r.flags = append(r.flags, old)
		}
		t.Run(r.name, func(t *testing.T) { keeps(t, present, r, commits[i]) })
	}
}

func keeps(t *testing.T, present *surface, r release, commit string) {
	dir := releasedSource(t, commit)
	released := mustRead(t, dir, r.flags)
	if r.vague {
		maps.DeleteFunc(released.facts, func(name, _ string) bool { return strings.HasPrefix(name, successFact) })
	}
	t.Run("this tree keeps the release", func(t *testing.T) {
		if list := breaks(released, present); len(list) > 0 {
			t.Errorf("these changes break programs written for the release; add new names, and keep the old ones:\n%s", strings.Join(list, "\n"))
		}
	})
	t.Run("every documented metric is compared", func(t *testing.T) {
		page, err := os.ReadFile(filepath.Join(dir, r.metrics))
		rows := regexp.MustCompile("(?m)^\\| `(holdfast_\\w+)`").FindAllSubmatch(page, -1)
		if len(rows) == 0 {
			t.Fatalf("no metric is documented: %v", err)
		}
		for _, row := range rows {
			if released.facts["metric "+string(row[1])] == "" {
				t.Errorf("the node did not export %s", row[1])
			}
		}
	})
	t.Run("breaks are found", func(t *testing.T) { findsBreaks(t, commit, released, r) })
}

// An edit replaces a text in a file of the release.
type edit struct {
	file, old, new string
	report         string // the start of a line that must be reported; "" = it is compatible
}

// showsInProgram matches the reports that need a build of the edited tree.
var showsInProgram = regexp.MustCompile(`^(command|flag|route|parameter|metric|json GET|json POST) `)

func (e edit) apply(t *testing.T, dir string) {
	t.Helper()
	name := filepath.Join(dir, e.file)
	text, err := os.ReadFile(name)
	if !strings.Contains(string(text), e.old) {
		t.Fatalf("%s does not contain %q: %v", e.file, e.old, err)
	}
	if err := os.WriteFile(name, []byte(strings.Replace(string(text), e.old, e.new, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
}

// editsOf010 breaks each kind of promise of 0.1.0.
func editsOf010() []edit {
	return []edit{
		{"route/slots.go", ") Chains() ", ") names() ", "go route.SlotMap.Chains: removed"},
		{"agent/agent.go", "Ready() <-chan", "Ready() chan", "go agent.(*Agent).Ready: changed"},
		{"agent/agent.go", "// Kill makes", "func Harmless() {}\n\n// Kill makes", ""},
		{"cmd/holdfast/root.go", "thawCommand(a), ", "", "command holdfast thaw: gone"},
		{"cmd/holdfast/snapshot.go", `"inspect FILE"`, `"inspect FILE OTHER"`, "command holdfast snapshot inspect with 1 arguments: gone"},
		{"cmd/holdfast/agentflags.go", `"zone", ""`, `"harmless", ""`, "flag holdfast agent --zone: gone"},
		{"cmd/holdfast/agentflags.go", `"max-pulls", 2`, `"max-pulls", 3`, "flag holdfast agent --max-pulls default: changed"},
		{"cmd/holdfast/agentflags.go", "StringSliceVar(&v.join", "StringArrayVar(&v.join", "flag holdfast agent --join: changed"},
		{"cmd/holdfast/session.go", `"output", "o"`, `"output", ""`, "flag holdfast chain list --output shorthand: gone"},
		{"api/server/probes.go", `"/livez"`, `"/harmless"`, "route GET /livez: gone"},
		{"api/server/probes.go", "s.addPage()", "", "route GET /ui/: gone"},
		{"api/server/probes.go", `[]string{"prefix"}`, "nil", "parameter GET /v1/events query prefix: gone"},
		{"api/server/routes.go", `query:"after"`, `query:"harmless"`, "parameter GET /v1/chains query after: gone"},
		{"api/raft.go", `json:"commit_index"`, `json:"harmless"`, "json GET /v1/raft response 200 .commit_index: gone"},
		{"api/raft.go", `json:"voter"`, `json:"voter,omitempty"`, "json api.RaftServer .voter is never omitted: gone"},
		{"api/raft.go", `json:"to"`, `json:"harmless"`, "json POST /v1/raft/transfer request .to: gone"},
		{"internal/simulator/scenario.go", `json:"zones"`, `json:"-"`, "json scenario .zones: gone"},
		{"internal/simulator/result.go", `json:"stddev"`, `json:"-"`, "output of simCommand .samples[].stddev: gone"},
		{"cmd/holdfast/version.go", `json:"arch"`, `json:"harmless"`, "output of versionCommand .arch: gone"},
		{"internal/bench/plan.go", `"one_change_seconds"`, `"harmless"`, `output of bench "one_change_seconds": gone`},
		{"agent/metrics.go", `"raft_term"`, `"harmless"`, "metric holdfast_raft_term: gone"},
		{"agent/metrics.go", `"cause", "verdict"`, `"cause", "result"`, "metric holdfast_decisions_total labels: changed"},
		{"api/server/metrics.go", "prometheus.GaugeValue", "prometheus.CounterValue", "metric holdfast_open_moves: changed"},
	}
}

// editsOf020 breaks only what 0.1.0 did not have.
func editsOf020() []edit {
	return []edit{
		{"worker/worker.go", ") ReportLoad(", ") reportLoad(", "go worker.(*Worker).ReportLoad: removed"},
		{"cmd/holdfast/agentflags.go", `"adapter", ""`, `"harmless", ""`, "flag holdfast agent --adapter: gone"},
		{
			"api/server/sync.go", "body: api.SyncRequest{}", "body: api.Act{}",
			"json POST /v1/pools/{pool}/sync request .wait_ms: gone",
		},
		{"api/adapter.go", `json:"promote"`, `json:"harmless"`, "json api.Step .promote: gone"},
		{"api/server/poolstatus.go", "_pool_workers", "_harmless", "metric holdfast_pool_workers: gone"},
		{"cmd/holdfast/pool.go", `"worker_list"`, `"harmless"`, "output of poolShowCommand .worker_list: gone"},
		{"cmd/holdfast/internal/runner/runner.go", `"HOLDFAST_KEY"`, `"HARMLESS"`, "variable HOLDFAST_KEY: gone"},
		{"cluster/internal/standings/wire.go", `= "standings"`, `= "harmless"`, `protocol call "standings": gone`},
		{"internal/sessions/messages.go", `"ttl"`, `"harmless"`, "protocol internal/sessions.Answer .ttl: gone"},
		{
			"cmd/holdfast/internal/backup/manifest.go", `json:"checksum"`, `json:"harmless"`,
			"protocol cmd/holdfast/internal/backup.manifest .checksum: gone",
		},
	}
}

// editsOf030 breaks only what 0.2.0 did not have.
func editsOf030() []edit {
	return []edit{
		{"api/client/supply.go", "// SupplyContents ", "func Harmless() {}\n\n// SupplyContents ", ""},
		{"api/header.go", "SupplyContentsMax = 128", "SupplyContentsMax = 64", "go api.SupplyContentsMax: value changed"},
		{"cmd/holdfast/cmd_run.go", `"idle", 0`, `"idle", 1`, "flag holdfast run --idle default: changed"},
		{"api/server/routes_supply.go", `"/v1/chains:supply"`, `"/v1/chains:harmless"`, "route POST /v1/chains:supply: gone"},
		{"api/adapter.go", `json:"aside,`, `json:"harmless,`, "json api.Step .aside: gone"},
		{"api/server/http_stale.go", "_state_stale", "_harmless", "metric holdfast_state_stale: gone"},
		{"agent/program.go", `"HOLDFAST_EXECUTABLE="`, `"HARMLESS="`, "variable HOLDFAST_EXECUTABLE: gone"},
		{"cluster/rpc/contact.go", `= "last-contact"`, `= "other"`, `protocol call "last-contact": gone`},
		{"cluster/rpc/contact.go", `json:"ago"`, `json:"harmless"`, "protocol cluster/rpc.ContactAnswer .ago: gone"},
		{"internal/replicas/driver/renew.go", `= "renew-primary"`, `= "harmless"`, `protocol call "renew-primary": gone`},
		{
			"internal/replicas/steps/renewal.go", `json:"ttl"`, `json:"harmless"`,
			"protocol internal/replicas/driver.RenewRequest .renewals[].ttl: gone",
		},
		{
			"cmd/holdfast/internal/adapter/redis/proof.go", `json:"offset"`, `json:"harmless"`,
			"protocol cmd/holdfast/internal/adapter/redis.mark .offset: gone",
		},
	}
}

// editsOf040 breaks only what 0.3.0 did not have. Few packages import these files, so few are compiled again.
func editsOf040() []edit {
	return []edit{
		{"cmd/holdfast/cmd_scores.go", `"node-label"`, `"harmless"`, "flag holdfast scores put --node-label: gone"},
		{"api/server/routes_scores.go", `"/v1/scores"`, `"/v1/harmless"`, "route GET /v1/scores: gone"},
		{
			"api/server/routes_chains.go", `query:"below_floor"`, `query:"harmless"`,
			"parameter GET /v1/chains query below_floor: gone",
		},
		{"api/server/balance.go", "_score_floor", "_harmless", "metric holdfast_score_floor: gone"},
	}
}

// editsOf050 breaks only what 0.4.0 did not have.
func editsOf050() []edit {
	return []edit{
		{"shard/fetch.go", `"/.holdfast/shard"`, `"/.holdfast/other"`, "go shard.Path: value changed"},
		{"shard/fetch.go", `json:"leads"`, `json:"harmless"`, "protocol shard.fetch .leads: gone"},
	}
}

// findsBreaks breaks a copy of the release once for each kind of promise. The check must report each
// break, and none of the new names, which are all "harmless".
func findsBreaks(t *testing.T, commit string, released *surface, r release) {
	list := breaks(released, mustRead(t, releasedSource(t, commit), r.flags, r.edits...))
	for _, e := range r.edits {
		if e.report != "" && !slices.ContainsFunc(list, func(line string) bool { return strings.HasPrefix(line, e.report) }) {
			t.Errorf("not reported: %s", e.report)
		}
	}
	for _, line := range list {
		if strings.Contains(strings.ToLower(line), "harmless") {
			t.Errorf("an addition is reported: %s", line)
		}
	}
}

// The highest feature level may rise. It may not fall, and no other constant may change.
func TestOnlyTheLevelMayRise(t *testing.T) {
	fsm := func(name string, value int64) []*packages.Package {
		p := types.NewPackage(module+"/fsm", "fsm")
		p.Scope().Insert(types.NewConst(0, p, name, types.Typ[types.UntypedInt], constant.MakeInt64(value)))
		return []*packages.Package{{PkgPath: p.Path(), Name: p.Name(), Types: p}}
	}
	for _, c := range []struct {
		name   string
		value  int64
		breaks int
	}{{"Level", 6, 0}, {"Level", 4, 1}, {"ReasonMax", 6, 1}} {
		if list := goBreaks(fsm(c.name, 5), fsm(c.name, c.value)); len(list) != c.breaks {
			t.Errorf("%s from 5 to %d: reported %q", c.name, c.value, list)
		}
	}
}

// releasedSource returns a new directory with the source of the release.
func releasedSource(t *testing.T, commit string) string {
	t.Helper()
	dir := t.TempDir()
	if err := extract(t.Context(), repository, commit, dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

// mustRead returns the surface of the tree in dir, after some edits. Those that the source shows are made after the
// build, because one edit of a basic package would compile nearly all packages again.
func mustRead(t *testing.T, dir string, flags []string, edits ...edit) *surface {
	t.Helper()
	s := &surface{facts: facts{}}
	for _, e := range edits {
		if showsInProgram.MatchString(e.report) {
			e.apply(t, dir)
		}
	}
	if err := s.addProgram(t.Context(), dir, t.TempDir(), flags); err != nil {
		t.Fatal(err)
	}
	for _, e := range edits {
		if !showsInProgram.MatchString(e.report) {
			e.apply(t, dir)
		}
	}
	if err := s.addSource(t.Context(), dir); err != nil {
		t.Fatal(err)
	}
	return s
}
