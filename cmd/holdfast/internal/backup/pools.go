package backup

import (
	"context"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Pools counts the pools of a state. A backup has their chains, but not what the workers store for them.
type Pools struct {
	Total   int `json:"total"`
	Chains  int `json:"chains"`
	Workers int `json:"workers"` // a restore ends their sessions
}

// PoolsOf counts the pools of a state that are not deleted.
func PoolsOf(v *fsm.View) (n Pools) {
	if v.Pools == nil {
		return n
	}
	v.Pools.Ascend("", func(id placement.PoolID, p *placement.Pool) bool {
		if members := v.MembersOf(id); !p.Deleted {
			n = Pools{n.Total + 1, n.Chains + members.Chains.Len(), n.Workers + members.Workers.Len()}
		}
		return true
	})
	return n
}

// restorePooled puts back a chain that belongs to a pool, now or in the backup. Such a chain has only a
// spec, so its owner goes on.
func (r *chainRestorer) restorePooled(
	ctx context.Context, present, saved *fsm.View, spec *placement.Spec,
) error {
	c := saved.Chain(placement.ChainID(r.entry.ID))
	old, pool := present.Chain(c.ID), present.Pool(c.Spec.Pool)
	switch {
	case old != nil && old.Spec.Pool != c.Spec.Pool:
		return api.NewProblem(api.Exists, "chain %s is in %s now, and in %s in the backup. "+
			"That cannot change: delete it and repeat the command", c.ID, poolName(old), poolName(c))
	case pool == nil || pool.Deleted:
		return api.NewProblem(api.UnknownPool, "chain %s belongs to pool %s, which this cluster does not have: "+
			"create it with holdfast pool create", c.ID, c.Spec.Pool)
	case old == nil && c.Key != "":
		return api.NewProblem(api.Unsupported, "chain %s was created on demand for the key %q, and comes back with the next use of that: "+
			"holdfast pool lookup %s KEY --create", c.ID, c.Key, c.Spec.Pool)
	}
	if r.out.Pool = api.NullString(c.Spec.Pool); r.out.DryRun {
		return nil
	}
	unchanged := client.CreateOnly()
	if old != nil {
		unchanged = client.IfGeneration(uint64(old.Generation))
	}
	_, err := r.put(ctx, api.SpecOf(spec), unchanged, r.why)
	return err
}

func poolName(c *placement.Chain) string {
	if c.Spec.Pool == "" {
		return "no pool"
	}
	return "pool " + string(c.Spec.Pool)
}
