package clustercmd

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/condition"
	"github.com/holdfast-cluster/holdfast/placement"
)

// translator reads new conditions for a cluster that may have older servers, which store them as typed.
type translator struct {
	older func() *condition.Cluster // nil if the servers read conditions, or cannot be asked
}

func newTranslator(ctx context.Context, s *kit.Session) translator {
	return translator{sync.OnceValue(func() *condition.Cluster {
		status, err := s.Status(ctx, client.At(api.Stale))
		// An older server leaves out State.
		if err != nil || status.Cluster.FeatureLevel >= placement.QuotaLevel && status.State != nil {
			return nil
		}
		return condition.OfNodes(nodesForConditions(ctx, s))
	})}
}

// translate replaces the conditions of spec, except those that old has. It asks the cluster only about
// unusual spellings. An error begins with the name of the flag.
func (t translator) translate(spec *api.Spec, old *placement.Spec) error {
	typed := conditionsOf(spec)
	if !condition.In(typed) || changedList(condition.OfNodes(nil), typed, old) == "" {
		return nil
	}
	cluster := t.older()
	if cluster == nil {
		return nil
	}
	if err := cluster.ReadSpec(typed, old); err != nil {
		return err
	}
	// The server that gets them may be a newer one, which reads them again.
	if field := changedList(cluster, typed, old); field != "" {
		return fmt.Errorf("%s: a value that needs quotes, and that no node has, must wait "+
			"until every server is upgraded and has no --feature-level-max", kit.FlagOf(field))
	}
	spec.Require, spec.Prefer, spec.Near = typed.Require, typed.Prefer, typed.Near
	spec.AntiAffinity, spec.Colocate = typed.AntiAffinity, typed.Colocate
	return nil
}

// conditionsOf returns the part of a spec on which the reading of its conditions depends.
func conditionsOf(s *api.Spec) *placement.Spec {
	labels, _ := placement.LabelsOf(s.Labels) // the server refuses invalid ones
	return &placement.Spec{
		Labels: labels, Require: s.Require, Prefer: s.Prefer, Near: s.Near, AntiAffinity: s.AntiAffinity, Colocate: s.Colocate,
	}
}

// changedList returns the name of the first list of conditions that c refuses or translates, or "".
func changedList(c *condition.Cluster, spec, old *placement.Spec) string {
	for i, l := range condition.Lists(spec) {
		one := placement.Spec{Labels: spec.Labels}
		exprs := condition.Lists(&one)[i].Exprs
		if *exprs = *l.Exprs; c.ReadSpec(&one, old) != nil || !slices.Equal(*exprs, *l.Exprs) {
			return l.Field
		}
	}
	return ""
}
