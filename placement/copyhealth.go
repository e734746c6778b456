package placement

import "time"

// Space says how much room a copy of a database has on its volume (docs/internals/rules.md#r5).
type Space int

// Values of [Space], from best to worst.
const (
	SpaceEnough Space = iota // the volume has enough room, or its free space is unknown
	SpaceLow                 // the volume is nearly full
	SpaceFull                // writes fail, or soon will
)

// Vitals is the health that an adapter reports for a copy of a database. Unlike the copy's [Position], it is
// no evidence of which writes the copy has. The zero value means that the adapter reports no health.
type Vitals struct {
	// Busy is how long the database server has been working on a slow command, in whole seconds; 0 = not busy.
	// While the server is busy, the rest of the status report ([Standing]) keeps its earlier values.
	Busy      time.Duration
	Space     Space
	FreeBytes *uint64 // free space on the volume, rounded down by less than 1 %; nil = unknown
	SizeBytes *uint64 // the size of the copy, rounded like FreeBytes; nil = unknown
	Applied   *uint64 // the offset up to which a replica has replayed; nil = unknown
	// NotApplying says that the replica has received writes, but Applied has not advanced for a long time.
	NotApplying bool
	Progress    uint64 // a value that changes as long as the copy makes progress in fetching its data
	Warning     string
}

// Unwell reports whether the copy would be of no use as a primary, even if it has every write.
func (v *Vitals) Unwell() bool { return v.Space == SpaceFull || v.NotApplying }

// whyCannotTakeOver returns why a copy should not take over from a primary, or "".
func (v *Vitals) whyCannotTakeOver(primary *Vitals) string {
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

// DataEnd returns how far the copy's data goes: the field Position if it is set, and otherwise the field
// Unproven, which may be nil too. The result may be a guess, so it only serves an operator who chooses a
// primary by hand (docs/internals/rules.md#r7).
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
