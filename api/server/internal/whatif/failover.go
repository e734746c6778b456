package whatif

import (
	"maps"
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// Vacancy is why a database gets no primary.
type Vacancy struct {
	Why string
	// Final says that it would get none even if the members that are silent, failing or away for
	// maintenance answered again.
	Final bool
}

// tryFailovers finds the databases that the change leaves without a primary. present is the state
// before the change.
func (r *run) tryFailovers(present *placement.View) error {
	asNow, err := r.vacantAfterFailover(present, false)
	if err != nil || len(asNow) == 0 {
		return err
	}
	atBest, err := r.vacantAfterFailover(present, true)
	if err != nil {
		return err
	}
	r.out.Vacant = map[placement.ChainID]Vacancy{}
	for _, id := range slices.Sorted(maps.Keys(asNow)) {
		r.out.Vacant[id] = Vacancy{Why: asNow[id]}
	}
	for _, id := range slices.Sorted(maps.Keys(atBest)) {
		r.out.Vacant[id] = Vacancy{Why: atBest[id], Final: true}
		r.stranded[id] = true
	}
	return nil
}

// vacantAfterFailover ends the leases of lost primaries in another copy of the state, and lets the leader's
// planner grant what it can (docs/internals/rules.md#r2). It returns why the other chains stay vacant,
// except those that have never had a primary. With recovered, every member on a running node answers.
func (r *run) vacantAfterFailover(
	present *placement.View, recovered bool,
) (map[placement.ChainID]string, error) {
	v := r.fork.View()
	t := newTrial(v, r.in)
	var expiries []fsm.Body
	v.EachNodeLease(func(process placement.Incarnation, l placement.Lease) bool {
		n := v.Node(l.Node)
		if n == nil || (n.HasAdapter() && (!alive(n) || n.Incarnation != process)) {
			expiries = append(expiries, &fsm.ExpireLease{Incarnation: process})
		}
		return true
	})
	t.in.Now = r.leasesEnd(v)
	if err := t.Apply(expiries...); err != nil {
		return nil, err
	}
	for {
		v = t.fork.View()
		standings := r.seals(present, &v.View, recovered)
		t.fork.Apply(fsm.Batch{Now: t.in.Now, Ops: simcluster.PrimaryOpsWith(&v.View, r.runs, standings)})
		if t.fork.View().OwnedOn("").Len() >= v.OwnedOn("").Len() {
			return whyVacant(&v.View, standings), nil
		}
	}
}

// seals returns the standings of the vacant chains of v, if their members seal with the data that they have
// at present.
func (r *run) seals(present, v *placement.View, recovered bool) placement.Standings {
	ideal := simcluster.IdealStandings(v, r.runs)
	known := r.opts.Known
	return func(chain placement.ChainID, node placement.NodeID) *placement.Standing {
		s := ideal(chain, node)
		said := known.Standings.Of(chain, node)
		switch {
		case s == nil || !v.Owner(chain).Vacant():
			return nil
		case !recovered && present.Node(node).Absent(): // it may have stopped since it was heard
			return nil
		case said.Fresh(known.Now) && said.Error == "":
			s.Position = said.Position
		case recovered, known.Standings == nil && alive(present.Node(node)):
		case said.Fresh(known.Now):
			s.Sealed = 0
			s.Error = said.Error
		default:
			return nil
		}
		return s
	}
}

func whyVacant(v *placement.View, standings placement.Standings) map[placement.ChainID]string {
	vacant := map[placement.ChainID]string{}
	v.OwnedOn("").Ascend("", func(id placement.ChainID, _ struct{}) bool {
		set := v.Replication(id)
		if c := v.Chain(id); c != nil && set != nil && (len(set.Members) > 0 || set.Doubted) {
			vacant[id] = v.WhyNoPrimary(c, standings, v.Now)
		}
		return true
	})
	return vacant
}

// stranded is the set of databases that get no primary. Only a primary fills a copy, so none of
// their moves would end, and a forecast begins none.
type stranded map[placement.ChainID]bool

// forever is after every time of a forecast.
const forever = placement.Time(math.MaxInt64)

// silence returns standings without those of the stranded chains.
func (s stranded) silence(all placement.Standings) placement.Standings {
	return func(chain placement.ChainID, node placement.NodeID) *placement.Standing {
		if s[chain] {
			return nil
		}
		return all(chain, node)
	}
}

// hold returns an input in which the stranded chains are quarantined forever.
func (s stranded) hold(in scheduler.Input) scheduler.Input {
	if len(s) > 0 {
		v := *in.View
		v.Chains = heldChains{v.Chains, s}
		in.View = &v
	}
	return in
}

// heldChains is a table of chains that shows the stranded ones as quarantined.
type heldChains struct {
	placement.Table[placement.ChainID, *placement.Chain]
	stranded stranded
}

func (t heldChains) Get(id placement.ChainID) (*placement.Chain, bool) {
	c, ok := t.Table.Get(id)
	return t.show(c), ok
}

func (t heldChains) Ascend(pivot placement.ChainID, visit func(placement.ChainID, *placement.Chain) bool) {
	t.Table.Ascend(pivot, func(id placement.ChainID, c *placement.Chain) bool { return visit(id, t.show(c)) })
}

func (t heldChains) show(c *placement.Chain) *placement.Chain {
	if c == nil || !t.stranded[c.ID] {
		return c
	}
	held := *c
	held.Quarantine = &placement.Quarantine{Until: forever}
	return &held
}
