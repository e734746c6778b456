package simulator

import (
	"bytes"
	"encoding/hex"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// savedAt runs a scenario for a while, applies some operations, and returns the state as it is
// read from a snapshot.
func savedAt(t *testing.T, yaml string, at time.Duration, bodies ...fsm.Body) *fsm.View {
	t.Helper()
	s, err := Parse([]byte(yaml))
	if err != nil {
		t.Fatal(err)
	}
	w, err := begin(t.Context(), s, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.runUntil(t.Context(), func() bool { return w.Clock.Sub(w.start) >= at }); err != nil {
		t.Fatal(err)
	}
	if err := w.order(bodies...); err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	if _, err := w.Machine.View().WriteTo(&file); err != nil {
		t.Fatal(err)
	}
	v, err := fsm.ReadSnapshot(&file)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func playFrom(t *testing.T, saved *fsm.View, yaml string) *Result {
	t.Helper()
	s, err := Files(noFiles).ParseFrom(saved, []byte(yaml))
	if err != nil {
		t.Fatal(err)
	}
	r, err := Run(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

const fleet = `
name: x
zones: [a, b]
nodes: [{count: 4, rack: r, capacity_bytes: 1TB, resources: {cpu: 100}}]
chains: [{count: 24, desired: 2, load: {fixed: 7}, spec: {owned: true, uses: {cpu: 1}}}]
`

// A cluster at rest stays as it is, with the real sizes, loads and owners of its chains.
func TestSnapshotAtRest(t *testing.T) {
	const grown = fleet + "events: [{at: 1s, grow: {all: true, by: 1GiB}}]"
	want := play(t, grown).PerNode
	for i := range want {
		want[i].Groups = nil // a snapshot has none
	}
	saved := savedAt(t, grown, time.Hour)
	if r := playFrom(t, saved, ""); !reflect.DeepEqual(r.PerNode, want) || r.Moves.Total+r.HandOvers != 0 || !r.Quiet || r.Notes != nil {
		t.Errorf("%d moves, %d hand-overs, notes %v\n got %+v\nwant %+v", r.Moves.Total, r.HandOvers, r.Notes, r.PerNode, want)
	}
	r := playFrom(t, saved, "events: [{at: 1m, add: {count: 1, like: n2}}, {at: 1m, drain: {nodes: [n2], then: remove}}]")
	if n := r.PerNode[3]; n.ID != "new1" || n.Zone != "b" || n.Rack != "r" || n.Resources["cpu"] != 100 || n.Copies < 10 || n.Bytes != int64(n.Copies)<<31 {
		t.Errorf("the new node: %+v", n)
	}
}

// What was under way ends, also if the cluster was frozen: the repair after a loss, the dead node's
// lease, and open moves.
func TestSnapshotGoesOn(t *testing.T) {
	for _, at := range []time.Duration{time.Second, 3 * time.Second, 70 * time.Second} {
		saved := savedAt(t, fleet+"sample: 1s\nevents: [{at: 0s, lose: {nodes: [n1]}}]", at, &fsm.SetFreeze{})
		if open := saved.OpenMoves.Total > 0; open != (at > time.Minute) {
			t.Fatalf("at %v: %+v", at, saved.OpenMoves)
		}
		r := playFrom(t, saved, "")
		if n := r.PerNode[0]; n.State != placement.NodeDead || n.Owned != 0 || r.Vacant != 0 || !r.Refilled || !r.Quiet || r.Moves.Repair != 12 {
			t.Errorf("at %v: %+v; %d vacant, %+v, all there: %v, quiet: %v", at, n, r.Vacant, r.Moves, r.Refilled, r.Quiet)
		}
		if !slices.Equal(r.Notes, []string{"the cluster was frozen; the simulation thaws it"}) {
			t.Errorf("notes: %q", r.Notes)
		}
	}
}

// Pools are left out with a note, and their workers are not taken for nodes that are down.
func TestSnapshotWithPools(t *testing.T) {
	plain := savedAt(t, fleet, time.Second)
	fork := plain.Fork()
	apply := func(body fsm.Body) fsm.Result {
		r := fork.Apply(fsm.Batch{Now: plain.Now, Ops: []fsm.Op{{Body: body}}})[0]
		if !r.OK() {
			t.Fatal(r.Detail)
		}
		return r
	}
	settings := placement.PoolSettings{WorkerChainsMax: 2, WorkersMin: 1, Prefer: []string{"zone=a"}, Scored: true}
	apply(fsm.PutPool{Pool: "rooms", Slots: 5}.WithSettings(settings))
	session := apply(&fsm.JoinPool{Pool: "rooms", Name: "w1", ChainsMax: 3}).Incarnation
	apply(&fsm.GrantChains{Items: []fsm.Grant{{Chain: "rooms-0", To: session}}})
	apply(&fsm.SetWorkerCondition{Session: session, Kind: placement.WorkerNotReady, Why: "no database"})
	apply(&fsm.SetWorkerEligibility{Pool: "rooms", Name: "w1", Eligibility: placement.Draining})
	apply(&fsm.RecordCrash{Session: session, Alone: true})
	r := playFrom(t, fork.View(), "")
	if r.Chains != plain.Chains.Len() || r.Vacant != 0 || !r.Quiet || len(r.Notes) != 1 || !strings.Contains(r.Notes[0], "pools") {
		t.Errorf("%d chains, %d vacant, quiet: %v, notes %q", r.Chains, r.Vacant, r.Quiet, r.Notes)
	}
}

// The snapshots that earlier builds wrote can be simulated, with the settings of this one.
func TestSnapshotsOfEveryLevel(t *testing.T) {
	paths, err := filepath.Glob("../../../../fsm/testdata/golden/snapshot*.hex")
	if err != nil || len(paths) < 4 {
		t.Fatal(paths, err)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			saved, err := fsm.ReadSnapshot(hex.NewDecoder(bytes.NewReader(bytes.Join(bytes.Fields(text), nil))))
			if err != nil {
				t.Fatal(err)
			}
			r := playFrom(t, saved, "config: {disk_full: 0.9, balance_resources: [load, copies]}\nevents: [{at: 1m, return: {all: true}}]")
			raised := slices.ContainsFunc(r.Notes, func(n string) bool { return strings.Contains(n, "feature level") })
			copied := 0
			saved.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
				if c.Spec.Pool == "" {
					copied++
				}
				return true
			})
			if r.Chains != copied || len(r.PerNode) != saved.Nodes.Len() || raised != (saved.FeatureLevel < fsm.Level) || !r.Quiet {
				t.Errorf("%d chains, %d nodes, notes %q, quiet: %v", r.Chains, len(r.PerNode), r.Notes, r.Quiet)
			}
		})
	}
}

// A scenario that does not fit the snapshot is refused with the key that is wrong.
func TestParseFromNamesTheKey(t *testing.T) {
	saved := savedAt(t, fleet, 0)
	for yaml, want := range map[string]string{
		fewNodes:                                  "nodes: the snapshot has the nodes",
		"placement: random":                       "placement: the snapshot has",
		"events: [{at: 1m, add: {count: 1}}]":     `events[0].add.like: the snapshot has no node ""`,
		"events: [{at: 1m, lose: {nodes: [n5]}}]": `events[0].lose.nodes: the snapshot has no node "n5"`,
		"events: [{at: 1m, lose: {rack: s}}]":     `events[0].lose.rack: no node is in rack "s"`,
		"events: [{at: 1m, drain: {zone: c}}]":    `events[0].drain.zone: no node is in zone "c"`,
		"events: [{at: 1m, delete: {group: c}}]":  `events[0].delete.group: there is no group of chains "c"`,
	} {
		if _, err := Files(noFiles).ParseFrom(saved, []byte(yaml)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\n  error %v\n  want  %s", yaml, err, want)
		}
	}
}
