package server

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// readSpec converts the spec that a request has for a chain. Its error names the field, with the prefix.
func (r *expressionReader) readSpec(prefix string, id placement.ChainID, in *api.Spec) (placement.Spec, error) {
	out := placement.Spec{
		Policy: placement.Policy(in.Policy), Floor: in.Floor, Gap: in.Gap,
		Cooldown: (*time.Duration)(in.Cooldown), RepairDelay: (*time.Duration)(in.RepairDelay),
		Require: in.Require, Prefer: in.Prefer,
		Spread: placement.Spread(in.Spread), AntiAffinity: in.AntiAffinity, Colocate: in.Colocate, Near: in.Near,
		Owned: in.Owned != nil && *in.Owned,
	}
	switch isolate := placement.Isolation(in.Isolate); isolate {
	case "", api.IsolateNone:
	case placement.IsolateZone, placement.IsolateRack:
		out.Isolate = isolate
	default:
		return out, api.InvalidField(prefix+"isolate", "%sisolate: %.40q is not zone, rack or none", prefix, isolate)
	}
	err := readSpecNumbers(&out, in)
	if err == nil {
		var labels placement.Labels
		if labels, err = placement.LabelsOf(in.Labels); err != nil {
			err = fmt.Errorf("labels: %w", err)
		}
		out.Labels = labels
	}
	if err == nil {
		err = r.read(id, &out)
	}
	if err == nil {
		out, err = out.Normalize()
	}
	if err == nil {
		return out, nil
	}
	field, _, _ := strings.Cut(err.Error(), ":")
	return out, api.InvalidField(prefix+field, "%s%v", prefix, err)
}

// readSpecNumbers converts the fields whose zero value means "not set" in the state. An explicit 0
// is out of range.
func readSpecNumbers(out *placement.Spec, in *api.Spec) error {
	if in.Desired != nil {
		if out.Desired = *in.Desired; out.Desired == 0 {
			return fmt.Errorf("desired: 0 is not within %d..%d", placement.DesiredMin, placement.DesiredMax)
		}
	}
	if in.MinReady != nil {
		if out.MinReady = *in.MinReady; out.MinReady == 0 {
			return errorf("min_ready: 0 is not within 1..desired")
		}
	}
	if in.MaxPerZone != nil {
		if out.MaxPerZone = *in.MaxPerZone; out.MaxPerZone == 0 {
			return fmt.Errorf("max_per_zone: 0 is not within 1..%d", placement.DesiredMax)
		}
	}
	if in.SizeBytes != nil {
		out.SizeBytes = *in.SizeBytes
	}
	var err error
	if out.Uses, err = placement.ResourcesOf(in.Uses); err != nil {
		return fmt.Errorf("uses: %w", err)
	}
	if in.Weight != nil {
		w := *in.Weight
		if w*float64(placement.ScoreOne) < 1 || w > placement.WeightMax {
			return fmt.Errorf("weight: %v is not within 0.000001..%d", w, placement.WeightMax)
		}
		out.Weight = int64(math.Round(w * float64(placement.ScoreOne)))
	}
	return nil
}

// newPutChain returns the operation that gives a chain the spec of a request, which readSpec has
// converted. Before it is proposed, it must pass keepAtLevel.
func newPutChain(id placement.ChainID, spec placement.Spec, in *api.Spec) *fsm.PutChain {
	op := fsm.NewPutChain(id, spec)
	op.KeepOwned, op.KeepUses, op.KeepIsolate = in.Owned == nil, in.Uses == nil, in.Isolate == ""
	return op
}

// keepAtLevel clears the flags that the builds of a cluster at that feature level may not know. Its
// chains have nothing that they would keep.
func keepAtLevel(op *fsm.PutChain, level int) {
	if level < ownersLevel {
		op.KeepOwned = false
	}
	if level < placement.GoalsLevel {
		op.KeepUses, op.KeepIsolate = false, false
	}
}

// mayStore refuses a spec while a server may have an older build, which would stop when it reads
// the spec in the log.
func (s *Server) mayStore(ctx context.Context, in *api.Spec) error {
	switch {
	case s.cfg.State.View().FeatureLevel < placement.QuotaLevel && hasPrefixedKey(in):
		return s.awaitLevel(ctx, placement.QuotaLevel, "a key with a prefix")
	case in.Isolate != "" && in.Isolate != api.IsolateNone:
		return s.awaitLevel(ctx, placement.GoalsLevel, "isolate")
	case len(in.Uses) > 0:
		return s.awaitLevel(ctx, placement.GoalsLevel, "uses")
	case in.Owned != nil && *in.Owned && s.awaitLevel(ctx, ownersLevel, "owned") != nil:
		return api.NewProblem(api.Unsupported, "owned: every server must first be upgraded; the cluster is at feature level %d", s.cfg.State.View().FeatureLevel)
	}
	return nil
}
