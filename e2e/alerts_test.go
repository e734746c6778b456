//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// rule is an alert rule, as the API of Prometheus shows it.
type rule struct {
	Name, State, Health, LastError string
	Alerts                         []struct {
		Labels, Annotations map[string]string
	}
}

// TestAlerts: a real Prometheus evaluates all alert rules on a cluster without an error, and says
// so when the leader is killed. The test leaves out how long a rule waits before it fires.
func TestAlerts(t *testing.T) {
	if os.Getenv("HOLDFAST_ALERTS") == "" {
		t.Skip("HOLDFAST_ALERTS is not set: run `make alerts`")
	}
	text, err := os.ReadFile("../deploy/prometheus/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Count(string(text), "- alert: ")
	m := boot(t, 3)
	rules := m.prometheus(regexp.MustCompile(`(?m)^ +for: .*\n`).ReplaceAllString(string(text), ""))

	m.eventually(time.Minute, "Prometheus has evaluated all rules", func() error {
		all, err := rules()
		if err == nil && len(all) != want {
			err = fmt.Errorf("it has loaded %d rules, want %d", len(all), want)
		}
		for _, r := range all {
			if r.Health != "ok" {
				err = fmt.Errorf("the rule %s is %s: %s", r.Name, r.Health, r.LastError)
			}
			if r.Name == "HoldfastNodesDown" && r.State != "inactive" {
				err = fmt.Errorf("HoldfastNodesDown is %s, and all nodes run: %v", r.State, r.Alerts)
			}
		}
		return err
	})
	m.kill(m.leader())
	m.eventually(time.Minute, "HoldfastNodesDown fires", func() error {
		all, err := rules()
		for _, r := range all {
			if r.Name == "HoldfastNodesDown" && r.State == "firing" && r.Alerts[0].Labels["instance"] == "" { // or it would end with this leader
				return nil
			}
		}
		return fmt.Errorf("the rules are %+v, %w", all, err)
	})
}

// prometheus starts a Prometheus that scrapes all nodes every second. It returns a function that
// asks for the state of the rules.
func (m *machines) prometheus(rules string) func() ([]rule, error) {
	m.t.Helper()
	dir, address := m.t.TempDir(), fmt.Sprintf("127.0.0.1:%d", m.base+2*m.count)
	var targets []string
	for i := 1; i <= m.count; i++ {
		targets = append(targets, m.http(i))
	}
	config := fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 1s}
scrape_configs: [{job_name: holdfast, static_configs: [{targets: [%s]}]}]
rule_files: [alerts.yaml]
`, strings.Join(targets, ", "))
	for name, text := range map[string]string{"prometheus.yaml": config, "alerts.yaml": rules} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			m.t.Fatal(err)
		}
	}
	cmd := exec.Command("prometheus", "--config.file", filepath.Join(dir, "prometheus.yaml"),
		"--storage.tsdb.path", filepath.Join(dir, "data"), "--web.listen-address", address, "--log.level", "warn")
	procs.Start(m.t, procs.Spec{Cmd: cmd})
	return func() ([]rule, error) {
		answer, err := http.Get("http://" + address + "/api/v1/rules")
		if err != nil {
			return nil, err
		}
		defer answer.Body.Close()
		var found struct {
			Data struct{ Groups []struct{ Rules []rule } }
		}
		if err := json.NewDecoder(answer.Body).Decode(&found); err != nil {
			return nil, err
		}
		if len(found.Data.Groups) == 0 {
			return nil, errors.New("no groups of rules: " + answer.Status)
		}
		return found.Data.Groups[0].Rules, nil
	}
}
