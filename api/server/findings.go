package server

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/placement"
)

// findingsInput gathers what the findings depend on. Its cost does not depend on the number of chains
// or workers.
func (s *Server) findingsInput(v *fsm.View, status *api.ClusterStatus) *findings.Input {
	in := &findings.Input{Status: status, Lease: v.LeaseTTL(), LeaseTTL: v.Config.LeaseTTL, RepairDelay: v.Config.RepairDelay}
	self := placement.NodeID(status.Node)
	add := func(id placement.NodeID, n *placement.Node) bool {
		if n.State != placement.NodeLeft {
			in.Nodes = append(in.Nodes, findings.Node{
				ID: string(id), Zone: n.Zone, State: string(n.State), Eligibility: string(n.Eligibility), NoSpace: n.NoSpace,
				Conditions: s.conditionsOf(n, self), QuarantineWhy: fsm.WhyQuarantined(n), Maintenance: renderMaintenance(n),
				Unreachable: api.ClusterTime(n.Unreachable), Owners: ownedByDead(v, n), NonVoter: n.NonVoter, CanOwn: n.CanOwn(),
			})
		}
		return true
	}
	v.Nodes.Ascend("", add)
	if v.Nodes.Len() == 0 { // its own conditions may be why it has not joined
		add(self, &placement.Node{ID: self, State: placement.NodeAlive})
	}
	if status.Owned.Vacant > 0 {
		ascendSets(v, []placement.ChainSet{v.OwnedOn("")}, "", func(c *placement.Chain) bool {
			in.Ownerless = append(in.Ownerless, renderChain(v, c))
			return len(in.Ownerless) < findings.NamesMax
		})
	}
	in.FixedHeartbeat = s.cfg.FixedHeartbeat
	in.LevelHeldBy = levelHeldBy(v)
	in.Restoring = unfinishedRestores(v)
	s.health.addExamples(v, in)
	in.Suspects, in.Pools = s.health.suspects(v), s.poolFindings(v)
	return in
}

// unfinishedRestores returns the chains, sorted by id, whose spec is that of the first step of a restore
// from a backup. That step creates the chain, or ends its ownership.
func unfinishedRestores(v *fsm.View) (ids []string) {
	v.Acts(0, func(a *fsm.Act) bool {
		if a.Act != "restore-chain" {
			return a.Act != "restore-snapshot" && a.Act != "recover-cluster" // these replace the specs
		}
		c := v.Chain(placement.ChainID(a.Target))
		if c == nil || c.Spec.Owned || placement.Revision(c.Generation) > a.Revision {
			return true
		}
		var before, after struct {
			Owned   bool
			Desired int
		}
		if json.Unmarshal([]byte(a.Before), &before) != nil || json.Unmarshal([]byte(a.After), &after) != nil {
			return true
		}
		created := before.Desired == 0 && after.Desired > 0
		if created || before.Owned {
			ids = append(ids, a.Target)
		}
		return true
	})
	slices.Sort(ids)
	return slices.Compact(ids)
}

// ownedByDead returns how many chains a node owns, if it is dead.
func ownedByDead(v *fsm.View, n *placement.Node) int {
	if n.State != placement.NodeDead {
		return 0
	}
	return v.OwnedOn(n.ID).Len()
}

// conditionsOf returns the conditions of a node. Those of this node include what it has found itself,
// because that is not committed without a leader.
func (s *Server) conditionsOf(n *placement.Node, self placement.NodeID) []api.Condition {
	out := list(n.Conditions, func(c placement.Condition) api.Condition {
		return api.Condition{Kind: string(c.Kind), Why: c.Why, Since: api.ClusterTime(c.Since)}
	})
	if n.ID != self || s.cfg.OwnConditions == nil {
		return out
	}
	for _, own := range s.cfg.OwnConditions() {
		i, found := slices.BinarySearchFunc(out, string(own.Kind), func(c api.Condition, kind string) int { return strings.Compare(c.Kind, kind) })
		if !found {
			out = slices.Insert(out, i, api.Condition{Kind: string(own.Kind)})
		}
		out[i].Why = own.Why
	}
	return out
}

// comingKey is the key of the group of chains that are under, and for which [allComing] holds.
const comingKey = "coming"

// allComing reports whether every copy that c lacks is being pulled by a node that is alive, as after a write.
func allComing(v *fsm.View, c *placement.Chain) bool {
	copies := v.LiveCount(c)
	for i := range c.Holders {
		if h := &c.Holders[i]; h.Phase == placement.Pulling && !h.Lost && factsOf(v.Node(h.Node)).alive {
			copies++
		}
	}
	return copies >= c.Spec.Desired
}

// exampleIndex is the part of a [healthCounter] that keeps the chains that findings name in order.
type exampleIndex struct {
	unreadable  btree.Set[placement.ChainID] // unavailable, and not new
	lacking     btree.Set[placement.ChainID] // under or unplaceable
	quarantined btree.Set[placement.ChainID]
}

// of returns the set for the chains of a group, or nil.
func (x *exampleIndex) of(g *chainGroup) *btree.Set[placement.ChainID] {
	switch g.health {
	case placement.HealthUnavailable:
		return &x.unreadable
	case placement.HealthUnder, "":
		return &x.lacking
	case placement.HealthQuarantined:
		return &x.quarantined
	default:
		return nil
	}
}

func (x *exampleIndex) add(c *placement.Chain, g *chainGroup) {
	if set := x.of(g); set != nil && (c.EverReady || set != &x.unreadable) {
		set.Insert(c.ID)
	}
}

func (x *exampleIndex) remove(id placement.ChainID, g *chainGroup) {
	if set := x.of(g); set != nil {
		set.Delete(id)
	}
}

// addExamples adds the first chains of each health to the input of the findings.
func (h *healthCounter) addExamples(v *fsm.View, in *findings.Input) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advance(v)
	first := func(set *btree.Set[placement.ChainID], health placement.Health, limit int) (chains []api.Chain) {
		if limit == 0 {
			return nil
		}
		for _, id := range firstOf(set) {
			if c := v.Chain(id); c != nil && len(chains) < limit && v.HealthOf(c) == health {
				chains = append(chains, renderChainAs(v, c, health))
			}
		}
		return chains
	}
	x := &h.examples
	in.New = max(0, in.Status.Chains.Unavailable-x.unreadable.Len()) // the counter may have seen a later view
	g := h.groups[comingKey]
	in.AllComing = h.result.Under == 0 || g != nil && g.n == h.result.Under
	in.Unreadable = first(&x.unreadable, placement.HealthUnavailable, findings.NamesMax)
	in.Under = first(&x.lacking, placement.HealthUnder, min(h.result.Under, 1))
	in.Quarantined = first(&x.quarantined, placement.HealthQuarantined, findings.NamesMax)
}
