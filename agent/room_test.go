package agent

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent/internal/cgroup"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A node announces within seconds that its volume is full, enlarged or shrunk, or that it has more
// cores, and stays the same process. A configured capacity stays, and a size that wavers costs few entries.
func TestRoomIsMeasuredAgain(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var total, used, cores atomic.Int64
		total.Store(10 << 30)
		cores.Store(2)
		w.startAll(func(c *Config) {
			c.Testing.Volume = func() (int64, int64, error) { return total.Load() - used.Load(), total.Load(), nil }
			c.Testing.Capabilities = func() placement.Capabilities {
				return placement.Capabilities{{Key: "cores", Number: float64(cores.Load()), IsNumber: true}}
			}
			if c.Node == "n3" {
				c.CapacityBytes, c.DiskReserve = 1<<30, 1<<20
			}
		})
		node := func(id placement.NodeID) *placement.Node { return w.agents["n1"].Node().View().Node(id) }
		incarnation := node("n2").Incarnation
		want := func(after time.Duration, capacity int64, full bool) {
			t.Helper()
			time.Sleep(after)
			if n := node("n2"); n.CapacityBytes != capacity || n.NoSpace != full || n.Incarnation != incarnation {
				t.Fatalf("want capacity %d and full %v: %+v", capacity, full, n)
			}
		}
		const shared = 3 << 29 // the history, the log and the snapshots
		used.Store(9 << 30)
		want(3*time.Second, 10<<30-shared, true)
		total.Store(100 << 30)
		want(3*time.Second, 95<<30, false)
		total.Store(20 << 30)
		cores.Store(4)
		want(resizeGap+3*time.Second, 20<<30-shared, false)
		if got, _ := node("n3").Capabilities.Get("cores"); got.Number != 4 || node("n3").CapacityBytes != 1<<30 {
			t.Errorf("the node with a configured capacity: %+v", node("n3"))
		}
		for range 30 {
			total.Add(1 << 20)
			want(time.Second, 20<<30-shared, false)
		}
		if n := strings.Count(w.logs.String(), "the disk reserve does not cover"); n != 1 {
			t.Errorf("%d warnings about a reserve, want one, of n3", n)
		}
	})
}

// The present limits of a container replace the machine's cores, memory and load.
func TestContainerLimitsCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := fstest.MapFS{}
		set := func(path, text string) { root[path] = &fstest.MapFile{Data: []byte(text)} }
		set("proc/self/mountinfo", "30 23 0:26 / /cg rw - cgroup2 cgroup2 rw\n")
		set("proc/self/cgroup", "0::/\n")
		set("cg/memory.current", "1000")
		c := &container{groups: cgroup.New(root)}
		for _, cores := range []float64{0.5, 0.25} {
			memory := int64(cores * 8000)
			set("cg/memory.max", strconv.FormatInt(memory, 10))
			set("cg/cpu.max", fmt.Sprint(cores*1000, " 1000"))
			var s placement.Sample
			for second := range 3 { // one thread always wants to run
				set("cg/cpu.stat", fmt.Sprintf("usage_usec %d\nthrottled_usec %d\n", second*250_000, second*750_000))
				if s = c.telemetry(); math.IsNaN(s.Load) != (second == 0) {
					t.Errorf("load %v after %d s", s.Load, second)
				}
				time.Sleep(time.Second)
			}
			has := c.capabilities().Map()
			if has["cores"] != cores || has["memory_bytes"] != float64(memory) || s.Load != 1/cores || s.MemoryFreeBytes != memory-1000 {
				t.Errorf("with %v cores: %v, %+v", cores, has, s)
			}
		}
	})
}

// A limit that a process gets while it runs must count for its telemetry after the next measurement.
func TestLaterLimitCounts(t *testing.T) {
	root := fstest.MapFS{
		"proc/self/mountinfo": {Data: []byte("30 23 0:26 / /cg rw - cgroup2 cgroup2 rw\n")},
		"proc/self/cgroup":    {Data: []byte("0::/\n")},
		"cg/memory.current":   {Data: []byte("1000")},
	}
	c := &container{groups: cgroup.New(root)}
	c.capabilities()
	root["cg/memory.max"] = &fstest.MapFile{Data: []byte("4000")}
	if free := c.telemetry().MemoryFreeBytes; free == 3000 {
		t.Error("telemetry has read the groups, although they had no limit")
	}
	c.capabilities()
	if free := c.telemetry().MemoryFreeBytes; free != 3000 {
		t.Errorf("%d bytes are free, want 3000", free)
	}
}
