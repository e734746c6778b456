package bench

import (
	"flag"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/api/server"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

var (
	watchChains = flag.Int("watch.chains", 30_000, "chains of the state that BenchmarkWatch follows")
	watchNodes  = flag.Int("watch.nodes", 30, "nodes that hold them, three copies each")
)

// follower is a node that only answers reads from its own state.
type follower struct {
	*world
	server.State
	server.Writer
	server.Leadership
	server.Decider
	server.Operator
}

func (f follower) View() *fsm.View       { return f.Machine.View() }
func (f follower) Status() server.Status { return server.Status{Ready: true} }

// processorTime returns what this process has used, which other processes on
// the machine do not lengthen.
func processorTime(b *testing.B) time.Duration {
	b.Helper()
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		b.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// BenchmarkWatch lets a node fail and return, and measures what that costs the
// server and a [client.Client.Watch] that follows all chains, and what such a
// watch keeps in memory.
func BenchmarkWatch(b *testing.B) {
	w, err := newWorld(b.Context(), Config{Chains: *watchChains, Nodes: *watchNodes, Setup: Setup{Progress: b.Logf}})
	if err != nil {
		b.Fatal(err)
	}
	f := follower{world: w}
	s, err := server.New(server.Config{State: f, Writer: f, Leadership: f, Decider: f, Operator: f, Metrics: prometheus.NewRegistry()})
	if err != nil {
		b.Fatal(err)
	}
	turn := func() { // the first node fails or returns
		b.Helper()
		n := w.Machine.View().Node(nodeName(0))
		state := placement.NodeSuspect
		if n.State != placement.NodeAlive {
			state = placement.NodeAlive
		}
		if err := w.apply(&fsm.Observe{Node: n.ID, Incarnation: n.Incarnation, State: state}); err != nil {
			b.Fatal(err)
		}
	}
	b.Run("server", func(b *testing.B) {
		query := fmt.Sprintf("/v1/chains?wait=30s&since=%d", w.Machine.View().Revision)
		turn()
		bytes, began := 0, processorTime(b)
		for b.Loop() {
			answer := httptest.NewRecorder()
			s.ServeHTTP(answer, httptest.NewRequestWithContext(b.Context(), http.MethodGet, query, http.NoBody))
			bytes = answer.Body.Len()
		}
		b.ReportMetric(float64(processorTime(b)-began)/float64(b.N), "cpu-ns/op")
		b.ReportMetric(float64(bytes), "bytes")
		turn()
	})
	b.Run("client", func(b *testing.B) { follow(b, s, w, turn) })
	b.Run("owners", func(b *testing.B) { follow(b, s, w, turn, client.OnlyOwners()) })
}

// follow measures a watch that keeps nothing of what it is told.
func follow(b *testing.B, s http.Handler, w *world, turn func(), opts ...client.WatchOption) {
	b.Helper()
	web := httptest.NewServer(s)
	defer web.Close()
	c, err := client.New([]string{web.URL})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	before := liveHeap()
	next, stop := iter.Pull2(c.Watch(b.Context(), "", client.Position{}, opts...))
	defer stop()
	until := func(revision placement.Revision) (chains int) {
		b.Helper()
		for {
			u, err, _ := next()
			if err != nil {
				b.Fatal(err)
			}
			if chains += len(u.Chains); u.Complete && u.Position.Revision >= uint64(revision) {
				return chains
			}
		}
	}
	began := processorTime(b)
	until(0)
	listed := processorTime(b)
	kept, concerned := liveHeap()-before, 0
	changing := processorTime(b)
	for b.Loop() {
		turn()
		concerned = until(w.Machine.View().Revision)
	}
	b.ReportMetric(float64(kept)/float64(w.chains), "B/chain-kept")
	b.ReportMetric((listed - began).Seconds(), "cpu-s-to-list")
	b.ReportMetric(float64(processorTime(b)-changing)/float64(b.N), "cpu-ns/op")
	b.ReportMetric(float64(concerned), "chains/op")
}
