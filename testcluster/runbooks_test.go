package testcluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/membership"
	"github.com/holdfast-cluster/holdfast/holder/filestore"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// The tests of this file follow the recovery runbooks after a disaster that strikes while clients
// write. All check one invariant (docs/internals/rules.md#s30): the newest acknowledged version on a
// surviving disk is served or listed, and stays so when the chain is written again.

// drill is a cluster with writing clients, and a record of what they were told.
type drill struct {
	*testcluster.Cluster
	t      *testing.T
	rng    *rand.Rand
	chains []string
	dirs   map[int]string
	alone  int // the node that founds a new cluster; 0 = none

	mu     sync.Mutex
	writes map[string]write // by hash
}

// write is one upload.
type write struct {
	chain          string
	number         int // of the chain's writes
	acked, refused bool
}

func startDrill(t *testing.T, seed int64, nodes int) *drill {
	d := &drill{t: t, rng: rand.New(rand.NewPCG(uint64(seed), 7)), dirs: map[int]string{}, writes: map[string]write{}}
	d.Cluster = testcluster.Start(t, testcluster.Options{Nodes: nodes, Seed: seed, Config: func(i int, cfg *agent.Config) {
		d.dirs[i] = cfg.DataDir
		switch {
		case i == d.alone:
			cfg.BootstrapExpect, cfg.Join = 1, nil
		case d.alone != 0:
			cfg.BootstrapExpect = 0
		}
	}})
	for k := range 6 {
		id := fmt.Sprint("tenant-", k)
		d.chains = append(d.chains, id)
		_, err := d.Client().PutChain(t.Context(), id, api.Spec{})
		d.must(err)
		d.must(d.put(t.Context(), d.Client(), id, 0))
	}
	d.Settle()
	return d
}

func (d *drill) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// put uploads the write with that number. One chain is too large for the shared file.
func (d *drill) put(ctx context.Context, cl *client.Client, id string, number int) error {
	data := fmt.Appendf(nil, "%s %d\n", id, number)
	if id == d.chains[0] {
		data = append(data, make([]byte, filestore.SmallBytes)...)
	}
	record := func(w write) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.writes[hashOf(data)] = w
	}
	record(write{chain: id, number: number})
	_, err := cl.PutContent(ctx, id, bytes.NewReader(data), int64(len(data)))
	p, _ := errors.AsType[*api.Problem](err)
	record(write{id, number, err == nil, p != nil && p.Code == api.StaleContent})
	return err
}

// writeUntil writes to all chains through the given nodes for a random time, and calls disaster while
// uploads are under way.
func (d *drill) writeUntil(through []int, disaster func()) {
	ctx, cancel := context.WithCancel(d.t.Context())
	var writers sync.WaitGroup
	for k, id := range d.chains {
		cl := d.Client(through[k%len(through)])
		writers.Go(func() {
			for number := 1; ctx.Err() == nil; number++ {
				_ = d.put(ctx, cl, id, number) // recorded
				time.Sleep(time.Duration(20+7*k) * time.Millisecond)
			}
		})
	}
	d.Advance(time.Duration(300+d.rng.IntN(900)) * time.Millisecond)
	disaster()
	cancel()
	writers.Wait()
}

// slowDown delays the links of some nodes, so that their disks and logs are behind.
func (d *drill) slowDown(nodes []int, most int) {
	for _, i := range nodes {
		for _, j := range d.Nodes() {
			if i != j {
				d.Delay(i, j, time.Duration(1+d.rng.IntN(most))*time.Millisecond)
			}
		}
	}
}

func (d *drill) kill(nodes []int) {
	for _, i := range nodes {
		d.Kill(i)
	}
}

// newestOn returns the newest acknowledged write of each chain on the disks of stopped nodes.
func (d *drill) newestOn(nodes []int) map[string]int {
	newest := map[string]int{}
	for _, i := range nodes {
		store, err := filestore.Open(filepath.Join(d.dirs[i], "content"), filestore.Config{})
		d.must(err)
		held, err := store.Held(d.t.Context())
		d.must(errors.Join(err, store.Close()))
		for _, c := range held {
			if w := d.writes[c.SHA256]; w.acked {
				newest[w.chain] = max(newest[w.chain], w.number)
			}
		}
	}
	return newest
}

// served returns the write that a chain serves, or -1 if it has no content.
func (d *drill) served(id string) int {
	d.t.Helper()
	if d.View(d.WaitLeader()).Chain(placement.ChainID(id)).Content == nil {
		return -1
	}
	got, err := d.Client(d.Leader()).Content(d.t.Context(), id)
	d.must(err)
	defer got.Close()
	data, err := io.ReadAll(got)
	d.must(err)
	w, known := d.writes[hashOf(data)]
	if !known || w.chain != id || w.refused {
		d.t.Fatalf("chain %s serves %.20q: %+v", id, data, w)
	}
	return w.number
}

// wantServed fails unless each chain serves at least the given write.
func (d *drill) wantServed(newest map[string]int) {
	d.t.Helper()
	for id, want := range newest {
		if got := d.served(id); got < want {
			d.t.Errorf("chain %s serves write %d, but a surviving disk had the acknowledged write %d: %+v",
				id, got, want, d.View(d.Leader()).Versions(placement.ChainID(id)))
		}
	}
}

// writeAgain writes each chain, and waits until superseded versions are gone.
func (d *drill) writeAgain() {
	d.t.Helper()
	for _, id := range d.chains {
		d.must(d.put(d.t.Context(), d.Client(d.WaitLeader()), id, 1000))
	}
	d.Settle()
}

// remove removes dead nodes as the runbooks say.
func (d *drill) remove(nodes []int) {
	d.t.Helper()
	for _, i := range nodes {
		d.WaitFor("the lost node is removed", time.Minute, func() bool {
			cl := d.Client(d.WaitLeader())
			_, err := cl.RemoveNode(d.t.Context(), string(d.ID(i)), api.NodeRemoval{Reason: "lost"})
			if p, ok := errors.AsType[*api.Problem](err); ok && p.Code == api.LastCopy {
				_, err = cl.RemoveNode(d.t.Context(), string(d.ID(i)), api.NodeRemoval{Reason: "lost", AllowDataLoss: true})
			}
			d.Advance(100 * time.Millisecond)
			return err == nil
		})
	}
}

// rejoin starts stopped nodes after raft recover --rejoin.
func (d *drill) rejoin(nodes []int) {
	d.t.Helper()
	for _, i := range nodes {
		dir, err := datadir.Open(d.dirs[i], datadir.Options{MustExist: true})
		d.must(err)
		_, err = dir.Reset()
		d.must(errors.Join(err, dir.Close()))
		d.Restart(i)
		d.waitListed(i)
	}
}

// waitListed waits until the present process of a node has listed its copies.
func (d *drill) waitListed(i int) {
	d.t.Helper()
	d.WaitFor("the node has listed its copies", 2*time.Minute, func() bool {
		if d.Leader() == 0 || d.Node(i).Node() == nil {
			return false
		}
		n := d.View(d.Leader()).Node(d.ID(i))
		return n != nil && n.Inventoried && n.Incarnation == d.Node(i).Node().Status().Incarnation
	})
}

func (d *drill) snapshot() (cluster string, saved []byte) {
	s, err := d.Client().Snapshot(d.t.Context())
	d.must(err)
	saved, err = io.ReadAll(s)
	d.must(errors.Join(err, s.Close()))
	return s.Cluster, saved
}

func (d *drill) restore(saved []byte, opts ...client.CallOption) {
	d.t.Helper()
	leader := d.WaitLeader()
	_, err := d.Client(leader).Restore(d.t.Context(), d.View(leader).ClusterID, bytes.NewReader(saved), int64(len(saved)), opts...)
	d.must(err)
}

// split returns the given number of random nodes, and the others.
func (d *drill) split(n int) (some, others []int) {
	all := d.Nodes()
	d.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:n:n], all[n:]
}

// acts returns the names of the acts in the audit.
func (d *drill) acts() (names []string, gaps int) {
	for after := ""; ; {
		l, err := d.Client(d.WaitLeader()).Audit(d.t.Context(), client.ActFilter{After: after, Limit: 4})
		d.must(err)
		for _, a := range l.Acts {
			names = append(names, a.Act+" "+string(a.Target))
		}
		if after = string(l.Next); after == "" {
			return names, len(l.Gaps)
		}
	}
}

// drills runs a drill for each of a few seeds.
func drills(t *testing.T, seeds int64, run func(t *testing.T, seed int64)) {
	t.Parallel()
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { run(t, seed) })
		})
	}
}

// "Lost quorum": most machines are lost, and the survivors were behind. Any survivor may be the one
// that is recovered. Later the lost machines turn up after all: before or after the next write.
func TestRunbookLostQuorum(t *testing.T) {
	sweep.Long(t)
	drills(t, sweep.Seeds(4, 16), func(t *testing.T, seed int64) {
		d := startDrill(t, seed, 3+2*int(seed%2))
		survivors, lost := d.split(d.Len() / 2)
		d.slowDown(survivors, 40)
		d.writeUntil(lost, func() { d.kill(lost) })
		d.Advance(time.Second)
		d.kill(survivors)
		surviving, anywhere := d.newestOn(survivors), d.newestOn(d.Nodes())

		offline, err := membership.OpenOffline(d.dirs[survivors[0]])
		d.must(err)
		_, err = offline.Recover()
		d.must(errors.Join(err, offline.Close()))
		d.Restart(survivors[0])
		d.waitListed(survivors[0])
		d.rejoin(survivors[1:])
		d.remove(lost)
		d.Add()
		d.Settle()
		d.wantServed(surviving)

		if seed%4 < 2 {
			d.rejoin(lost)
			d.Settle()
			d.wantServed(anywhere)
			return
		}
		served := map[string]int{}
		for _, id := range d.chains {
			served[id] = d.served(id)
		}
		d.writeAgain()
		d.rejoin(lost)
		d.Settle()
		for id, want := range anywhere {
			if want > served[id] {
				d.wantListed(id, want)
			}
		}
	})
}

// wantListed fails unless a write is listed as a version, and the chain can be reverted to it.
func (d *drill) wantListed(id string, number int) {
	d.t.Helper()
	cl := d.Client(d.WaitLeader())
	l, err := cl.Versions(d.t.Context(), id)
	d.must(err)
	i := slices.IndexFunc(l.Versions, func(v api.Version) bool { return d.writes[string(v.SHA256)].number == number })
	if i < 0 || l.Versions[i].State != "found" || d.served(id) != 1000 {
		d.t.Fatalf("chain %s serves write %d, and does not list write %d as found: %+v", id, d.served(id), number, l)
	}
	_, err = cl.RevertChain(d.t.Context(), id, string(l.Versions[i].SHA256)[:8], "newer")
	d.must(err)
	d.Settle()
	if got := d.served(id); got != number {
		d.t.Errorf("chain %s serves write %d after the revert to %d", id, got, number)
	}
}

// "Dead machine": two of five machines are lost, with both disks of some acknowledged writes.
func TestRunbookDeadMachines(t *testing.T) {
	sweep.Long(t)
	drills(t, sweep.Seeds(2, 8), func(t *testing.T, seed int64) {
		d := startDrill(t, seed, 5)
		lost, survivors := d.split(2)
		d.slowDown(survivors, 20)
		d.writeUntil(lost, func() { d.kill(lost) })
		d.Advance(time.Duration(seed%2) * 2 * time.Minute) // the copies may count as lost already
		d.kill(survivors)
		surviving := d.newestOn(survivors)
		for _, i := range survivors {
			d.Restart(i)
		}
		d.remove(lost)
		d.Settle()
		d.wantServed(surviving)
		d.writeAgain()
	})
}

// A snapshot is restored while clients write, and after they have deleted a chain.
func TestRunbookRestoreSnapshot(t *testing.T) {
	sweep.Long(t)
	drills(t, sweep.Seeds(2, 6), func(t *testing.T, seed int64) {
		d := startDrill(t, seed, 3+int(seed%2))
		_, saved := d.snapshot()
		d.writeUntil(d.Nodes(), func() {
			_, err := d.Client().DeleteChain(t.Context(), d.chains[seed%6], "by mistake")
			d.must(err)
			d.restore(saved)
			d.Advance(time.Duration(d.rng.IntN(500)) * time.Millisecond)
		})
		d.Settle()
		acked := map[string]int{}
		for _, w := range d.writes {
			if w.acked {
				acked[w.chain] = max(acked[w.chain], w.number)
			}
		}
		d.wantServed(acked)
		d.writeAgain()
	})
}

// "When every log is lost": an old snapshot is restored into a new cluster, which the old disks
// join before or after that. The history of the snapshot is kept.
func TestRunbookEveryLogLost(t *testing.T) {
	drills(t, sweep.Seeds(2, 6), func(t *testing.T, seed int64) {
		d := startDrill(t, seed, 3)
		_, saved := d.snapshot()
		old := d.Nodes()
		d.slowDown(old[:1], 40)
		d.writeUntil(old[1:], func() { d.kill(old) })
		surviving := d.newestOn(old)

		d.Allow("one-cluster")
		d.alone = len(old) + 1
		d.waitListed(d.Add())
		if seed%2 == 0 {
			d.rejoin(old)
		}
		d.restore(saved, client.Foreign())
		if seed%2 == 1 {
			d.waitListed(d.alone)
			d.rejoin(old)
		}
		d.Settle()
		d.wantServed(surviving)
		d.writeAgain()
		acts, gaps := d.acts()
		created := slices.DeleteFunc(acts, func(a string) bool { return !strings.HasPrefix(a, "put-chain") })
		if len(created) != len(d.chains) || gaps != 1 {
			t.Errorf("the audit has %q and %d gaps, want each chain's creation and one gap", created, gaps)
		}
	})
}
