//go:build e2e

package e2e

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
)

// source names a recipe: the only code block of a page that has these words or, without words, a whole file.
type source struct{ file, words string }

// recipeTest is a subtest of TestRecipes. It gets the texts of its sources, in order.
type recipeTest struct {
	name    string
	role    api.Role // the least that the manual allows; "" = no token
	run     func(o operator, texts []string)
	sources []source
}

// The recipes that set up the cluster of TestRecipes, and its clients.
var (
	secretsRecipe   = source{"deploy/kubernetes-secure.sh", ""}
	serversManifest = source{"deploy/kubernetes.yaml", ""}
	workersManifest = source{"deploy/workers.yaml", ""}
	clientsRecipe   = source{"docs/operate/security.md", "CURL_CA_BUNDLE"}
)

// serialRecipes take nodes out of service, so they run first, and alone.
var serialRecipes = []recipeTest{
	// It needs a cluster without critical findings, and later recipes leave a pool without workers.
	{"status", api.RoleRead, operator.checkStatus, []source{
		{"docs/reference/findings.md", "jq"},
		{"docs/operate/monitoring.md", "jq"},
	}},
	{"servers", "", operator.stopServer, nil},
	{"restart", api.RoleOperate, operator.restartLoop, []source{{"docs/operate/maintenance.md", "ssh $node"}}},
}

var parallelRecipes = []recipeTest{
	{"workers", "", operator.runWorkers, nil},
	{"backup", api.RoleAdmin, operator.backUp, []source{
		{"docs/operate/backup.md", "rclone copy --immutable"},
		{"docs/operate/backup.md", "PATH="},
		{"docs/operate/backup.md", "rclone copy remote:prod"},
		{"docs/operate/security.md", "tls init"},
		{"docs/operate/security.md", "token new"},
		{"deploy/deb/holdfast.yaml", ""},
	}},
	{"prometheus", "", operator.scrape, []source{
		{"docs/reference/metrics.md", "scrape_configs"},
		{"deploy/prometheus/alerts.yaml", ""},
		{"docs/reference/metrics.md", "group_left"},
	}},
	{"haproxy", api.RoleRead, operator.balance, []source{{"examples/haproxy/haproxy.cfg", ""}}},
	{"nginx", api.RoleOperate, operator.reverseProxy, []source{
		{"docs/operate/security.md", "proxy_pass"},
		{"docs/operate/security.md", "--http-host"},
	}},
	{"api", api.RoleOperate, operator.typeIn, []source{{"docs/reference/api.md", "/v1/chains/web"}}},
	{"openapi", "", operator.fetchOpenAPI, []source{{"docs/reference/api.md", "openapi.json"}}},
	{"owns", api.RoleRead, operator.typeIn, []source{{"docs/build/routing.md", "/owns/"}}},
	{"pools", api.RoleWorker, operator.joinPool, []source{
		{"docs/build/routing.md", "/lookup"},
		{"docs/reference/protocols.md", "/sync"},
	}},
	{"ownership", api.RoleOperate, operator.pollOwnership, []source{{"docs/reference/protocols.md", "/ownership"}}},
	{"stack traces", api.RoleAdmin, operator.saveStacks, []source{{"docs/operate/runbooks.md", "/debug/pprof"}}},
	{"read a backup", "", operator.readBackup, []source{{"docs/reference/backups.md", "jq"}}},
}

// otherRecipes are those that TestRecipes does not run, each with the test that covers it, or the reason why
// none can. Only a recipe on which TLS and tokens have no effect belongs here.
var otherRecipes = map[source]string{
	{"deploy/compose.yaml", ""}:                         "TestComposeSettings",
	{"deploy/deb/holdfast.service", ""}:                 "make try-package",
	{"deploy/prometheus/alerts_test.yaml", ""}:          "make alerts",
	{"docs/build/data.md", "curl"}:                      "TestRunnerExample",
	{"docs/build/embedding.md", "curl"}:                 "TestOwnerExample",
	{"docs/build/routing.md", "X-Tenant: acme"}:         "TestManualRuns",
	{"docs/build/workers.md", "/readyz"}:                "the subtest workers asks the same probe",
	{"docs/build/workers.md", "Host: ann"}:              "TestStockServers",
	{scoresPage, "scrape_configs"}:                      "TestScoresFromPrometheus",
	{scoresPage, "curl"}:                                "TestScoresFromPrometheus",
	{"docs/operate/backup.md", "jq"}:                    "TestManualRuns",
	{"docs/operate/forecasts.md", "a rack is lost"}:     "a scenario needs no cluster",
	{"docs/operate/forecasts.md", "file: day.csv"}:      "a scenario needs no cluster",
	{"docs/internals/benchmarks.md", "file: day.csv"}:   "a scenario needs no cluster",
	{"docs/operate/postgres.md", "archive_mode"}:        "TestBackups",
	{"docs/operate/postgres.md", "[pgbouncer]"}:         "make replicas-retries",
	{"docs/operate/runbooks.md", "xargs"}:               "needs databases; make runbooks runs the grant",
	{"docs/start/cluster.md", "insecure: true"}:         "the subtest backup uses the secured form",
	{"docs/start/install.md", "kubectl port-forward"}:   "needs Kubernetes",
	{"examples/adapter/redis.conf", ""}:                 "TestAdapterExampleHandsOver",
	{"examples/haproxy/README.md", "redis-cli"}:         "make replicas-short",
	{"examples/haproxy/README.md", "psql"}:              "make replicas-short",
	{"examples/postgres/postgresql.conf", ""}:           "make replicas-short",
	{"examples/redis/redis.conf", ""}:                   "make replicas-short",
	{"examples/shards/README.md", "keys/color"}:         "TestShardsExample",
	{"examples/tenants/README.md", "create table"}:      "TestTenantsExample",
	{"examples/tenants/README.md", "select * from not"}: "TestTenantsExample",
}

// These patterns find recipes: programs that call the API or handle its data, and configurations.
var (
	recipeProgram  = regexp.MustCompile(`\b(curl|wget|jq|ssh|rclone|rsync|haproxy|nginx|promtool|kubectl|crontab) `)
	recipeLanguage = regexp.MustCompile(`^(ya?ml|ini|toml|conf|cfg|cron|haproxy|nginx)$`)
	recipeSyntax   = regexp.MustCompile(`^([\w-]+:\s|.* \{\n|\[\w+\]\n|(global|defaults|listen|frontend|backend)\b)`)
	recipeFile     = regexp.MustCompile(`^(deploy|examples)/.*\.(ya?ml|toml|conf|cfg|service|timer)$`)
	inlineRecipe   = regexp.MustCompile("`(curl|wget|http-check)\\s[^`]*`")
)

// read returns the text of a recipe.
func (s source) read(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../" + s.file)
	if err != nil {
		t.Fatal(err)
	}
	if s.words == "" {
		return string(text)
	}
	var found []string
	for _, block := range codeBlock.FindAllStringSubmatch(string(text), -1) {
		if strings.Contains(block[2], s.words) {
			found = append(found, block[2])
		}
	}
	if len(found) != 1 {
		t.Fatalf("%s has %d code blocks with %q, want one", s.file, len(found), s.words)
	}
	return found[0]
}

// recipesIn returns the recipes of a file of the repository.
func recipesIn(t *testing.T, file string) (texts []string) {
	if recipeFile.MatchString(file) && path.Dir(file) != "examples/scenarios" { // the simulator's tests run all
		return []string{source{file: file}.read(t)}
	}
	if path.Ext(file) != ".md" {
		return nil
	}
	page := source{file: file}.read(t)
	for _, block := range codeBlock.FindAllStringSubmatch(page, -1) {
		untagged := block[1] == "" && recipeSyntax.MatchString(block[2])
		if untagged || recipeLanguage.MatchString(block[1]) || recipeProgram.MatchString(block[2]) {
			texts = append(texts, block[2])
		}
	}
	return append(texts, inlineRecipe.FindAllString(codeBlock.ReplaceAllString(page, ""), -1)...)
}

// Each recipe in the manual, deploy and examples is in one of the tables above.
func TestRecipesAreListed(t *testing.T) {
	sources := []source{secretsRecipe, serversManifest, workersManifest, clientsRecipe}
	for _, tests := range [][]recipeTest{serialRecipes, parallelRecipes} {
		for _, test := range tests {
			sources = append(sources, test.sources...)
		}
	}
	for s := range otherRecipes {
		sources = append(sources, s)
	}
	listed := map[string]bool{}
	for _, s := range sources {
		listed[s.file+s.read(t)] = true
	}
	for _, root := range []string{"README.md", "docs", "deploy", "examples"} {
		err := fs.WalkDir(os.DirFS(".."), root, func(file string, _ fs.DirEntry, err error) error {
			for _, text := range recipesIn(t, file) {
				if !listed[file+text] {
					t.Errorf("no test runs this recipe of %s; add it to recipes_table_test.go:\n%.300s", file, text)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
