package cluster

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// S14, S15: two clusters with the same name and node ids are bootstrapped, and lose packets. An impostor with a
// member's id has seeds in both. Then a node joins each, and a member is wiped. No third cluster appears, each node
// ends in the cluster of its seeds, the memberlists stay apart, and no running member is suspected.
func TestRandomJoins(t *testing.T) {
	first, count := sweep.Asked(t)
	if count == 0 {
		first, count = 1, uint64(sweep.Seeds(3, 50))
	}
	for seed := first; seed < first+count; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(_ *testing.T, w *world) {
				(&joinRun{world: w, rng: rand.New(rand.NewPCG(seed, 0)), seeds: map[int][]int{}}).run()
			})
		})
	}
}

// joinRun is one seed. The machines 1 to 5 belong to one cluster, and 6 to 10 to the other. Both use the ids n1 to n5.
type joinRun struct {
	*world
	rng        *rand.Rand
	seeds      map[int][]int // by machine
	noFallback bool
}

const (
	joinGroup    = 5
	joinImpostor = 2*joinGroup + 1 // it has the id n1
)

func (r *joinRun) machine(i int) *member { return r.members[fmt.Sprint("n", i)] }

// launch starts a machine, and lets a random time pass.
func (r *joinRun) launch(i, expect int) {
	r.start(i, expect, seededBy(r.seeds[i]...), func(c *Config) {
		c.Node = placement.NodeID(fmt.Sprint("n", (i-1)%joinGroup+1))
		c.Logger = c.Logger.With("machine", fmt.Sprintf("m%02d", i))
		c.gossipDiscoveryOnly = r.noFallback
	})
	advance(time.Duration(r.rng.IntN(2)*r.rng.IntN(1500)) * time.Millisecond)
}

func (r *joinRun) awaitReady(machines ...int) {
	for _, i := range machines {
		node := r.machine(i).node
		r.until(fmt.Sprint("machine ", i, " is ready"), 2*time.Minute, func() bool { return node.Status().Ready })
	}
}

func (r *joinRun) run() {
	r.audit.Allow("one-cluster")
	r.noFallback = r.rng.IntN(2) == 0
	loss := []float64{0, 0.1, 0.3}[r.rng.IntN(3)]
	for i := 1; i <= joinImpostor; i++ {
		r.net.Host(fmt.Sprint("n", i), fmt.Sprint("10.0.0.", i))
		for j := 1; j < i; j++ {
			r.net.Loss(fmt.Sprint("n", i), fmt.Sprint("n", j), loss)
		}
		// The seeds of a cluster form a random tree, whose root has the second machine as its seed.
		r.seeds[i] = []int{i + 1}
		if earlier := (i - 1) % joinGroup; earlier > 0 {
			r.seeds[i] = []int{i - 1 - r.rng.IntN(earlier)}
		}
	}
	founders := []int{1, 2, 3, 4, 6, 7, 8, 9} // one more than each cluster expects
	for _, i := range r.rng.Perm(len(founders)) {
		r.launch(founders[i], 3)
	}
	r.awaitReady(founders...)
	ids := []string{r.machine(1).node.Status().ClusterID, r.machine(1 + joinGroup).node.Status().ClusterID}

	r.seeds[joinImpostor] = []int{1 + r.rng.IntN(4), 1 + joinGroup + r.rng.IntN(4)}
	for _, i := range []int{joinImpostor, joinGroup, 2 * joinGroup} {
		r.launch(i, 3*r.rng.IntN(2))
	}
	r.awaitReady(joinGroup, 2*joinGroup)
	advance(10 * time.Second)
	wiped := 2 + r.rng.IntN(3)
	r.machine(wiped).kill()
	if err := os.RemoveAll(r.machine(wiped).cfg.DataDir); err != nil {
		r.t.Fatal(err)
	}
	r.launch(wiped, 3)
	r.awaitReady(wiped)
	advance(10 * time.Second)
	r.check(ids, wiped)
}

func (r *joinRun) check(ids []string, wiped int) {
	if said := r.lines("bootstrapped a cluster"); len(said) != 2 || ids[0] == ids[1] {
		r.t.Errorf("the clusters are %v, after %q", ids, said)
	}
	if id := r.machine(joinImpostor).node.Status().ClusterID; id != "" {
		r.t.Errorf("the impostor is in cluster %s", id)
	}
	for i := 1; i < joinImpostor; i++ {
		node := r.machine(i).node
		want := ids[(i-1)/joinGroup]
		if got := node.Status().ClusterID; got != want {
			r.t.Errorf("machine %d is in cluster %s, and its seeds are in %s", i, got, want)
		}
		for _, m := range node.gossip.Members() {
			if m.Hash != gossip.HashCluster(want) {
				r.t.Errorf("machine %d gossips with %+v", i, m)
			}
		}
		if said := r.lines("Refuting", fmt.Sprintf("machine=m%02d", i)); i != wiped && len(said) > 0 {
			r.t.Errorf("machine %d was suspected: %q", i, said)
		}
	}
}
