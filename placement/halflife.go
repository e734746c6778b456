package placement

import (
	"time"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// HalfLife is the half-life of the slow average of measured loads: a duration up to [DurationMax], or
// [NoAverage]. Zero means 40 minutes in the state, and "as before" in a change of the configuration.
type HalfLife time.Duration

// NoAverage turns averaging off: copies are placed by the latest committed loads, as owners are.
const NoAverage HalfLife = -1

const halfLifeDefault = HalfLife(40 * time.Minute)

// ParseHalfLife reads a half-life as users write it: 0 turns the slow average off.
func ParseHalfLife(text string) (HalfLife, error) {
	d, err := units.ParseDuration(text)
	switch {
	case err != nil:
		return 0, FieldErrorf("load_half_life", "%v", err)
	case d == 0:
		return NoAverage, nil
	}
	return HalfLife(d), checkHalfLife(d)
}

// Duration returns the half-life, or 0 if the slow average is off.
func (h HalfLife) Duration() time.Duration {
	if h == 0 {
		h = halfLifeDefault
	}
	return time.Duration(max(h, 0))
}

// String returns the half-life as users write it.
func (h HalfLife) String() string { return h.Duration().String() }

func (h HalfLife) validate() error {
	if h == NoAverage {
		return nil
	}
	return checkHalfLife(time.Duration(h))
}

func checkHalfLife(d time.Duration) error {
	if d < 0 || d > DurationMax {
		return FieldErrorf("load_half_life", "%v is not within 0s..%v", d, DurationMax)
	}
	return nil
}
