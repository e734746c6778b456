package findings

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// addPool adds a pool, and counts it as a server does.
func (in *Input) addPool(p Pool) {
	s := in.Status
	all := in.pooled()
	all.Total, all.Workers, all.Chains, all.Vacant = all.Total+1, all.Workers+p.Workers, all.Chains+p.Chains, all.Vacant+p.Vacant
	s.Chains.Total, s.Chains.Healthy = s.Chains.Total+p.Chains, s.Chains.Healthy+p.Chains
	s.Owned.Total, s.Owned.Vacant = s.Owned.Total+p.Chains, s.Owned.Vacant+p.Vacant
	s.Pools, in.Pools = &all, append(in.Pools, p)
}

// rooms returns a pool of 64 chains, some of which have been vacant for a while.
func rooms(workers, vacant int, age time.Duration) Pool {
	p := Pool{Pool: api.Pool{ID: "rooms", Workers: workers, Chains: 64, Vacant: vacant}}
	if vacant > 0 {
		p.Longest = &api.Chain{ID: "rooms-7", Vacant: &api.Vacancy{Since: now - api.ClusterTime(age), Why: "every worker is stopping"}}
	}
	return p
}

func poolExamples() []example {
	with := func(p Pool) func(*Input, *api.ClusterStatus) {
		return func(in *Input, _ *api.ClusterStatus) { in.addPool(p) }
	}
	braked, stuck, continuing := rooms(2, 40, time.Minute), rooms(4, 0, 0), rooms(4, 0, 0)
	braked.Brake, continuing.OnSilence = &api.Brake{ChainsMax: 12}, api.OnSilenceContinue
	stuck.Revoked = &api.Chain{ID: "rooms-7", Owner: &api.Owner{Node: "rooms:31", Name: "pod-7"}}
	silent, failing := continuing, rooms(4, 0, 0)
	silent.Brake = &api.Brake{ChainsMax: 12, Left: api.Duration(42 * time.Second)}
	failing.Failing, failing.GivenUp = "rooms-7", 5
	changed := func(p Pool, change func(*Pool)) func(*Input, *api.ClusterStatus) {
		change(&p)
		return with(p)
	}
	troubled := func(all Troubles) func(*Input, *api.ClusterStatus) {
		return changed(rooms(4, 0, 0), func(p *Pool) { p.Troubles = all })
	}
	pod := func(why string) []Worker {
		return []Worker{{Node: "rooms:31", Name: "pod-7", Address: "10.0.0.7:80", Why: why}}
	}
	blamed := func(wait time.Duration) []api.Chain {
		return []api.Chain{{ID: "rooms-7", Quarantine: &api.Quarantine{
			Until: now + api.ClusterTime(wait), Error: "the last 4 workers that crashed all owned it",
		}}}
	}
	lost := func(l placement.Losses) func(*Input, *api.ClusterStatus) {
		return changed(rooms(4, 0, 0), func(p *Pool) { p.Losses = &l })
	}
	lately := placement.Time(now).Add(-20 * time.Second)
	lapses := []placement.Lapse{{Session: 31, Name: "pod-7", Count: 3, Last: lately}}
	silenced := func(name string, sessions int) func(*Input, *api.ClusterStatus) {
		return changed(rooms(4, 0, 0), func(p *Pool) {
			p.Losses = &placement.Losses{Lapsing: 1, Lapses: lapses}
			p.Troubles.Crashing = []Crashing{{name, sessions, api.ClusterTime(lately)}}
		})
	}
	return []example{
		{"a failing worker", 3, troubled(Troubles{Failing: pod("exit status 1")}), "worker-failing"},
		{"a process that hangs", 3, troubled(Troubles{
			Unreachable: pod(Hangs("rooms-7", "process 812: it listens, but answers nothing")),
		}), "worker-process-hangs"},
		{"a worker that loses its lease", 3, lost(placement.Losses{Lapsing: 1, Lapses: lapses}), "worker-loses-lease"},
		{"workers that lose their leases", 3, lost(placement.Losses{Lapsing: 40, Lapses: lapses}), "worker-loses-lease"},
		{"a worker has not returned", 3, lost(placement.Losses{Missing: 1, MissingSince: lately}), "workers-missing"},
		{"workers have not returned", 3, lost(placement.Losses{
			Missing: 2, MissingNames: []string{"pod-7", "pod-3"}, MissingSince: lately,
		}), "workers-missing"},
		{"one of two workers is replaced", 3, lost(placement.Losses{
			Missing: 1, MissingNames: []string{"pod-7", "pod-3"}, MissingSince: lately,
		}), "workers-missing"},
		{"a paused worker has not crashed", 3, silenced("pod-7", 3), "worker-loses-lease"},
		{"a paused worker also crashes", 3, silenced("pod-7", 5), "worker-loses-lease worker-crashing"},
		{"one worker is paused, another crashes", 3, silenced("pod-3", 2), "worker-loses-lease worker-crashing"},
		{"a dead port", 3, troubled(Troubles{Unreachable: pod("connection refused")}), "worker-unreachable"},
		{"very many workers that are not ready", 3, troubled(Troubles{
			NotReady: append(pod("no database"), Worker{}), Partial: true,
		}), "worker-not-ready"},
		{"a drain without a target", 3, troubled(Troubles{
			Blocked: pod("pool rooms has no other worker"),
		}), "worker-drain-stuck"},
		{"cordoned workers", 3, troubled(Troubles{Held: append([]Worker{{Name: "pod-2"}}, pod("")...)}), "worker-cordoned"},
		{"a crash loop", 3, troubled(Troubles{
			Crashing: []Crashing{{"pod-7", 3, now - api.ClusterTime(time.Minute)}},
		}), "worker-crashing"},
		{"a chain in quarantine", 3, changed(rooms(4, 1, 0), func(p *Pool) {
			p.Longest = nil
			p.Blamed = blamed(time.Minute)
			p.Waiting = 1
		}), "pool-quarantine"},
		{"a chain on trial", 3, changed(rooms(4, 0, 0), func(p *Pool) { p.Blamed = blamed(0) }), "pool-quarantine"},
		{"too few workers to start", 3, changed(rooms(2, 64, time.Minute), func(p *Pool) {
			p.Awaited, p.Open = 5, 2
		}), "pool-starting"},
		{"no room for a key", 3, with(Pool{
			Pool:   api.Pool{ID: "chat", OnDemand: true, Workers: 2, Chains: 4},
			NoRoom: "it fits on no worker: each has its maximum of chains", Misfit: Misfit{Full: true},
		}), "pool-full"},
		{"no worker is ready", 3, changed(rooms(1, 64, time.Hour), func(p *Pool) {
			p.Longest.Vacant.Why = "it fits on no worker: one is not ready"
			p.Misfit.NotReady = true
			p.Troubles.NotReady = pod("no database")
		}), "pool-vacant"},
		{"a healthy pool", 3, with(rooms(4, 0, 0)), ""},
		{"between two owners", 3, with(rooms(4, 16, time.Second)), ""},
		{"no workers", 3, with(rooms(0, 64, 0)), "pool-no-workers"},
		{"no workers for first uses", 3, with(Pool{Pool: api.Pool{ID: "chat", OnDemand: true}}), "pool-no-workers"},
		{"a deleted pool", 3, with(Pool{Pool: api.Pool{ID: "chat", Deleted: true}}), ""},
		{"the brake", 3, with(braked), "pool-vacant pool-brake"},
		{"a worker that does not yield", 3, with(stuck), "worker-stuck"},
		{"the brake where workers continue", 3, with(silent), "pool-brake"},
		{"a program that always fails", 3, with(failing), "pool-failing"},
		{"a full pool", 3, with(Pool{Pool: api.Pool{ID: "chat", OnDemand: true, Workers: 1, Chains: 5, ChainsMax: new(5)}}), "pool-full"},
		{"pools after a restore", 3, func(in *Input, s *api.ClusterStatus) {
			in.addPool(rooms(4, 64, time.Minute))
			s.Pools.Held = true
		}, "pools-held"},
		{"owners that continue", 3, func(in *Input, s *api.ClusterStatus) {
			s.Owned.Total = 0
			in.addPool(continuing)
			in.loseLeader()
		}, "no-leader"},
		{"ten thousand workers", 3, with(rooms(10_000, 0, 0)), "lease-short"},
		{"workers that do not wait", 3, func(in *Input, s *api.ClusterStatus) {
			in.addPool(rooms(100, 0, 0))
			s.Owned.WorkerRenewals = 9000
		}, "renewals-many"},
		{"servers at their limit", 3, func(in *Input, s *api.ClusterStatus) {
			in.addPool(rooms(4000, 0, 0))
			s.Owned.WorkerLateness = api.Seconds(130 * time.Millisecond)
		}, "renewals-late"},
	}
}

// W5: above 5,000 renewals a second, the status says which lease_ttl to set. With that one it is
// silent, and with a second less it is not.
func TestLeaseForManyWorkers(t *testing.T) {
	advice := func(workers int, lease time.Duration) string {
		in := well(3)
		in.Lease, in.LeaseTTL, in.Status.Owned.LeaseTTL = lease, lease, api.Duration(lease)
		in.addPool(rooms(workers/2, 0, 0))
		in.addPool(rooms(workers-workers/2, 0, 0))
		if found := Of(in); len(found) > 0 {
			return string(found[0].Advice)
		}
		return ""
	}
	for workers, want := range map[int]time.Duration{5001: 6 * time.Second, 10_000: 10 * time.Second, 70_500: 71 * time.Second} {
		if got := advice(workers, want-time.Second); !strings.HasSuffix(got, "holdfast config set lease_ttl="+want.String()) {
			t.Errorf("%d workers: advice %q, want a lease of %v", workers, got, want)
		}
		if got := advice(workers, want); got != "" {
			t.Errorf("%d workers with a lease of %v: advice %q", workers, want, got)
		}
	}
}

// Hundreds of pools with the same fault must not give hundreds of findings.
func TestManyPools(t *testing.T) {
	in := well(3)
	for i := range 300 {
		p := rooms(0, 64, 0)
		p.ID = fmt.Sprintf("p%03d", i)
		in.addPool(p)
	}
	found := Of(in)
	if len(found) != poolsMax+1 || found[0].Pool != "p000" || !strings.HasPrefix(found[poolsMax].Title, "290 more pools") {
		t.Errorf("%d findings, the last is %+v", len(found), found[len(found)-1])
	}
}

// The summary of a cluster that has only pools must not speak of copies that it keeps.
func TestSummaryOfPools(t *testing.T) {
	in := well(3)
	in.Status.Chains, in.Status.Owned.Total = api.ChainCounts{}, 0
	in.addPool(rooms(4, 0, 0))
	got := Summarize(in, []api.NodeBrief{{ID: "n1", State: "alive", CanStop: true}, {ID: "n2", State: "alive", CanStop: true}}, &Singles{})
	want := api.Summary{
		Headline: says("", "All is well.", "1 pool with 4 workers and 64 chains, served by 3 nodes."),
		Safe:     says("", "None is kept here.", "The chains of pools have no copies: their workers store the data."),
		Stop:     says("", "Any one of them.", "Workers go on with the other servers."),
		Doing:    says("", "Renewing leases.", ""),
	}
	if *got != want {
		t.Errorf("got %+v\nwant %+v", *got, want)
	}
}
