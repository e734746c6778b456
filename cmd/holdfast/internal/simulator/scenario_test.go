package simulator

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

const fewNodes = "name: x\nnodes: [{count: 3}]\nchains: [{count: 2}]\n"

// A scenario that cannot be meant is refused with the key that is wrong:
// provoked by one mistake each.
func TestParseNamesTheKey(t *testing.T) {
	const oneGroup = "name: x\nnodes: [{count: 3}]\nchains: [{count: 2, "
	for _, c := range []struct{ yaml, want string }{
		{"nodes: [{count: 3}]\nchains: [{count: 2}]", "name: give one"},
		{"name: x\nchains: [{count: 2}]", "nodes: give at least one group"},
		{"name: x\nname: y", `key "name" already set`},
		{fewNodes + "band: 1", `unknown field "band"`},
		{fewNodes + "duration: soon", `line 4: duration: "soon" is not a duration`},
		{fewNodes + "duration: 0s", "duration: must be above 0"},
		{fewNodes + "tick: 1s\nsample: 500ms", "sample: must be at least tick"},
		{fewNodes + "bandwidth: fast", "bandwidth: want an amount such as 4096, 100MB or 1.5GiB, got \"fast\""},
		{fewNodes + "placement: heap", `placement: "heap" is none of even, random, scheduled, on-first-K`},
		{fewNodes + "config: {cooldwn: 5m}", `config.cooldwn: no such key of the configuration; did you mean "cooldown"?`},
		{fewNodes + "config: {cooldown: 5}", "config.cooldown: 5 is not a duration such as 90s"},
		{fewNodes + "config: {moves_max: 0}", "config.moves_max: 0 is not within"},
		{"name: x\nnodes: [{count: many}]\nchains: [{count: 2}]", `line 2: nodes[0].count: "many" is not a whole number`},
		{"name: x\nnodes: [{count: 3}, {count: 4}]\nchains: [{count: 2}]", `nodes[1].name: "n" is given twice`},
		{"name: x\nnodes: [{count: 3, weight: 2}]\nchains: [{count: 2}]", "line 2: nodes[0].weight: 2 is not within 0..1"},
		{"name: x\nnodes: [{count: 3}]\nchains: [{count: 2, desired: 12}]", "chains[0].spec.desired: 12 is not within 1..9"},
		{"name: x\nnodes: [{count: 3}]\nchains: [{count: 2, spec: {policy: brisk}}]", `chains[0].spec.policy: "brisk" is none of`},
		{"name: x\nnodes: [{count: 3}]\nchains: [{count: 2, size: {fixed: 1, uniform: [1, 2]}}]", "chains[0].size: give one of fixed, uniform, zipf"},
		{"name: x\nnodes: [{count: 3}]\nchains: [{count: 2, weight: {uniform: [2, 1]}}]", "chains[0].weight: uniform wants the smallest and the largest"},
		{fewNodes + "duration: 1h\nevents: [{at: 61m, resume_repair: true}]", "events[0].at: it is after the end of the run (duration 1h0m0s)"},
		{fewNodes + "events: [{at: 1m}]", "events[0].at: nothing happens then"},
		{fewNodes + "events: [{at: later, resume_repair: true}]", `line 4: events[0].at: "later" is not a duration`},
		{fewNodes + "events: [{at: 1m, noise: 0.1, add: {count: 1}}]", "events[0].noise: an event does one thing, and add is given already"},
		{fewNodes + "events: [{at: 1m, noise: 2}]", "events[0].noise: 2 is not within 0..1"},
		{fewNodes + "events: [{at: 1m, add: {count: 1, like: big}}]", `events[0].add.like: there is no group of nodes "big"`},
		{fewNodes + "events: [{at: 1m, lose: {}}]", "events[0].lose.all: say which nodes"},
		{fewNodes + "events: [{at: 1m, lose: {zone: z}}]", `events[0].lose.zone: no node is in zone "z"`},
		{fewNodes + "events: [{at: 1m, drain: {all: true, then: dance}}]", `events[0].drain.then: "dance" is none of`},
		{fewNodes + "events: [{at: 1m, weight: {all: true, weight: 3}}]", "events[0].weight.weight: 3 is not within 0..1"},
		{"name: x\nnodes: [{count: 3}]\nchains: [{count: 2, weight: {zipf: {s: 1, max: 9, cap: -1}}}]", "want an amount"},
		{fewNodes + "events: [{at: 1m, drift: {share: 2, factor: [1, 2]}}]", "events[0].drift.share: 2 is not within 0..1"},
		{fewNodes + "events: [{at: 1m, drift: {share: 0.1, factor: [2, 1]}}]", "events[0].drift.factor: give the smallest and the largest"},
		{fewNodes + "events: [{at: 1m, drift: {share: 0.1, factor: [1, 2], every: 10ms}}]", "events[0].drift.every: must be at least 1s"},
		{fewNodes + "events: [{at: 1m, delete: {group: d}}]", `events[0].delete.group: there is no group of chains "d"`},
		{fewNodes + "---\n" + fewNodes, `line 5: key "name" already set in line 1`},
		{"name: x\nnodes: [{count: 3, rack: a, racks: [b]}]\nchains: [{count: 2}]", "nodes[0].racks: give rack or racks"},
		{"name: x\nnodes: [{count: 3, resources: {load: 1}}]\nchains: [{count: 2}]", `nodes[0].resources: resource name "load" is reserved`},
		{"name: x\nnodes: [{count: 3, load_capacity: 9PB}]\nchains: [{count: 2}]", "nodes[0].load_capacity: 9e+15 is not within"},
		{"name: x\nnodes: [{count: 3, racks: [\"a\\tb\"]}]\nchains: [{count: 2}]", "nodes[0].racks: it must have"},
		{oneGroup + "spec: {uses: {bytes: 1}}}]", `chains[0].spec.uses: resource name "bytes" is reserved`},
		{oneGroup + "spec: {isolate: room}}]", `chains[0].spec.isolate: "room" is none of zone, rack`},
		{oneGroup + "load: {fixed: 2TB}}]", "chains[0].load: 2000000000000 is not within"},
		{oneGroup + "start: {}}]", "chains[0].start: give holders, owners, or a set of nodes"},
		{oneGroup + "start: {nodes: n1}}]", "line 3: chains[0].start.nodes: want a list"},
		{oneGroup + "start: {holders: [[n1, n1]]}}]", "chains[0].start.holders[0]: a node is given twice"},
		{oneGroup + "start: {holders: [[n1], [n2], [n3]]}}]", "chains[0].start.holders: 3 lists for 2 chains"},
		{oneGroup + "start: {holders: [[n1]], count: 2}}]", "chains[0].start.holders: give them or a set of nodes"},
		{oneGroup + "start: {owners: [n1]}}]", "chains[0].start.owners: the chains need no owner"},
		{fewNodes + "config: {balance_resources: [load, [3]]}", "config.balance_resources: [load [3]] is not a list of names"},
		{fewNodes + "config: {disk_full: 95}", "config.disk_full: 95 is not within"},
		{fewNodes + "events: [{at: 1m, lose: {rack: r}}]", `events[0].lose.rack: no node is in rack "r"`},
		{fewNodes + "events: [{at: 1m, put: {count: 1, start: {count: 1}}}]", "events[0].put.start: the scheduler places"},
		{fewNodes + "events: [{at: 1m, load: {factor: 2}}]", "events[0].load.all: say which chains"},
		{fewNodes + "events: [{at: 1m, load: {all: true}}]", "events[0].load.to: give one of to, factor"},
		{fewNodes + "events: [{at: 1m, grow: {all: true}}]", "events[0].grow.by: give by, or a factor"},
		{fewNodes + "events: [{at: 1m, grow: {all: true, by: 1, for: 1h}}]", "events[0].grow.for: give every"},
	} {
		_, err := Parse([]byte(c.yaml))
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s\n  error %v\n  want  %s", c.yaml, err, c.want)
		}
	}
}

// Names stay as they are typed, also where they look like numbers or booleans, and numbers are decimal.
func TestParseAsTyped(t *testing.T) {
	s, err := Parse([]byte("name: 1.10\nzones: [se, no]\nconfig: {moves_max: 0100}\nbandwidth: 010\n---\n" +
		"nodes: [{count: 03, rack: 07, labels: {on: yes}}]\nchains: [{count: 010, spec: {owned: yes}}]\n"))
	if err != nil {
		t.Fatal(err)
	}
	cfg, _ := override(placement.DefaultConfig(), s.Config)
	got := fmt.Sprintln(s.Name, s.Zones, cfg.MovesMax, s.Bandwidth, s.Nodes[0].Rack, s.Nodes[0].Labels, s.Chains[0].Count, s.Chains[0].Spec.Owned)
	if want := "1.10 [se no] 100 10 07 map[on:yes] 10 true\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A scenario knows every key of the API's configuration, and takes durations and
// sizes as the API does.
func TestConfigKeysAreTheAPIs(t *testing.T) {
	keys := reflect.TypeFor[api.Config]()
	for i := range keys.NumField() {
		key, _, _ := strings.Cut(keys.Field(i).Tag.Get("json"), ",")
		if _, err := override(placement.DefaultConfig(), map[string]any{key: nil}); err == nil || strings.Contains(err.Error(), "no such key") {
			t.Errorf("%s: %v", key, err)
		}
	}
	cfg, err := override(placement.DefaultConfig(), map[string]any{"cooldown": "7m", "moves_max": 9.0, "balance_moves_max": 3.0, "drain_moves_max": 3.0, "swap_mode": "evict-first", "move_bandwidth": "10MB", "score_floor": 0.4, "balance_resources": []any{"load", "*"}})
	if err != nil || cfg.Cooldown.Minutes() != 7 || cfg.MovesMax != 9 || cfg.SwapMode != placement.EvictFirst || cfg.MoveBandwidth != 10_000_000 || cfg.ScoreFloor != 0.4 || cfg.BalanceResources != "load,*" {
		t.Errorf("%+v, %v", cfg, err)
	}
}

// The scenarios that are shipped can be read.
func TestExamplesParse(t *testing.T) {
	paths, err := filepath.Glob("../../../../examples/scenarios/*.yaml")
	if err != nil || len(paths) == 0 {
		t.Fatal(paths, err)
	}
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Parse(data); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
}

// noFiles is the Files of a scenario that must be complete in itself.
func noFiles(string) (io.ReadCloser, error) { return nil, errors.New("no file can be read here") }

// Parse reads a scenario that names no file.
func Parse(data []byte) (*Scenario, error) { return Files(noFiles).Parse(data) }
