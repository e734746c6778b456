package cli

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
)

// Benchmarks of real processes must report every figure: writes, failures with fast and slow
// disks, load without failures, and the loss of a node.
func TestBenchProcesses(t *testing.T) {
	sweep.Only(t)
	for _, c := range []struct {
		args string
		keys string
	}{
		{"write --clients 2 --seconds 0.1", "writes_per_second spread_writes_per_second fsyncs_per_second"},
		{"failover --runs 1 --profile local", "kill_min_seconds kill_median_seconds kill_p90_seconds kill_max_seconds kill_max_seconds_ratio stop_max_seconds first_decision_max_seconds"},
		{"failover --runs 1 --write-delay 5ms", "kill_max_seconds silent_median_seconds stop_max_seconds"},
		{"failover --load 1s", "load_seconds writes"},
		{"owners --runs 0 --nodes 3 --chains 3 --callers 50", "callers_renewals callers_leader_cpu cpu_idle cpu_owning leader_cpu_owning calls_idle calls_owning renewals"},
		{"idle --streams 20", "leader_cpu follower_cpu write_seconds streams_write_seconds_ratio"},
		{"place --chains 20 --nodes 3 --meanwhile", "healthy_seconds meanwhile_median_seconds meanwhile_max_seconds"},
		{"repair --chains 20 --copies 2 --nodes 3 --size 1KiB", "healthy_seconds uploads_per_second resident_bytes lost_copies repair_copies_per_second repair_copies_per_second_ratio"},
		{"repair --chains 6 --copies 2 --nodes 3 --size 1MiB", "repair_bytes_per_second_ratio stream_bytes_per_second local_bytes_per_second"},
	} {
		r := execute(t, os.Environ(), "", append(strings.Fields("bench "+c.args), "--dir", t.TempDir(), "-o", "json")...)
		var flat map[string]float64
		if err := json.Unmarshal([]byte(r.out), &flat); r.code != kit.ExitDone || r.err != "" || err != nil {
			t.Fatalf("bench %s: exit %d, %s, %v\n%s", c.args, r.code, r.err, err, r.out)
		}
		keys := strings.Fields(c.keys)
		if _, err := exec.LookPath("etcd"); err == nil && strings.HasPrefix(c.args, "write") {
			keys = append(keys, "writes_per_second_ratio") // compared with etcd
		}
		if with, ok := flat["callers_renewals"]; ok && with <= 2*flat["renewals"] {
			t.Errorf("bench %s: the leader has not renewed the leases of the callers: %s", c.args, r.out)
		}
		for _, key := range keys {
			if flat[key] <= 0 {
				t.Errorf("bench %s: %s is %v in %s", c.args, key, flat[key], r.out)
			}
		}
	}
}

// The benchmark of workers must run all its phases, and find no chain with two owners.
func TestBenchWorkers(t *testing.T) {
	sweep.Only(t)
	const args = "bench workers --workers 10 --chains 30 --lease 1s --kills 1 --length 300ms -o json"
	r := execute(t, os.Environ(), "", append(strings.Fields(args), "--dir", t.TempDir())...)
	var flat map[string]float64
	if err := json.Unmarshal([]byte(r.out), &flat); r.code != kit.ExitDone || r.err != "" || err != nil {
		t.Fatalf("exit %d, %s, %v\n%s", r.code, r.err, err, r.out)
	}
	keys := strings.Fields("owned_seconds resident_bytes kills stop_median_seconds vanish_seconds crash_seconds uses_per_second")
	if _, err := exec.LookPath("etcd"); err == nil {
		keys = append(keys, "resident_bytes_ratio")
	}
	for _, key := range keys {
		if flat[key] <= 0 {
			t.Errorf("%s is %v in %s", key, flat[key], r.out)
		}
	}
	for _, key := range []string{"overlaps", "tokens_back"} {
		if count, ok := flat[key]; !ok || count != 0 {
			t.Errorf("%s is not 0 in %s", key, r.out)
		}
	}
}
