package server

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/text/specs"
	"github.com/holdfast-cluster/holdfast/placement"
)

// readSpec converts the spec that a request has for a chain. Its error names the field, with the prefix.
func (r *expressionReader) readSpec(prefix string, id placement.ChainID, in *api.Spec) (placement.Spec, error) {
	if c := r.view.Chain(id); c != nil && in.Pool == "" { // for clients that do not know the field
		in.Pool = api.NullString(c.Spec.Pool)
	} else if c != nil && in.Pool != api.NullString(c.Spec.Pool) { // the state machine would tell a batch only its code
		return placement.Spec{}, api.InvalidField(prefix+"pool", "%spool: chain %s is in %s, and that never changes; delete it, and create it again",
			prefix, id, inPool(c.Spec.Pool))
	}
	var out placement.Spec
	err := keepAcks(r.view.Chain(id), in)
	if err == nil {
		out, err = specs.Read(in, func(spec *placement.Spec) error {
			err := r.read(id, spec)
			r.view.Pool(spec.Pool).Policy().Fill(spec)
			return err
		})
	}
	if err == nil {
		return out, nil
	}
	return out, api.InvalidField(prefix+fieldOf(err), "%s%v", prefix, err)
}

// keepAcks gives a new spec of the chain c, which may be nil, the acks that it has. The state machine
// does so too, but would tell a batch only the code of a refusal.
func keepAcks(c *placement.Chain, in *api.Spec) error {
	if c == nil {
		return nil
	}
	err := c.MayHaveAcks(in.Acks)
	in.Acks = c.Spec.Acks
	return err
}

func inPool(pool placement.PoolID) string {
	if pool == "" {
		return "no pool"
	}
	return "pool " + string(pool)
}

// newPutChain returns the operation that gives a chain the spec of a request, which readSpec has
// converted. Before it is proposed, it must pass keepAtLevel.
func newPutChain(id placement.ChainID, spec placement.Spec, in *api.Spec) *fsm.PutChain {
	op := fsm.NewPutChain(id, spec)
	op.KeepOwned, op.KeepUses, op.KeepIsolate = in.Owned == nil, in.Uses == nil, in.Isolate == ""
	op.KeepOnSilence = in.OnSilence == "" && spec.Acks != nil
	return op
}

// keepAtLevel clears the flags that the builds of a cluster at that feature level may not know. Its
// chains have nothing that they would keep.
func keepAtLevel(op *fsm.PutChain, level int) {
	if level < feature.Owners {
		op.KeepOwned = false
	}
	if level < placement.GoalsLevel {
		op.KeepUses, op.KeepIsolate = false, false
	}
	if level < placement.ContinuingLevel {
		op.KeepOnSilence = false
	}
}

func poolSettingsField(in *api.Spec) string {
	spec := placement.Spec{
		Floor: in.Floor, Gap: in.Gap, Cooldown: (*time.Duration)(in.Cooldown), Require: in.Require, Prefer: in.Prefer,
	}
	return spec.PoolSettingsField()
}

// mayStore refuses a spec while a server may have an older build, which would stop when it reads
// the spec in the log.
func (s *Server) mayStore(ctx context.Context, in *api.Spec) error {
	switch {
	case in.OnSilence == api.OnSilenceContinue:
		return s.awaitLevel(ctx, placement.ContinuingLevel, "on_silence")
	case in.Acks != nil:
		return s.awaitLevel(ctx, placement.ReplicationLevel, "acks")
	case in.Pool != "" && poolSettingsField(in) != "":
		return s.awaitLevel(ctx, placement.PoolSettingsLevel, poolSettingsField(in)+" for a chain of a pool")
	case in.Pool != "":
		return s.awaitLevel(ctx, placement.PoolsLevel, "a pool")
	case s.cfg.State.View().FeatureLevel < placement.QuotaLevel && hasPrefixedKey(in):
		return s.awaitLevel(ctx, placement.QuotaLevel, "a key with a prefix")
	case in.Isolate != "" && in.Isolate != api.IsolateNone:
		return s.awaitLevel(ctx, placement.GoalsLevel, "isolate")
	case len(in.Uses) > 0:
		return s.awaitLevel(ctx, placement.GoalsLevel, "uses")
	case in.Owned != nil && *in.Owned:
		return s.awaitLevel(ctx, feature.Owners, "owned")
	}
	return nil
}
