package testcluster_test

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// What plan and can-stop say about a random loss in a random cluster must agree with what happens when
// those machines are switched off: they may neither reassure nor warn falsely. `make forecasts` tries new seeds.
func TestForecastsComeTrue(t *testing.T) {
	t.Parallel()
	first, count := sweep.Asked(t)
	if count == 0 {
		first, count = 0, 3
	}
	if testing.Short() {
		count = 1
	}
	t.Logf("seeds %d to %d; one repeats with: make forecasts SEED=n", first, first+count-1)
	for i := range count {
		seed := int64(first + i)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { startMixed(t, seed).checkForecasts() })
		})
	}
}

func (m *mixed) checkForecasts() {
	t := m.t
	change, nodes, workers := m.chooseLoss()
	before := m.observe()
	asked := m.Client(oneOf(m.rng, m.Nodes()...))
	plan, err := asked.Plan(t.Context(), api.PlanRequest{PlanChange: change})
	m.must(plan, err)
	stop, err := asked.CanStop(t.Context(), nodes[0], client.StopWith(nodes[1:]...))
	m.must(stop, err)
	t.Logf("losing %v: can-stop %v, quorum %v", nodes, stop.OK, !plan.NoQuorum)

	var kills sync.WaitGroup // each takes seconds, and the machines must fail together
	for _, id := range nodes {
		kills.Go(func() { m.powerOff(m.Number(placement.NodeID(id))) })
	}
	for _, w := range workers {
		kills.Go(w.Kill)
	}
	m.Advance(100 * time.Millisecond)
	atOnce := map[string]bool{}
	for _, id := range m.services() {
		atOnce[id] = m.serves(id)
	}
	m.Advance(mixedRepairDelay - 2*time.Second)
	failedOver := m.observe()
	kills.Wait()
	commits := m.commits()
	if commits == plan.NoQuorum || (plan.NoQuorum && plan.Moves > 0) || plan.Stopped != "" {
		t.Fatalf("commits: %v, but the plan is %+v", commits, plan)
	}
	m.checkCanStop(stop, commits, before, failedOver)

	repaired, healed := failedOver, failedOver
	if commits {
		m.Advance(8 * time.Second)
		repaired = m.observe()
		healed = repaired
		if m.faulty != 0 && m.Running(m.faulty) {
			m.set(m.faulty, 0)
			m.Advance(4 * time.Second)
			healed = m.observe()
		}
		m.checkCopies(plan)
	}
	said := map[string]api.PlanOutcome{}
	service := plan.Service
	for _, o := range slices.Concat(service.Databases.First, service.Owned.First, service.Pools.First) {
		said[o.ID] = o
	}
	for _, id := range m.services() {
		happened := ""
		switch {
		case !healed[id]:
			happened = api.ServiceStops
		case !repaired[id]:
			happened = api.ServiceWaits
		case !failedOver[id]:
			happened = api.ServiceRepair
		case !atOnce[id]:
			happened = api.ServiceFailover
		}
		t.Logf("outcome of %s: %s", id, cmp.Or(happened, "continues"))
		if happened != said[id].Outcome {
			t.Errorf("%s: %q happened, but the plan had %+v", id, happened, said[id])
		}
	}
}

// checkCanStop compares can-stop with what works after the failovers. Each blocker must come true, and
// there must be one if anything has stopped working.
func (m *mixed) checkCanStop(stop *api.CanStop, commits bool, before, after map[string]bool) {
	noQuorum := func(b api.StopBlocker) bool { return b.Code == api.NoQuorum }
	if slices.ContainsFunc(stop.Blockers, noQuorum) == commits {
		m.t.Errorf("commits: %v, but can-stop said %+v", commits, stop)
	}
	if !commits {
		return
	}
	v := m.View(m.WaitLeader())
	blocked := false
	for _, b := range stop.Blockers {
		c := v.Chain(placement.ChainID(b.Chain))
		var cameTrue bool
		switch b.Code {
		case api.OtherZone: // a policy, and no forecast
			continue
		case api.LastCopy:
			cameTrue = v.LiveCount(c) == 0
		case api.BelowMinReady:
			cameTrue = v.LiveCount(c) < c.StopFloor()
		default:
			cameTrue = !after[string(c.ID)] || m.fleet.Counts(c.ID).Lost > 0 || m.lacksSeals(c.ID)
		}
		blocked = true
		if !cameTrue {
			m.t.Errorf("can-stop warned falsely: %s", b.Text)
		}
	}
	for _, id := range slices.Concat(m.files, m.owned, m.databases) {
		c := v.Chain(placement.ChainID(id))
		if !blocked && ((before[id] && !after[id]) || v.LiveCount(c) < c.StopFloor()) {
			m.t.Errorf("can-stop did not warn of %s", id)
		}
	}
}

// lacksSeals reports whether too few members of a database run and have data for a failover. can-stop keeps
// that margin, even if the primary goes on.
func (m *mixed) lacksSeals(id placement.ChainID) bool {
	leader := m.Node(m.WaitLeader()).Node()
	r := leader.View().Replication(id)
	if r == nil || r.Acks == 0 {
		return false
	}
	seals := 0
	for _, member := range r.Members {
		s := leader.Standings().Of(id, member.Node)
		if m.Running(m.Number(member.Node)) && s != nil && s.Position != nil {
			seals++
		}
	}
	return seals < r.SealsNeeded()
}

// checkCopies compares the chains that lack copies in the end with those that the plan has named.
func (m *mixed) checkCopies(plan *api.Plan) {
	v := m.View(m.WaitLeader())
	for _, id := range slices.Concat(m.files, m.owned, m.databases) {
		c := v.Chain(placement.ChainID(id))
		live := v.LiveCount(c)
		is := func(x api.PlanChain) bool { return x.Chain == id }
		if slices.ContainsFunc(plan.Unavailable.First, is) != (live == 0) ||
			slices.ContainsFunc(plan.Short.First, is) != (live > 0 && live < c.Spec.Desired) {
			m.t.Errorf("%s has %d live copies, but the plan had %+v and %+v", id, live, plan.Unavailable, plan.Short)
		}
	}
}
