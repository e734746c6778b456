package whatif_test

import (
	"bytes"
	"flag"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api/server/internal/whatif"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

var benchChains = flag.Int("chains", 100_000, "chains of the benchmark")

// fleet is a cluster whose nodes have reported copies of chains that do not exist.
type fleet struct {
	testing.TB
	simcluster.Cluster
}

// newFleet returns a cluster with that many nodes. Each chain has a copy of 1 MiB on the
// node that on returns.
func newFleet(t testing.TB, nodes, chains int, on func(chain int) int) *fleet {
	t.Helper()
	f := &fleet{t, simcluster.New()}
	f.Clock = placement.Time(time.Second)
	f.do(&fsm.Genesis{ClusterID: "cluster-1", Name: "test", Lineage: "lineage-1"})
	f.do(&fsm.RaiseLevel{Level: 2})
	held := make([][]placement.ReportItem, nodes)
	for i := range chains {
		held[on(i)] = append(held[on(i)], placement.ReportItem{Chain: chainID(i), Phase: placement.ReportReady, SizeBytes: 1 << 20})
	}
	for i, items := range held {
		id := nodeID(i)
		a := &fsm.Announce{Node: id, Instance: "disk-" + string(id), Process: "run", Role: placement.RoleServer, CapacityBytes: 1 << 40, FeatureLevel: 2}
		a.SetAddresses(placement.Addresses{Node: string(id) + ":7400"})
		f.do(a)
		f.commit(f.Report(id, true, items)...)
	}
	return f
}

func chainID(i int) placement.ChainID { return placement.ChainID(fmt.Sprintf("chain-%07d", i)) }
func nodeID(i int) placement.NodeID   { return placement.NodeID(fmt.Sprintf("n%04d", i)) }

func (f *fleet) do(body fsm.Body) { f.commit(fsm.Op{Actor: "test", Reason: "test", Body: body}) }

func (f *fleet) commit(ops ...fsm.Op) {
	f.Helper()
	if _, err := f.Do(ops...); err != nil {
		f.Fatal(err)
	}
}

// trial returns a trial in which the chains exist.
func (f *fleet) trial(chains, desired int) *whatif.Trial {
	f.Helper()
	v := f.Machine.View()
	t, err := whatif.New(v, scheduler.Input{View: &v.View, Now: v.Now, Config: v.Config, Scorer: scorer.New()})
	if err != nil {
		f.Fatal(err)
	}
	spec, err := placement.Spec{Desired: desired, SizeBytes: 1 << 20}.Normalize()
	if err != nil {
		f.Fatal(err)
	}
	var ids []placement.ChainID
	var puts []fsm.Body
	for i := range chains {
		ids = append(ids, chainID(i))
		puts = append(puts, fsm.NewPutChain(chainID(i), spec))
	}
	if err := t.Apply(puts...); err != nil {
		f.Fatal(err)
	}
	if err := t.FinishPulls(ids); err != nil {
		f.Fatal(err)
	}
	return t
}

// A trial must return what the scheduler would do, without the limits on concurrent moves,
// and must not change the cluster: evenly distributed copies stay, missing ones are made,
// and an empty node gets some.
func TestTrial(t *testing.T) {
	const chains = 300
	even := func(i int) int { return i % 3 }
	full := func(i int) int { return i % 2 } // the third node is empty
	for _, c := range []struct {
		name     string
		on       func(int) int
		desired  int
		most     int
		cause    placement.Cause
		min, max int
		more     bool
	}{
		{"even", even, 1, 1000, "", 0, 0, false},
		{"one more copy each", even, 2, 1000, placement.CauseRepair, chains, chains, false},
		{"an empty node", full, 1, 1000, placement.CauseBalance, 60, 110, false},
		{"bounded", even, 3, 100, placement.CauseRepair, 100, 2 * chains, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFleet(t, 3, chains, c.on)
			f.do(&fsm.SetFreeze{}) // a freeze must not affect the result
			var before, after bytes.Buffer
			if _, err := f.Machine.View().WriteTo(&before); err != nil {
				t.Fatal(err)
			}
			out := f.trial(chains, c.desired).Next(c.most)
			if out.More != c.more {
				t.Errorf("more is %t", out.More)
			}
			moves := 0
			for _, g := range out.Groups {
				moves += g.Moves
				if g.Cause != c.cause || g.Bytes != int64(g.Moves)<<20 || len(g.Examples) == 0 {
					t.Errorf("%+v", g)
				}
			}
			if moves < c.min || moves > c.max {
				t.Errorf("%d moves, want %d to %d", moves, c.min, c.max)
			}
			if _, err := f.Machine.View().WriteTo(&after); err != nil || !bytes.Equal(before.Bytes(), after.Bytes()) {
				t.Errorf("the trial has changed the cluster: %v", err)
			}
		})
	}
}

// BenchmarkTrial measures time and memory of a trial with that many chains: when all of
// them are adopted, and when all but one exist.
func BenchmarkTrial(b *testing.B) {
	nodes := min(max(*benchChains/1000, 3), 1000)
	for name, tried := range map[string]int{"all": *benchChains, "one": 1} {
		b.Run(name, func(b *testing.B) {
			f := newFleet(b, nodes, *benchChains, func(i int) int { return i % nodes })
			if tried == 1 {
				f.exist(*benchChains)
			}
			before := heap()
			for b.Loop() {
				t := f.trial(tried, 1)
				t.Next(10_000)
				b.StopTimer()
				b.ReportMetric(float64(int64(heap())-int64(before))/(1<<20), "MiB") //nolint:gosec // far below the limit
				runtime.KeepAlive(t)
				runtime.KeepAlive(f)
				b.StartTimer()
			}
		})
	}
}

// heap returns the bytes in use.
func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// exist creates all chains except the first, and makes their nodes adopt the copies.
func (f *fleet) exist(chains int) {
	f.Helper()
	spec, err := placement.Spec{Desired: 1, SizeBytes: 1 << 20}.Normalize()
	if err != nil {
		f.Fatal(err)
	}
	put := new(fsm.PutChains)
	for i := 1; i < chains; i++ {
		put.Items = append(put.Items, *fsm.NewPutChain(chainID(i), spec))
		if len(put.Items) == 4000 || i == chains-1 {
			f.do(put)
			put.Items = nil
		}
	}
	if err := f.Work(); err != nil {
		f.Fatal(err)
	}
}
