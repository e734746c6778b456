// Package smooth averages readings that come at irregular times.
package smooth

import (
	"math"
	"time"
)

// LoadHalfLife is the time after which the reported load of a chain has lost half of its weight.
const LoadHalfLife = 30 * time.Second

// Weight returns the weight of a reading that comes dt after the last one. The older ones share the rest.
func Weight(dt, halfLife time.Duration) float64 {
	return -math.Expm1(-math.Ln2 * dt.Seconds() / halfLife.Seconds())
}

// LoadWeight is [Weight] for the load of a chain. One reading counts at most half. Otherwise the first
// one of a returning owner would replace the average.
func LoadWeight(dt time.Duration) float64 { return Weight(min(max(dt, 0), LoadHalfLife), LoadHalfLife) }
