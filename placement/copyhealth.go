package placement

import "time"

// Space says how much room a copy of a chain with acks has on its volume (docs/internals/rules.md#r5).
type Space int

// Values of [Space], from best to worst.
const (
	SpaceEnough Space = iota // or unknown
	SpaceLow                 // the volume is nearly full
	SpaceFull                // writes fail, or soon will
)

// Vitals are what the software of a chain with acks says about a copy, besides its position. They prove
// nothing. The zero value is that of an adapter that says nothing.
type Vitals struct {
	// Busy is for how long the server has worked on a slow command, in whole seconds; 0 = it does not. The
	// rest of the [Standing] is then from before.
	Busy      time.Duration
	Space     Space
	FreeBytes *uint64 // rounded down by less than 1 %; nil = unknown
	SizeBytes *uint64 // likewise
	Applied   *uint64 // the offset up to which a replica has replayed; nil = unknown
	// NotApplying says that Applied has long stood still behind the position.
	NotApplying bool
	Progress    uint64 // changes while the copy is being filled and advances
	Warning     string
}

// Unwell reports whether the copy would be of no use as a primary, even if it has every write.
func (v *Vitals) Unwell() bool { return v.Space == SpaceFull || v.NotApplying }

// whyNoSuccessor returns why a copy should not take over from a primary, or "".
func (v *Vitals) whyNoSuccessor(primary *Vitals) string {
	switch {
	case v.Space == SpaceFull:
		return "its volume is full"
	case v.Space > primary.Space:
		return "its volume is nearly full"
	case v.NotApplying:
		return "it has stopped applying what it receives"
	case v.Busy > 0:
		return "it is busy with a slow command"
	}
	return ""
}

// DataEnd returns where the data of the copy ends, with or without proof, or nil if that is unknown. It is
// only for an operator's grant (docs/internals/rules.md#r7).
func (s *Standing) DataEnd() *Position {
	if s.Position != nil {
		return s.Position
	}
	return s.Unproven
}

// HasUnprovenData reports whether the copy has no position, but is known not to be empty.
func (s *Standing) HasUnprovenData() bool {
	return s.Position == nil && s.Unproven != nil && *s.Unproven != Position{}
}
