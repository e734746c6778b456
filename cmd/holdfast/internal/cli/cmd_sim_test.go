package cli

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/simulator"
)

const smallScenario = `
name: three full nodes and a new one
duration: 2h
nodes: [{count: 3}]
chains: [{count: 30, desired: 2, size: {fixed: 100MB}}]
events: [{at: 1m, add: {count: 1}}]
`

// sim must read a scenario from a file or standard input, and print a summary, JSON or SVG.
// --seed overrides the seed of the scenario.
func TestSim(t *testing.T) {
	path := filepath.Join(t.TempDir(), "small.yaml")
	if err := os.WriteFile(path, []byte(smallScenario), 0o600); err != nil {
		t.Fatal(err)
	}
	table := execute(t, nil, "", "sim", "--scenario", path)
	for _, want := range []string{"scenario          three full nodes and a new one, seed 1\n", "cluster           4 nodes, 30 chains, 60 copies\n", "cancelled         0"} {
		if !strings.Contains(table.out, want) {
			t.Errorf("no %q in\n%s%s", want, table.out, table.err)
		}
	}
	asJSON := execute(t, nil, smallScenario, "sim", "--scenario", "-", "--seed", "7", "-o", "json")
	var r simulator.Result
	if err := json.Unmarshal([]byte(asJSON.out), &r); err != nil || r.Seed != 7 || !r.Refilled || !r.Quiet {
		t.Errorf("JSON: %v, seed %d, refilled %v, quiet %v", err, r.Seed, r.Refilled, r.Quiet)
	}
	if svg := execute(t, nil, "", "sim", "--scenario", path, "--output", "svg"); !bytes.HasPrefix([]byte(svg.out), []byte("<svg ")) {
		t.Errorf("no picture: %.80s%s", svg.out, svg.err)
	}
}

// An invalid command line or scenario must be a usage error on one line.
func TestSimRefuses(t *testing.T) {
	for _, c := range []struct {
		stdin string
		args  []string
		want  string
	}{
		{"", []string{"sim"}, "--scenario is missing"},
		{"", []string{"sim", "--scenario", "no-such-file"}, "no-such-file"},
		{"", []string{"sim", "--scenario", "-", "-o", "png"}, `--output: "png"`},
		{"", []string{"sim", "--snapshot", "no-such-file"}, "--snapshot: open no-such-file"},
		{"", []string{"sim", "--snapshot", "testdata"}, "testdata is a directory"},
		{"", []string{"sim", "--snapshot", "cmd_sim_test.go"}, "it is not a snapshot"},
		{"name: x\nnode: []", []string{"sim", "--scenario", "-"}, `unknown field "node"`},
	} {
		got := execute(t, nil, c.stdin, c.args...)
		if got.code != kit.ExitUsage || !strings.Contains(got.err, c.want) || strings.Count(got.err, "\n") != 1 {
			t.Errorf("%v: exit %d, %q; want %d and %q on one line", c.args, got.code, got.err, kit.ExitUsage, c.want)
		}
	}
}

// The table of nodes has the columns that say something, and of many nodes the extreme ones.
func TestSimListsNodes(t *testing.T) {
	const scenario = `
name: x
duration: 1s
config: {balance_moves_max: 0}
zones: [a, b]
nodes: [{count: 30, rack: r1, capacity_bytes: 10GiB, resources: {cpu: 8}}]
chains: [{count: 2, desired: 2, spec: {owned: true, uses: {cpu: 1}}, start: {holders: [[n15, n17]], owners: [n15]}}]`
	out := execute(t, nil, scenario, "sim", "--scenario", "-").out
	for _, want := range []string{
		"sharing a rack    2 chains",
		"NODE  ZONE  RACK  COPIES  OWNED  LOAD  DISK             RESOURCES\n",
		"n15   a     r1    2       2      2     20% of 10.0 GiB  cpu 25%\n",
		"of 30 nodes; --all-nodes lists all",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	if all := execute(t, nil, scenario, "sim", "--scenario", "-", "--all-nodes").out; strings.Count(all, " of 10.0 GiB") != 30 {
		t.Errorf("not 30 nodes in\n%s", all)
	}
}

// sim starts from the snapshot of an earlier release, alone or with events, and refuses a damaged one.
func TestSimFromSnapshot(t *testing.T) {
	paths, err := filepath.Glob("../backup/testdata/format1/backups/*.snap")
	if err != nil || len(paths) == 0 {
		t.Fatal(paths, err)
	}
	path := paths[0]
	if got := execute(t, nil, "", "sim", "--snapshot", path); got.code != 0 || !strings.Contains(got.out, "the snapshot has feature level 5") {
		t.Errorf("exit %d\n%s%s", got.code, got.out, got.err)
	}
	got := execute(t, nil, "events: [{at: 1m, lose: {all: true}}]", "sim", "--snapshot", path, "--scenario", "-", "-o", "json")
	var r simulator.Result
	if err := json.Unmarshal([]byte(got.out), &r); err != nil || r.Chains == 0 || r.Peak.Unavailable != r.Chains {
		t.Errorf("%v: %d of %d chains unavailable; %s", err, r.Peak.Unavailable, r.Chains, got.err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	cut := filepath.Join(t.TempDir(), "cut.snap")
	if err := os.WriteFile(cut, data[:len(data)/2], 0o600); err != nil {
		t.Fatal(err)
	}
	for flag, want := range map[string]string{"--snapshot": "the snapshot cannot be used: unexpected end", "--scenario": "give it with --snapshot"} {
		if got := execute(t, nil, "", "sim", flag, cut); got.code != kit.ExitUsage || !strings.Contains(got.err, want) {
			t.Errorf("%s: exit %d, %q; want %q", flag, got.code, got.err, want)
		}
	}
}
