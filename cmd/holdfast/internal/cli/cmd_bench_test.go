package cli

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// Each benchmark must print a flat JSON object or a table. They run at tiny sizes.
func TestBench(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct {
		args string
		keys string
	}{
		{"plan --chains 300 --nodes 6", "chains nodes cold_seconds idle_seconds idle_allocs node_loss_seconds one_change_seconds rss_bytes"},
		{"state --chains 300 --nodes 6", "heap_bytes snapshot_seconds restore_seconds stall_seconds"},
		{"apply", "decisions_per_second bare_per_second"},
		{"copy --size 1MiB", "copy_bytes_per_second"},
	} {
		r := execute(t, nil, "", append(strings.Fields("bench "+c.args), "--seconds", "0.1", "--dir", dir, "-o", "json")...)
		var flat map[string]float64
		if err := json.Unmarshal([]byte(r.out), &flat); r.code != kit.ExitDone || r.err != "" || err != nil {
			t.Fatalf("bench %s: exit %d, %s, %v\n%s", c.args, r.code, r.err, err, r.out)
		}
		for _, key := range strings.Fields(c.keys) {
			if _, ok := flat[key]; !ok {
				t.Errorf("bench %s: no %s in %s", c.args, key, r.out)
			}
		}
	}
	r := execute(t, nil, "", "bench", "plan", "--chains", "300", "--nodes", "6", "--seconds", "0.01")
	if r.code != kit.ExitDone || !strings.Contains(r.out, "at most 2s") ||
		!strings.Contains(r.out, "ok") || !strings.Contains(r.err, "building") {
		t.Errorf("as a table: exit %d\n%s%s", r.code, r.out, r.err)
	}
	clitest.Fits(t, r.out)
}

// The benchmark of backups must run all its steps.
func TestBenchBackup(t *testing.T) {
	r := execute(t, nil, "", "bench", "backup", "--small", "5", "--large", "1", "--size", "2MiB", "--dir", t.TempDir(), "-o", "json")
	var flat map[string]float64
	if err := json.Unmarshal([]byte(r.out), &flat); r.code != kit.ExitDone || err != nil {
		t.Fatalf("exit %d, %s, %v\n%s", r.code, r.err, err, r.out)
	}
	for _, step := range strings.Fields("save save_again save_quick verify restore restore_healthy cp cp_sync") {
		if flat[step+"_seconds"] <= 0 {
			t.Errorf("no time for %s in %s", step, r.out)
		}
	}
}

// A benchmark with an invalid size must be refused before anything is started, and one
// that is interrupted must say so.
func TestBenchRefuses(t *testing.T) {
	for args, want := range map[string]string{
		"plan --nodes 3":      "--nodes: 3 is not within 4..",
		"copy --size much":    "--size: \"much\" is not a number of bytes",
		"apply --seconds -1":  "--seconds: must be above 0 and at most 600",
		"place --dir missing": `--dir: "missing" is not a directory`,
		"write -o xml":        "--output: \"xml\" is neither table nor json",

		"failover --runs 0":         "--runs: 0 is not within 1..",
		"failover --nodes 2":        "--nodes: 2 is not within 3..",
		"failover --write-delay 2s": "--write-delay: 2s is not within",
		"failover --load -1s":       "--load: -1s is not within",
		"failover -o xml":           "--output: \"xml\" is neither table nor json",

		"backup --small 0":    "--small: 0 is not within 1..",
		"idle --streams -1":   "--streams: -1 is not within 0..",
		"owners --callers -1": "--callers: -1 is not within 0..",

		"workers --workers 1":    "--workers: 1 is not within 10..",
		"workers --phases nap":   `--phases: "nap" is none of idle, flood,`,
		"workers --lease 1500ms": "--lease: 1.5s is not a whole number",

		"place --chains 0":            "--chains: 0 is not within 1..",
		"repair --copies 3 --nodes 3": "--copies: 3 copies need more than 3 nodes",
		"repair --copies 1":           "use at least 2",
		"place --size x":              "--size:",
		"place -o xml":                "--output: \"xml\" is neither table nor json",
	} {
		r := execute(t, nil, "", append([]string{"bench"}, strings.Fields(args)...)...)
		if r.code != kit.ExitUsage || !strings.Contains(r.err, want) {
			t.Errorf("bench %s: exit %d, %q, want %d, %q", args, r.code, r.err, kit.ExitUsage, want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var errs strings.Builder
	p := &kit.Program{Stdin: strings.NewReader(""), Stdout: new(strings.Builder), Stderr: &errs}
	if code := run(ctx, p, []string{"bench", "copy", "--dir", t.TempDir()}); code != kit.ExitFailed ||
		!strings.Contains(errs.String(), "interrupted") {
		t.Errorf("interrupted: exit %d, %q", code, errs.String())
	}
}
