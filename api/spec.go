package api

import "github.com/holdfast-cluster/holdfast/placement"

// SpecOf converts a spec of the state, such as that of a chain in a snapshot.
func SpecOf(s *placement.Spec) Spec {
	out := Spec{
		Desired: new(s.Desired), SizeBytes: new(s.SizeBytes), Weight: new(placement.Score(s.Weight).Float()),
		Labels: s.Labels.Map(), Policy: NullString(s.Policy), Floor: s.Floor, Gap: s.Gap,
		Cooldown: (*Duration)(s.Cooldown), RepairDelay: (*Duration)(s.RepairDelay),
		Require: copyOf(s.Require), Prefer: copyOf(s.Prefer),
		Spread: NullString(s.Spread), AntiAffinity: copyOf(s.AntiAffinity), Colocate: copyOf(s.Colocate), Near: copyOf(s.Near),
		Owned: new(s.Owned), Uses: s.Uses.Map(), Isolate: NullString(s.Isolate), Pool: NullString(s.Pool),
		Acks: s.Acks, OnSilence: NullString(s.OnSilence),
	}
	if s.MinReady != 0 {
		out.MinReady = new(s.MinReady)
	}
	if s.MaxPerZone != 0 {
		out.MaxPerZone = new(s.MaxPerZone)
	}
	return out
}

// copyOf returns a copy that is not nil, so that JSON has [] for an empty list.
func copyOf(list []string) []string { return append([]string{}, list...) }

// PoolSettingsOf returns the settings of a pool as the API shows them.
func PoolSettingsOf(s placement.PoolSettings) PoolSettings {
	out := PoolSettings{
		WorkerChainsMax: unlessZero(s.WorkerChainsMax), WorkersMin: unlessZero(s.WorkersMin),
		Weight:  unlessZero(placement.Score(s.Weight).Float()),
		Require: copyOf(s.Require), Prefer: copyOf(s.Prefer),
		Placement: PlacementEven,
		Cooldown:  unlessZero(Duration(s.Cooldown)), HandoverTimeout: unlessZero(Duration(s.HandoverTimeout)),
		Quarantine: new(!s.NoQuarantine),
	}
	if s.Scored {
		out.Placement = PlacementScorer
	}
	return out
}

func unlessZero[T comparable](value T) *T {
	if value == *new(T) {
		return nil
	}
	return &value
}
