package placement

import (
	"math"
	"time"
)

// Facts is the telemetry at one instant. It is gossiped and never part of the replicated
// state.
type Facts struct {
	Samples Table[NodeID, Sample] // nil = no telemetry
}

// Sample is the latest telemetry of one node.
type Sample struct {
	Load            float64 // smoothed length of the run queue per core; NaN = unknown
	FreeBytes       int64   // free bytes above the reserve on the volume of the copies; -1 = unknown
	MemoryFreeBytes int64   // available memory; -1 = unknown
	Coordinate      *Coordinate
	// RoomBytes is what copies can take on the volume of an adapter: the free bytes plus those that the node's
	// copies use. Unlike FreeBytes, it stays the same while copies grow or move. 0 = unknown.
	RoomBytes int64
}

// Coordinate is a node's position in a space where distance is round-trip time: Vivaldi
// with height and adjustment (Dabek et al., SIGCOMM 2004; Ledlie et al., NSDI 2007). All
// values are in seconds.
type Coordinate struct {
	Vec        []float64
	Height     float64
	Adjustment float64
}

// Sample returns the node's sample, if there is one.
func (f Facts) Sample(node NodeID) (Sample, bool) {
	if f.Samples == nil {
		return Sample{}, false
	}
	return f.Samples.Get(node)
}

// RTT returns the estimated round-trip time between two nodes. ok is false if either has no
// coordinate yet.
func (f Facts) RTT(a, b NodeID) (rtt time.Duration, ok bool) {
	x, _ := f.Sample(a)
	y, _ := f.Sample(b)
	if x.Coordinate == nil || y.Coordinate == nil || len(x.Coordinate.Vec) != len(y.Coordinate.Vec) {
		return 0, false
	}
	return x.Coordinate.distance(y.Coordinate), true
}

// distance returns the Euclidean distance plus both heights, and plus both adjustments if
// the result stays positive.
func (c *Coordinate) distance(d *Coordinate) time.Duration {
	sum := 0.0
	for i := range c.Vec {
		sum += (c.Vec[i] - d.Vec[i]) * (c.Vec[i] - d.Vec[i])
	}
	seconds := math.Sqrt(sum) + c.Height + d.Height
	if adjusted := seconds + c.Adjustment + d.Adjustment; adjusted > 0 {
		seconds = adjusted
	}
	return time.Duration(seconds * float64(time.Second))
}
