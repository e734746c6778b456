// Package specs converts the spec of a request into that of the state. Servers use it, and so does
// the command line, to check a whole list of chains before it sends any.
package specs

import (
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Read returns the normalized spec, or an error that begins with the name of the invalid field and a
// colon. It calls conditions to translate the conditions into the stored grammar.
func Read(in *api.Spec, conditions func(*placement.Spec) error) (placement.Spec, error) {
	out := placement.Spec{
		Policy: placement.Policy(in.Policy), Floor: in.Floor, Gap: in.Gap,
		Cooldown: (*time.Duration)(in.Cooldown), RepairDelay: (*time.Duration)(in.RepairDelay),
		Require: in.Require, Prefer: in.Prefer,
		Spread: placement.Spread(in.Spread), AntiAffinity: in.AntiAffinity, Colocate: in.Colocate, Near: in.Near,
		Owned: in.Owned != nil && *in.Owned, Pool: placement.PoolID(in.Pool), Acks: in.Acks,
		OnSilence: placement.Silence(in.OnSilence),
	}
	if in.Pool != "" && in.OnSilence != "" {
		return out, placement.FieldErrorf("on_silence", "a chain of a pool has that of its pool; leave it out")
	}
	if in.Pool != "" && in.Owned != nil && !*in.Owned {
		return out, placement.FieldErrorf("owned", "a chain of a pool always has an owner")
	}
	if in.Acks != nil && in.Owned != nil && !*in.Owned {
		return out, placement.FieldErrorf("owned", "a database always has an owner, its primary")
	}
	switch isolate := placement.Isolation(in.Isolate); isolate {
	case "", api.IsolateNone:
	case placement.IsolateZone, placement.IsolateRack:
		out.Isolate = isolate
	default:
		return out, placement.FieldErrorf("isolate", "%.40q is not zone, rack or none", isolate)
	}
	err := readNumbers(&out, in)
	if err == nil {
		var labels placement.Labels
		if labels, err = placement.LabelsOf(in.Labels); err != nil {
			err = placement.FieldErrorf("labels", "%w", err)
		}
		out.Labels = labels
	}
	if err == nil {
		err = conditions(&out)
	}
	if err == nil {
		out, err = out.Normalize()
	}
	return out, err
}

// readNumbers converts the fields whose zero value means "not set" in the state. An explicit 0
// is out of range.
func readNumbers(out *placement.Spec, in *api.Spec) error {
	if in.Desired != nil {
		if out.Desired = *in.Desired; out.Desired == 0 && in.Pool == "" {
			return placement.FieldErrorf("desired", "0 is not within %d..%d", placement.DesiredMin, placement.DesiredMax)
		}
	}
	if in.MinReady != nil {
		if out.MinReady = *in.MinReady; out.MinReady == 0 {
			return placement.FieldErrorf("min_ready", "0 is not within 1..desired")
		}
	}
	if in.MaxPerZone != nil {
		if out.MaxPerZone = *in.MaxPerZone; out.MaxPerZone == 0 {
			return placement.FieldErrorf("max_per_zone", "0 is not within 1..%d", placement.DesiredMax)
		}
	}
	if in.SizeBytes != nil {
		out.SizeBytes = *in.SizeBytes
	}
	var err error
	if out.Uses, err = placement.ResourcesOf(in.Uses); err != nil {
		return placement.FieldErrorf("uses", "%w", err)
	}
	out.Weight, err = readWeight(in.Weight)
	return err
}

// readWeight returns a weight in millionths, or 0 for nil.
func readWeight(w *float64) (int64, error) {
	if w == nil {
		return 0, nil
	}
	if *w*float64(placement.ScoreOne) < 1 || *w > placement.WeightMax {
		return 0, placement.FieldErrorf("weight", "%v is not within 0.000001..%d", *w, placement.WeightMax)
	}
	return int64(math.Round(*w * float64(placement.ScoreOne))), nil
}
