package placement

import (
	"time"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// HalfLife is the half-life of the moving average of measured loads: a duration up to [DurationMax], or
// [NoAverage]. In the state, zero means the default of 40 minutes. In a configuration update, zero keeps
// the current value.
type HalfLife time.Duration

// NoAverage turns averaging off: copies are placed by the latest committed loads, as owners are.
const NoAverage HalfLife = -1

const halfLifeDefault = HalfLife(40 * time.Minute)

// ParseHalfLife reads a half-life as users write it: 0 turns the moving average off.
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

// Duration returns the half-life, or 0 if the moving average is off.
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
