//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// BenchmarkManyShards reports the processor time that three nodes of examples/shards use for each empty shard: until
// all are healthy, in an idle second, and from the kill of a follower until all take writes again.
func BenchmarkManyShards(b *testing.B) {
	for _, count := range []int{100, 1000} {
		b.Run(fmt.Sprint("shards=", count), func(b *testing.B) {
			program := buildWithShards(b, count)
			for b.Loop() {
				measureShards(b, program, count)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// buildWithShards builds the example with another number of shards.
func buildWithShards(b *testing.B, count int) (program string) {
	dir := b.TempDir()
	source := filepath.Join(dir, "count.go")
	overlay := filepath.Join(dir, "overlay.json")
	program = filepath.Join(dir, "shards")
	code := fmt.Appendf(nil, `package main
		import "github.com/holdfast-cluster/holdfast/route"
		func init() { slots = route.Slots("kv", %d) }`, count)
	added, _ := json.Marshal(map[string]any{"Replace": map[string]string{"count.go": source}})
	if err := errors.Join(os.WriteFile(source, code, 0o600), os.WriteFile(overlay, added, 0o600)); err != nil {
		b.Fatal(err)
	}
	build := exec.Command("go", "build", "-C", "../examples/shards", "-tags", "hashicorpmetrics",
		"-overlay", overlay, "-o", program, ".")
	if out, err := build.CombinedOutput(); err != nil {
		b.Fatalf("%v\n%s", err, out)
	}
	return program
}

func measureShards(b *testing.B, program string, count int) {
	const idleSeconds = 10
	port := ports(9)
	data := b.TempDir()
	nodes := map[string]*os.Process{}
	defer func() { // before the next round
		for _, node := range nodes {
			node.Kill()
		}
	}()
	addresses := map[string]string{}
	for i := range 3 {
		cmd := procs.Command("", program, "-node", strconv.Itoa(i+1), "-data", data,
			"-port", strconv.Itoa(port), "-serve", strconv.Itoa(port+6))
		procs.Start(b, procs.Spec{Cmd: cmd})
		name := fmt.Sprint("n", i+1)
		nodes[name] = cmd.Process
		addresses[name] = fmt.Sprint("127.0.0.1:", port+2*i+1)
	}
	perShard := func() (milliseconds float64) {
		for _, p := range nodes {
			milliseconds += processorMilliseconds(b, p.Pid)
		}
		return milliseconds / float64(count)
	}
	writable := func(s *api.ClusterStatus) bool {
		return s.Leader != nil && s.Owned.Vacant == 0 && s.Replication != nil && s.Replication.NoWrites.Chains == 0
	}

	began := time.Now()
	status := awaitShards(b, addresses["n1"], func(_ *client.Client, s *api.ClusterStatus) bool {
		return s.Chains.Healthy == count && writable(s)
	})
	before := perShard()
	b.ReportMetric(before, "create-ms/shard")
	b.ReportMetric(time.Since(began).Seconds(), "create-s")

	sleep.For(b.Context(), idleSeconds*time.Second) // the time that is measured
	b.ReportMetric((perShard()-before)/idleSeconds, "idle-ms/shard/s")

	victim := "n3"
	if status.Leader.Node == victim {
		victim = "n2"
	}
	nodes[victim].Kill()
	delete(nodes, victim)
	before = perShard()
	began = time.Now()
	awaitShards(b, addresses[status.Leader.Node], func(c *client.Client, _ *api.ClusterStatus) bool {
		n, err := c.Node(b.Context(), victim)
		return err == nil && n.Owners == 0
	})
	awaitShards(b, addresses[status.Leader.Node], func(_ *client.Client, s *api.ClusterStatus) bool {
		return writable(s)
	})
	b.ReportMetric(perShard()-before, "failover-ms/shard")
	b.ReportMetric(time.Since(began).Seconds(), "failover-s")
}

// awaitShards returns the first status of a node for which a condition holds.
func awaitShards(b *testing.B, address string, holds func(*client.Client, *api.ClusterStatus) bool) *api.ClusterStatus {
	c, err := client.New([]string{address})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	for began := time.Now(); ; sleep.For(b.Context(), 500*time.Millisecond) {
		status, err := c.Status(b.Context())
		if err == nil && holds(c, status) {
			return status
		}
		if time.Since(began) > 5*time.Minute {
			b.Fatalf("waited in vain; the status is %+v, %v", status, err)
		}
	}
}

// processorMilliseconds returns the processor time that a process has used.
func processorMilliseconds(b *testing.B, pid int) float64 {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		b.Fatal(err)
	}
	fields := strings.Fields(string(stat))
	user, _ := strconv.ParseFloat(fields[13], 64)
	system, _ := strconv.ParseFloat(fields[14], 64)
	return (user + system) * 10 // Linux counts hundredths of a second
}
