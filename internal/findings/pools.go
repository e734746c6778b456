package findings

import (
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	// poolsMax is how many pools get a finding of their own, of each kind. The others share one.
	poolsMax = 10
	// A worker renews its lease renewalsPerLease times before it would end. Servers are meant to
	// carry renewalsMax a second (docs/internals/rules.md#w5).
	renewalsPerLease = 5
	renewalsMax      = 5000
)

// Pool is a pool with examples of its chains.
type Pool struct {
	api.Pool
	Longest *api.Chain // among the first vacant chains, the one that has waited longest; nil: none is vacant
	Revoked *api.Chain // one that its owner has not given back in time; nil: none
	Failing string     // one that workers give up again and again; "": none
	GivenUp int        // how often they have lately

	LongestFails bool // Longest waits only because workers have given it up

	Misfit   Misfit      // of Longest
	Blamed   []api.Chain // those that are quarantined; first those that wait
	Waiting  int         // how many of the vacant chains wait for the end of a quarantine; Longest is none of them
	Awaited  int         // for how many workers its first grants still wait; 0: they do not
	Open     int         // how many of them can take chains; only with Awaited
	NoRoom   string      // why the next key of a pool on demand would get no worker; Misfit is then about that
	Troubles Troubles
	Losses   *placement.Losses // nil: none
}

// pooled returns the totals of all pools, which are zero if there is none.
func (in *Input) pooled() api.PoolCounts {
	if in.Status.Pools == nil {
		return api.PoolCounts{}
	}
	return *in.Status.Pools
}

// continuing returns how many chains keep their owners while no server answers.
func (in *Input) continuing() (n int) {
	for i := range in.Pools {
		if p := &in.Pools[i]; p.OnSilence == api.OnSilenceContinue {
			n += p.Chains
		}
	}
	return n
}

func (r *report) pools() {
	if r.pooled().Held {
		r.add(api.SeverityCritical, "pools-held", "No chain of any pool gets an owner yet.",
			fmt.Sprintf("A restore or a recovery has ended all sessions, but their workers may act until the lease of %s has ended.",
				span(time.Duration(r.Status.Owned.LeaseTTL))),
			"Wait: the workers join again by themselves.")
	}
	for _, find := range []func(*Pool) *api.Finding{
		r.poolEmpty, r.poolStarting, r.poolBrake, r.poolQuarantine, r.poolVacant,
		r.workersMissing, r.workersLapsing, r.workersCrashing, r.workersFailing, r.workersHanging,
		r.workersUnreachable, r.workersNotReady, r.drainsBlocked, r.poolRevoked, r.poolFailing, r.poolFull, r.workersHeld,
	} {
		var others []string
		var last api.Finding
		for i, found := 0, 0; i < len(r.Pools); i++ {
			p := &r.Pools[i]
			f := find(p)
			if f == nil || p.Deleted {
				continue
			}
			if found++; found > poolsMax {
				others, last = append(others, p.ID), *f
				continue
			}
			f.Pool, f.Nodes = api.NullString(p.ID), []string{}
			r.found = append(r.found, *f)
		}
		if n := len(others); n > 0 {
			r.add(last.Severity, last.Kind,
				plural.Grouped(n, "more pool has", "more pools have")+" the finding "+last.Kind+".",
				"That is "+list(others, "and")+".", "To see all: holdfast pool list")
		}
	}
	r.renewals()
}

func (r *report) poolEmpty(p *Pool) *api.Finding {
	if p.Workers > 0 || r.pooled().Held {
		return nil
	}
	f := &api.Finding{
		Kind: "pool-no-workers", Severity: api.SeverityNotice, Title: "Pool " + p.ID + " has no workers.", Cause: "It has no chains, either.",
		Advice: api.NullString("Start its service, or see why that does not join. For example: holdfast run --pool " + p.ID + " -- COMMAND"),
	}
	switch {
	case p.Vacant > 0:
		f.Severity = api.SeverityCritical
		f.Cause = "So " + plural.Grouped(p.Vacant, "chain has", "chains have") + " no owner."
	case p.OnDemand:
		f.Severity, f.Cause = api.SeverityWarning, "So the first use of a key fails."
	}
	return f
}

func (r *report) poolBrake(p *Pool) *api.Finding {
	if p.Brake == nil {
		return nil
	}
	f := &api.Finding{
		Kind: "pool-brake", Severity: api.SeverityWarning, Title: "Many workers of pool " + p.ID + " have fallen silent at once.",
		Cause: "For up to a minute, the brake lets none of the others get more than " +
			plural.Grouped(p.Brake.ChainsMax, "chain", "chains") +
			", so that they are not overloaded.",
		Advice: "Find out why they are gone, and start new ones.",
	}
	if p.OnSilence == api.OnSilenceContinue {
		f.Cause = "With on_silence continue they may still be at work, so the brake lets them keep their chains for another " +
			span(time.Duration(p.Brake.Left)) + ". If they are dead, nobody serves these until then."
		f.Advice = api.NullString("Find out why they are silent. New workers get their chains only after that time. " +
			"To see which: holdfast pool show " + p.ID)
	}
	return f
}

// poolVacant leaves out a chain that is between two owners, and what other findings say.
// In a pool with chains on demand, a single failing chain causes only the warning of poolFailing, even if it is
// the only chain of the pool.
func (r *report) poolVacant(p *Pool) *api.Finding {
	c := p.Longest
	if c == nil || p.Workers == 0 || p.Awaited > 0 || r.pooled().Held {
		return nil
	}
	if r.left(c.Vacant.Since+api.ClusterTime(r.Lease)) > 0 {
		return nil
	}
	if p.LongestFails && p.Failing != "" && (2*p.Vacant <= p.Chains || (p.OnDemand && p.Vacant == 1)) {
		return nil // a few bad chains are no outage of the pool
	}
	n := p.Vacant - p.Waiting
	return &api.Finding{
		Kind: "pool-vacant", Severity: api.SeverityCritical, Chain: api.NullString(c.ID),
		Title: plural.Grouped(n, "chain", "chains") + " of pool " + p.ID +
			plural.Form(n, " has", " have") + " no owner.",
		Cause:  plural.Form(n, "", "For example ") + c.ID + ": " + c.Vacant.Why + ".",
		Advice: api.NullString(vacantAdvice(p) + " To see which chains: holdfast chain list --vacant --pool " + p.ID),
	}
}

func (r *report) poolRevoked(p *Pool) *api.Finding {
	c := p.Revoked
	if c == nil {
		return nil
	}
	who := Worker{Node: c.Owner.Node, Name: string(c.Owner.Name)}.label()
	more := "holdfast pool update " + p.ID + " --handover-timeout DURATION"
	if r.Status.Cluster.FeatureLevel < placement.PoolSettingsLevel {
		more = "holdfast config set handover_timeout=DURATION"
	}
	return &api.Finding{
		Kind: "worker-stuck", Severity: api.SeverityWarning, Chain: api.NullString(c.ID),
		Title: "Worker " + who + " does not give " + c.ID + " back.",
		Cause: "It has not yielded within handover_timeout, or was evicted, so the chain was taken off its list. " +
			"Nobody acts for it until it is released, or a lease has passed.",
		Advice: api.NullString("See the log of that worker. If it needs more time: " + more),
	}
}

func (r *report) poolFailing(p *Pool) *api.Finding {
	if p.Failing == "" || p.Workers == 0 {
		return nil
	}
	return &api.Finding{
		Kind: "pool-failing", Severity: api.SeverityWarning, Chain: api.NullString(p.Failing),
		Title: "Workers of pool " + p.ID + " give chains up again and again.",
		Cause: "For example " + p.Failing + ", " + plural.Grouped(p.GivenUp, "time", "times") +
			" lately. Their program probably fails.",
		Advice: api.NullString("See the logs of its workers. To see which: holdfast decisions --chain " + p.Failing),
	}
}

func (r *report) poolFull(p *Pool) *api.Finding {
	if p.NoRoom != "" && p.Awaited == 0 && p.Misfit != (Misfit{}) {
		return &api.Finding{
			Kind: "pool-full", Severity: api.SeverityWarning, Title: "Pool " + p.ID + " has no room for another key.",
			Cause: "The first use of a key fails, because " + p.NoRoom + ".", Advice: api.NullString(vacantAdvice(p)),
		}
	}
	if !p.OnDemand || p.ChainsMax == nil || p.Chains < *p.ChainsMax {
		return nil
	}
	return &api.Finding{
		Kind: "pool-full", Severity: api.SeverityWarning, Title: "Pool " + p.ID + " is full.",
		Cause: fmt.Sprintf("It has %s, and chains_max is %s, so the first use of a key fails.",
			plural.Grouped(p.Chains, "chain", "chains"), num(*p.ChainsMax)),
		Advice: api.NullString("Let its workers release idle chains, or raise the limit: holdfast pool update " + p.ID + " --chains-max N"),
	}
}

// renewals names the shortest lease in whole seconds that brings the renewals down to renewalsMax.
func (r *report) renewals() {
	if r.Status.Owned.WorkerLateness > 0 {
		r.lateRenewals()
		return
	}
	perLease := r.pooled().Workers * renewalsPerLease
	if r.LeaseTTL == 0 || float64(perLease) <= renewalsMax*r.LeaseTTL.Seconds() {
		r.needlessRenewals()
		return
	}
	needed := time.Duration((perLease+renewalsMax-1)/renewalsMax) * time.Second
	r.add(api.SeverityWarning, "lease-short",
		"The lease is too short for "+plural.Grouped(r.pooled().Workers, "worker", "workers")+".",
		fmt.Sprintf("With %s, they renew it %s times a second. Above %s, the servers may fall behind, and owners lose their chains.",
			span(r.LeaseTTL), num(int(float64(perLease)/r.LeaseTTL.Seconds())), num(renewalsMax)),
		"A longer lease also makes failovers that much slower. To set it: holdfast config set lease_ttl="+needed.String())
}

// lateRenewals says that the servers are at their limit (docs/internals/rules.md#w20).
func (r *report) lateRenewals() {
	late := time.Duration(r.Status.Owned.WorkerLateness)
	r.add(api.SeverityWarning, "renewals-late", "The servers cannot keep up with "+
		plural.Grouped(r.pooled().Workers, "worker", "workers")+".",
		"In the last half minute, renewals were at least "+late.String()+" late. "+
			"Meanwhile, new workers must wait, and chains and clients are served more slowly.",
		"Give the servers more processors, or find a client that floods them. "+
			"Workers renew by lease_ttl, even while the lease is longer. "+
			"Twice that halves the renewals, but slows failovers: holdfast config set lease_ttl="+(2*r.LeaseTTL).String())
}

// needlessRenewals finds workers that ask so often that no lease_ttl helps. The rate is measured, and
// includes the requests that follow changes, so it may be a fifth above the limit.
func (r *report) needlessRenewals() {
	if n := r.Status.Owned.WorkerRenewals; n > renewalsMax+renewalsMax/5 {
		r.add(api.SeverityWarning, "renewals-many", "Workers renew their leases "+num(n)+" times a second.",
			fmt.Sprintf("That is more often than a lease_ttl of %s requires. Above %s, the servers may fall behind.",
				span(r.LeaseTTL), num(renewalsMax)),
			fmt.Sprintf("Unless many chains are changing owners, let the workers send a wait_ms of %d or more.",
				(r.LeaseTTL/renewalsPerLease).Milliseconds()))
	}
}
