package testcluster_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/memstore"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

const (
	mixedRepairDelay = 10 * time.Second // every failover is over by then
	mixedPool        = "jobs"
	mixedSlots       = 3
)

// mixed is a random cluster with files, owned chains, databases and a pool.
type mixed struct {
	*stores
	rng *rand.Rand

	files, owned, databases []string
	workerZones             []string
	faulty                  int // the node whose replicas lag, are cut off or are empty; 0 = none
}

func ownUntilDone(ctx context.Context, o holder.Ownership) error {
	select {
	case <-ctx.Done():
	case <-o.Yield:
	}
	return nil
}

func oneOf[T any](rng *rand.Rand, all ...T) T { return all[rng.IntN(len(all))] }

func startMixed(t *testing.T, seed int64) *mixed {
	rng := rand.New(rand.NewPCG(uint64(seed), 2))
	m := &mixed{stores: &stores{t: t, fleet: memstore.New(func(err error) { t.Error(err) })}, rng: rng}
	adapters, others := 3+rng.IntN(2), 2+rng.IntN(2)
	nodes := adapters + others
	kinds := rng.Perm(nodes) // adapters first; only the last may lack a service
	services := others - rng.IntN(2)
	var zones []string
	for range nodes {
		zones = append(zones, oneOf(rng, "a", "b", "c", "d"))
	}
	m.Cluster = testcluster.Start(t, testcluster.Options{
		Nodes: nodes, NonVoters: nodes - oneOf(rng, 1, 3, 3, 5), Seed: seed,
		Zones: zones, Racks: []string{"r1", "r2"},
		Config: func(i int, cfg *agent.Config) {
			cfg.Profile = cluster.ProfileLocal
			if kind := kinds[i-1]; kind < adapters {
				cfg.Adapter = m.fleet.Adapter(placement.NodeID(cfg.Node))
			} else if kind < adapters+services {
				cfg.Own = ownUntilDone
			}
		},
		Replicated: func(cfg *placement.Config) {
			cfg.LeaseTTL = storeLease
			cfg.RepairDelay = mixedRepairDelay
			cfg.RepairPauseMax = time.Second
			cfg.BalanceMovesMax = 0
		},
	})
	put := func(to *[]string, kind string, spec api.Spec) {
		*to = append(*to, fmt.Sprint(kind, len(*to)))
		m.must(m.Client().PutChain(t.Context(), (*to)[len(*to)-1], spec))
	}
	for range 2 {
		copies := oneOf(rng, 2, 3, 3, adapters)
		put(&m.databases, "db", api.Spec{Desired: &copies, Acks: new(min(oneOf(rng, 0, 1, 1, 1, 2), copies-1))})
		put(&m.files, "file", api.Spec{Desired: new(oneOf(rng, 1, 2, 2, others))})
		put(&m.owned, "owned", api.Spec{Desired: new(2), Owned: new(true)})
	}
	silence := oneOf[api.NullString](rng, api.OnSilenceStop, api.OnSilenceContinue)
	m.CreatePool(mixedPool, api.PoolPut{Slots: new(mixedSlots), OnSilence: silence})
	for range 1 + rng.IntN(2) {
		zone := oneOf(rng, zones...)
		m.workerZones = append(m.workerZones, zone)
		labels := map[string]string{"rack": "r1"}
		m.StartWorker(worker.Config{Pool: mixedPool, Zone: zone, Labels: labels, Own: ownUntilDone})
	}
	m.Settle()
	store := slices.Index(kinds, adapters) + 1
	for _, id := range m.files {
		m.must(m.Client(store).PutContent(t.Context(), id, strings.NewReader("x"), 1))
	}
	m.Settle()
	m.impairReplicas()
	return m
}

// impairReplicas may give a fault to a node that has a replica of every database.
func (m *mixed) impairReplicas() {
	v := m.View(m.WaitLeader())
	fault := oneOf(m.rng, "", "", "lagging", "cut", "empty")
	for _, i := range m.Nodes() {
		lacks := func(id string) bool { return !v.Holds(m.ID(i), placement.ChainID(id)) || m.Owner(id) == i }
		if fault == "" || slices.ContainsFunc(m.databases, lacks) {
			continue
		}
		m.t.Logf("node %d is %s", i, fault)
		m.faulty = i
		if fault == "lagging" {
			m.set(i, memstore.Lagging)
		} else {
			m.set(i, memstore.Cut)
		}
		if fault == "empty" {
			m.fleet.Wipe(m.ID(i))
		}
		m.Advance(placement.LagSmall + time.Second)
		break
	}
	m.Advance(time.Second) // the leader hears the standings
}

// chooseLoss returns a change, and the nodes and workers that it loses.
func (m *mixed) chooseLoss() (change api.PlanChange, nodes []string, workers []*testcluster.Worker) {
	v := m.View(m.WaitLeader())
	first := v.Node(m.ID(oneOf(m.rng, m.Nodes()...)))
	inside := func(_, _ string) bool { return false }
	switch m.rng.IntN(4) {
	case 0:
		change.LoseZone = []string{first.Zone}
		inside = func(zone, _ string) bool { return zone == first.Zone }
	case 1:
		change.LoseRack = []string{first.Zone + "/" + first.Rack}
		inside = func(zone, rack string) bool { return zone == first.Zone && rack == first.Rack }
	default:
		for _, i := range m.rng.Perm(m.Len())[:1+m.rng.IntN(3)] {
			change.Lose = append(change.Lose, string(m.ID(i+1)))
		}
	}
	for _, i := range m.Nodes() {
		if n := v.Node(m.ID(i)); inside(n.Zone, n.Rack) || slices.Contains(change.Lose, string(n.ID)) {
			nodes = append(nodes, string(n.ID))
		}
	}
	for i, w := range m.Workers() {
		if inside(m.workerZones[i], "r1") {
			workers = append(workers, w)
		}
	}
	return change, nodes, workers
}

// serves reports whether a database confirms a write, an owned chain's service runs, or every slot of the
// pool has a worker.
func (m *mixed) serves(id string) bool {
	switch {
	case slices.Contains(m.databases, id):
		return m.fleet.Write(placement.ChainID(id))
	case id != mixedPool:
		return m.Owner(id) != 0
	}
	for slot := range mixedSlots {
		if m.WorkerOf(fmt.Sprint(mixedPool, "-", slot)) == nil {
			return false
		}
	}
	return true
}

func (m *mixed) services() []string { return slices.Concat(m.databases, m.owned, []string{mixedPool}) }

// observe returns what serves within a second, which outlasts a hand-over.
func (m *mixed) observe() map[string]bool {
	works := map[string]bool{}
	for range 4 {
		for _, id := range m.services() {
			works[id] = works[id] || m.serves(id)
		}
		m.Advance(time.Second / 4)
	}
	return works
}

// commits reports whether the cluster commits a change.
func (m *mixed) commits() bool {
	leader := m.Leader()
	if leader == 0 {
		return false
	}
	_, err := m.Client(leader).PatchConfig(m.t.Context(), map[string]any{"quarantine_after": 6})
	return err == nil
}
