package agent

import (
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// metric is what /metrics says about a metric.
type metric struct {
	kind, help string
	labels     []string
}

const metricsPage = `# Metrics

Every node serves these metrics for Prometheus at ` + "`/metrics`" + `, without a token. The standard ones of
Go programs (` + "`go_*`, `process_*`" + `) are there, too.

[alerts.yaml](../../deploy/prometheus/alerts.yaml) has alert rules, and
[dashboard.json](../../deploy/prometheus/dashboard.json) is a dashboard to import into Grafana. Let
Prometheus scrape the API port of every node:

` + "```" + `
scrape_configs:
  - job_name: holdfast
    scheme: https                  # only with TLS
    tls_config: {ca_file: ca.pem}  # only with TLS
    static_configs:
      - targets: ["10.0.0.1:7401", "10.0.0.2:7401", "10.0.0.3:7401"]
rule_files: [alerts.yaml]
` + "```" + `

Each node counts chains, nodes and moves in its own copy of the state. A node that is cut off shows
old numbers, so use those of the leader:

` + "```" + `
holdfast_chains_by_health * on (job, instance) group_left () (holdfast_leader == 1)
` + "```" + `

The alert rules do so, too. They drop the label ` + "`instance`" + `, and use all nodes while there is no
leader, so that an alert outlasts an election. ` + "`HoldfastAllNodesDown`" + ` fires if no node can be
scraped. Each kind of warning or critical [finding](findings.md) has a rule of its own, or raises
` + "`HoldfastFinding`" + ` after 15 minutes.

If the servers' [states differ](../internals/rules.md#s28), ` + "`holdfast_replicas_differing`" + ` is above 0
on every node, and the alert ` + "`HoldfastReplicasDiffer`" + ` fires. A node whose
` + "`holdfast_state_comparisons_total`" + ` stands still is not being checked.

<!-- Generated from the code by make reference. Do not edit. -->

| metric | type | labels | meaning |
|---|---|---|---|
`

// docs/reference/metrics.md must list the metrics of a node, and the alert rules and the dashboard may
// name no others.
func TestMetricsPage(t *testing.T) {
	var found map[string]*metric
	inBubble(t, func(t *testing.T, w *world) { found = parseMetrics(w.scrapeOne()) })
	page := metricsPage
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if m := found[name]; strings.HasPrefix(name, "holdfast_") {
			page += fmt.Sprintf("| %#q | %s | %s | %s |\n", name, m.kind, strings.Join(m.labels, ", "), m.help)
		}
	}
	const path = "../docs/reference/metrics.md"
	if *update {
		if err := os.WriteFile(path, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(readFile(t, path), page); diff != "" {
		t.Errorf("%s is out of date; run make reference (-want +got):\n%s", path, diff)
	}

	for _, file := range []string{"alerts.yaml", "alerts_test.yaml", "dashboard.json"} {
		names := regexp.MustCompile(`\bholdfast_\w+`).FindAllString(readFile(t, "../deploy/prometheus/"+file), -1)
		if len(names) == 0 {
			t.Errorf("%s names no metric", file)
		}
		for _, name := range names {
			whole := regexp.MustCompile(`_(bucket|sum|count)$`).ReplaceAllString(name, "")
			if m := found[whole]; found[name] == nil && (m == nil || m.kind != "histogram") {
				t.Errorf("%s names %s, which no node has", file, name)
			}
		}
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// scrapeOne returns the metrics of a cluster of one node with TLS, after it has made a
// decision, because some metrics exist only then.
func (w *world) scrapeOne() string {
	w.t.Helper()
	dir := filepath.Join(w.root, "tls")
	of := keyed(w.t, dir, 300, "n1")
	n := w.start(1, of("n1"), func(c *Config) { c.BootstrapExpect, c.Join, c.Resources = 1, nil, map[string]float64{"cpu": 4} })
	<-n.Ready()
	w.web.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
	w.web.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(readFile(w.t, filepath.Join(dir, secure.CAFile))))
	web := &http.Client{Transport: w.checked()}
	c, err := client.New([]string{"https://" + n.HTTPAddr()}, client.WithHTTPClient(web))
	if err != nil {
		w.t.Fatal(err)
	}
	if _, err := c.PutChain(w.t.Context(), "a", api.Spec{}); err != nil {
		w.t.Fatal(err)
	}
	if _, err := c.PutPool(w.t.Context(), "p", api.PoolPut{}); err != nil {
		w.t.Fatal(err)
	}
	if _, err := c.PutScores(w.t.Context(), "", nil, 0); err != nil {
		w.t.Fatal(err)
	}
	text := ""
	w.until("the node has made a decision", func() bool {
		resp, err := web.Get("https://" + n.HTTPAddr() + "/metrics")
		if err != nil {
			w.t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			w.t.Fatal(err)
		}
		text = string(body)
		return strings.Contains(text, "\nholdfast_decisions_total{") && strings.Contains(text, `holdfast_node_resource_capacity{resource="cpu"} 4`)
	})
	return text
}

// parseMetrics reads the text format of Prometheus.
func parseMetrics(text string) map[string]*metric {
	found := map[string]*metric{}
	label := regexp.MustCompile(`(\w+)="(?:[^"\\]|\\.)*"`)
	name := ""
	for line := range strings.Lines(text) {
		if help, ok := strings.CutPrefix(line, "# HELP "); ok {
			name, help, _ = strings.Cut(strings.TrimSpace(help), " ")
			found[name] = &metric{help: help}
		} else if kind, ok := strings.CutPrefix(line, "# TYPE "+name+" "); ok {
			found[name].kind = strings.TrimSpace(kind)
		} else {
			for _, m := range label.FindAllStringSubmatch(line, -1) {
				if l := m[1]; l != "le" && !slices.Contains(found[name].labels, l) {
					found[name].labels = append(found[name].labels, l)
				}
			}
		}
	}
	return found
}
