package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// exampleSnapshot returns the state of a cluster with one chain.
func exampleSnapshot(t *testing.T) []byte {
	t.Helper()
	m := fsm.New()
	data, err := fsm.EncodeBatch(fsm.Batch{Now: placement.Time(3725 * time.Second), Ops: []fsm.Op{
		{Body: &fsm.Genesis{ClusterID: "c-1", Name: "holdfast", Lineage: "l-1"}},
		{Body: fsm.NewPutChain("web", placement.Spec{Desired: 1, Weight: 1e6, Policy: placement.PolicyEager})},
	}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.Apply(1, 1, data); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if _, err := m.View().WriteTo(&out); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// A snapshot must be saved completely and without replacing a file, inspected without a
// cluster, and restored only with the id of the cluster.
func TestSnapshot(t *testing.T) {
	answers := exampleAnswers()
	saved := exampleSnapshot(t)
	status := answers["GET /v1/status"].(api.ClusterStatus)
	status.Cluster.Lineage, status.Cluster.FeatureLevel = "l-2", 1
	answers["GET /v1/status"] = status
	answers["GET /v1/snapshot"] = saved
	answers["PUT /v1/snapshot"] = api.Restored{Lineage: "l-3", Revision: 99, Missing: []string{"n1", "n2"}}
	c := newCluster(t, answers)
	name := filepath.Join(t.TempDir(), "a.snap")
	run := func(want int, words string, args ...string) {
		t.Helper()
		if r := execute(t, c.environ(), "", args...); r.code != want || !strings.Contains(r.out+r.err, words) {
			t.Errorf("holdfast %s: exit %d, want %d with %q:\n%s%s", strings.Join(args, " "), r.code, want, words, r.out, r.err)
		}
	}
	run(kit.ExitDone, "chains: 1, nodes: 0", "snapshot", "save", name)
	run(kit.ExitUsage, "exists; choose another name", "snapshot", "save", name)
	if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, saved) {
		t.Errorf("saved %d bytes, %v", len(got), err)
	}
	nobody := c.environ()
	nobody[0] = "HOLDFAST_ADDR=http://127.0.0.1:1"
	for _, args := range [][]string{{"snapshot", "inspect", name}, {"snapshot", "inspect", name, "-o", "json"}} {
		if r := execute(t, nobody, "", args...); r.code != kit.ExitDone ||
			!strings.Contains(r.out, "l-1") || !strings.Contains(r.out, "c-1") {
			t.Errorf("inspect: exit %d, %s%s", r.code, r.out, r.err)
		}
	}
	run(kit.ExitUsage, "to restore, add --confirm c-1", "snapshot", "restore", name)
	run(kit.ExitUsage, "c-2 is not the id of this cluster, c-1", "snapshot", "restore", name, "--confirm", "c-2")
	c.asked = nil
	run(kit.ExitDone, "waits for the inventory of n1, n2", "snapshot", "restore", name,
		"--confirm", "c-1", "--reason", "why")
	if got := c.asked[1]; !strings.HasPrefix(got, "PUT /v1/snapshot?reason=why HOLDFAST-STATE") {
		t.Errorf("asked %.60q", got)
	}

	c.answers["GET /v1/snapshot"] = saved[:len(saved)-1]
	part := filepath.Join(t.TempDir(), "part.snap")
	run(kit.ExitFailed, "unexpected end", "snapshot", "save", part)
	if left, _ := filepath.Glob(filepath.Join(filepath.Dir(part), "*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	if err := os.WriteFile(part, saved[:len(saved)-1], 0o600); err != nil {
		t.Fatal(err)
	}
	c.asked = nil
	run(kit.ExitFailed, "unexpected end", "snapshot", "inspect", part)
	run(kit.ExitFailed, "unexpected end", "snapshot", "restore", part, "--confirm", "c-1")
	if c.asked != nil {
		t.Errorf("the cluster was asked %q", c.asked)
	}
}

// The preview of a restore must offer only a command that the cluster would accept.
func TestSnapshotPreviewOffersWhatWorks(t *testing.T) {
	name := filepath.Join(t.TempDir(), "a.snap")
	if err := os.WriteFile(name, exampleSnapshot(t), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		id, want string
		level    int
	}{
		{"c-1", "add --confirm c-1", 1},
		{"c-2", "add --confirm c-2 --foreign", 1},
		{"c-1", "cannot be restored until", 0},
	} {
		answers := exampleAnswers()
		status := answers["GET /v1/status"].(api.ClusterStatus)
		status.Cluster.ID, status.Cluster.FeatureLevel = test.id, test.level
		answers["GET /v1/status"], answers["GET /v1/snapshot"] = status, exampleSnapshot(t)
		r := execute(t, newCluster(t, answers).environ(), "", "snapshot", "restore", name)
		offered := strings.Contains(r.err, "--confirm")
		if r.code != kit.ExitUsage || !strings.Contains(r.err, test.want) || offered != (test.level > 0) {
			t.Errorf("%+v: exit %d: %s", test, r.code, r.err)
		}
	}
}

// raft recover must refuse a directory that is not that of a member, and not change it.
func TestRaftRecoverRefuses(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct {
		code  int
		words string
		args  []string
	}{
		{kit.ExitUsage, "--data-dir: name", nil},
		{kit.ExitFailed, "is not the data directory of a node", []string{"--data-dir", dir}},
		{
			kit.ExitFailed, "is not the data directory of a node",
			[]string{"--data-dir", filepath.Join(dir, "none"), "--rejoin"},
		},
	} {
		r := execute(t, nil, "", append([]string{"raft", "recover"}, c.args...)...)
		if r.code != c.code || !strings.Contains(r.err, c.words) {
			t.Errorf("raft recover %v: exit %d, %s; want %d, %q", c.args, r.code, r.err, c.code, c.words)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}
