package placement

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// Names of the reasons that only pools have.
const (
	ReasonFirstUse    ReasonName = "first-use"    // the chain was created on demand
	ReasonIdle        ReasonName = "idle"         // the worker had no use for the chain, which is deleted
	ReasonRevoked     ReasonName = "revoked"      // the worker has not yielded within handover_timeout
	ReasonJoined      ReasonName = "joined"       // a session has begun
	ReasonStopped     ReasonName = "stopped"      // a stopping worker has given back its last chain
	ReasonPoolDeleted ReasonName = "pool-deleted" // so has a worker of a deleted pool
)

// Check returns an error that starts with the name of the invalid setting, if there is one.
func (p *Pool) Check() error {
	if _, err := ParsePoolID(string(p.ID)); err != nil {
		return err
	}
	switch {
	case p.Slots < 0 || p.Slots > SlotsMax:
		return FieldErrorf("slots", "%d is not within 1..%d", p.Slots, SlotsMax)
	case p.Slots > 0 && p.OnDemand:
		return FieldErrorf("on_demand", "a pool has slots or chains on demand, not both")
	case p.OnSilence != SilenceStop && p.OnSilence != SilenceContinue:
		return FieldErrorf("on_silence", "%.40q is none of stop, continue", p.OnSilence)
	case p.ChainsMax < 0:
		return FieldErrorf("chains_max", "%d is below 1", p.ChainsMax)
	case p.ChainsMax > 0 && p.ChainsMax < p.Slots:
		return FieldErrorf("chains_max", "%d is below the pool's %d slots", p.ChainsMax, p.Slots)
	}
	return nil
}

// Check returns an error that starts with the name of the invalid field, if there is one.
func (w *Worker) Check() error {
	if err := w.Labels.Check(); err != nil {
		return FieldErrorf("labels", "%w", err)
	}
	return cmp.Or(CheckText("name", w.Name), CheckText("address", w.Address), CheckText("zone", w.Zone))
}

// Reserves reports whether some key maps to that chain (docs/internals/rules.md#w9).
func (p *Pool) Reserves(id ChainID) bool {
	rest, ok := strings.CutPrefix(string(id), string(p.ID)+"-")
	if p.OnDemand {
		return ok && len(rest) == 32 && strings.Trim(rest, "0123456789abcdef") == ""
	}
	slot, err := strconv.Atoi(rest)
	return ok && err == nil && slot >= 0 && slot < p.Slots && strconv.Itoa(slot) == rest
}

// ReservedBy returns the pool that alone may create a chain with that id, or nil.
func (v *View) ReservedBy(id ChainID) *Pool {
	if i := strings.LastIndexByte(string(id), '-'); i > 0 {
		if p := v.Pool(PoolID(id[:i])); p != nil && p.Reserves(id) {
			return p
		}
	}
	return nil
}

// checkPooled returns an error if the spec of a pool's chain says anything about copies.
func (s *Spec) checkPooled() error {
	if _, err := ParsePoolID(string(s.Pool)); err != nil {
		return FieldErrorf("pool", "%w", err)
	}
	for _, field := range []struct {
		name string
		set  bool
	}{
		{"desired", s.Desired != 0},
		{"min_ready", s.MinReady != 0},
		{"size_bytes", s.SizeBytes != 0},
		{"floor", s.Floor != nil},
		{"gap", s.Gap != nil},
		{"cooldown", s.Cooldown != nil},
		{"repair_delay", s.RepairDelay != nil},
		{"require", len(s.Require) > 0},
		{"prefer", len(s.Prefer) > 0},
		{"spread", s.Spread != "" && s.Spread != SpreadEven},
		{"max_per_zone", s.MaxPerZone != 0},
		{"anti_affinity", len(s.AntiAffinity) > 0},
		{"colocate", len(s.Colocate) > 0},
		{"near", len(s.Near) > 0},
		{"uses", len(s.Uses) > 0},
		{"isolate", s.Isolate != ""},
	} {
		if field.set {
			return FieldErrorf(field.name, "it is about copies, and a chain of pool %s has none; leave it out", s.Pool)
		}
	}
	return nil
}

// MayHaveCopies refuses a chain of a pool, for a request about copies or content. c may be nil.
func (c *Chain) MayHaveCopies() Verdict {
	if c == nil || c.Spec.Pool == "" {
		return Verdict{}
	}
	return Refuse(Invalid, "chain %s belongs to pool %s, and so has neither copies nor content", c.ID, c.Spec.Pool)
}

// MayGrant checks whether a worker may become the owner of c, as far as the state can tell: only the
// leader knows whether it has a lease. w is nil if its session has ended.
func (v *View) MayGrant(c *Chain, w *Worker) Verdict {
	switch {
	case w == nil:
		return Refuse(UnknownSession, "the session of the worker has ended")
	case w.Pool != c.Spec.Pool:
		return Refuse(IneligibleTarget, "chain %s does not belong to pool %s", c.ID, w.Pool)
	case w.Stopping:
		return Refuse(IneligibleTarget, "worker %s is stopping", w.Node())
	case v.PoolsHeld:
		return Refuse(RestoreGuard, whyHeld)
	}
	if brake := v.Pool(w.Pool).Brake; brake.Engaged(v.Now) {
		var lease Lease
		if v.Leases != nil {
			lease, _ = v.Leases.Get(w.ID)
		}
		if lease.Chains >= brake.ChainsMax {
			return Refuse(OverCapacity, "worker %s owns %d chains, and the brake of its pool allows %d",
				w.Node(), lease.Chains, brake.ChainsMax)
		}
	}
	return Verdict{}
}

const whyHeld = "the state was restored, and the leases of earlier workers may still run"

// mayOwnInPool is [View.MayOwn] for a chain of a pool.
func (v *View) mayOwnInPool(c *Chain, node NodeID) Verdict {
	w := v.WorkerAt(node)
	if w == nil {
		return Refuse(UnknownNode, "%.80s is no worker of pool %s; to list them: holdfast pool show %[2]s", node, c.Spec.Pool)
	}
	return v.MayGrant(c, w)
}

// formerlyPooled reports whether a worker from before a restore may still act for a chain with that id.
func (v *View) formerlyPooled(id ChainID) (ok bool) {
	if v.FormerPoolChains != nil {
		_, ok = v.FormerPoolChains.Get(id)
	}
	return ok
}

// whyVacantInPool is [View.WhyVacant] for a chain of a pool.
func (v *View) whyVacantInPool(c *Chain) string {
	p, o := v.Pool(c.Spec.Pool), v.Owner(c.ID)
	if v.PoolsHeld {
		return whyHeld
	}
	why := fmt.Sprintf("pool %s has no worker", c.Spec.Pool)
	if v.MembersOf(c.Spec.Pool).Workers.Len() > 0 && p.Brake.Engaged(v.Now) {
		return fmt.Sprintf("many workers of pool %s fell silent, so its brake allows each of the others %d chains",
			p.ID, p.Brake.ChainsMax)
	}
	gaveUp := ""
	v.MembersOf(c.Spec.Pool).Workers.Ascend(0, func(id Incarnation, _ struct{}) bool {
		w := v.Worker(id)
		if w.Stopping {
			why = fmt.Sprintf("all workers of pool %s are stopping", w.Pool)
			return true
		}
		b := o.BackedOff(w.Node(), v.Now)
		if b == nil {
			why, gaveUp = "a new owner is being chosen", ""
			return false
		}
		gaveUp = fmt.Sprintf("worker %s gave it up %s", b.Node, times(b.Failures))
		return true
	})
	return cmp.Or(gaveUp, why)
}

// NodesOwn reports whether any chain needs a node as its owner, or has one. Chains of pools do not count.
func (v *View) NodesOwn() bool { return v.Owners != nil && v.Owners.Len() > v.PoolOwners }

// EachNodeLease calls visit for each process of a node that owns chains, oldest first, until visit
// returns false. It spends no time on workers.
func (v *View) EachNodeLease(visit func(Incarnation, Lease) bool) {
	switch {
	case v.Leases == nil:
	case v.NodeProcesses == nil:
		v.Leases.Ascend(0, visit)
	default:
		v.NodeProcesses.Ascend(0, func(process Incarnation, _ struct{}) bool {
			lease, _ := v.Leases.Get(process)
			return visit(process, lease)
		})
	}
}
