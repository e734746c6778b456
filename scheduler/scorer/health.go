package scorer

import (
	"math"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Up to these limits a node is healthy. A queue of 1 means that the machine is just fully
// used.
const (
	queueWell  = 1.5
	memoryWell = 0.85
)

// queueHealth is 1 up to a run queue of 1.5 per core, and falls linearly to 0 at 4.5. The
// range is wide, and samples are smoothed, so that short spikes do not matter.
func queueHealth(queue float64) float64 { return ramp(queue, queueWell, 4.5) }

// memoryHealth is 1 while at most 85 % of the memory is in use, and falls linearly to 0 at
// 100 %. Memory that is available to programs counts as free.
func memoryHealth(used float64) float64 { return ramp(used, memoryWell, 1) }

// healthReadings is a node's telemetry; NaN is unknown.
type healthReadings struct{ queue, memory float64 }

// noReadings returns unknown readings.
func noReadings() healthReadings { return healthReadings{math.NaN(), math.NaN()} }

// readingsOf returns the readings in a sample. Invalid values become unknown.
func readingsOf(n *placement.Node, s placement.Sample) healthReadings {
	v := noReadings()
	if s.Load >= 0 && !math.IsInf(s.Load, 0) {
		v.queue = s.Load
	}
	if m, _ := n.Capabilities.Get(placement.CapabilityMemoryBytes); m.IsNumber && m.Number > 0 && s.MemoryFreeBytes >= 0 {
		v.memory = 1 - min(float64(s.MemoryFreeBytes)/m.Number, 1)
	}
	return v
}

// less subtracts the overload that even the healthiest node has. If all nodes are busy,
// none is better, and poor health must not hide differences in load.
func (v healthReadings) less(least healthReadings) healthReadings {
	return healthReadings{v.queue - beyond(least.queue, queueWell), v.memory - beyond(least.memory, memoryWell)}
}

// beyond returns how far x is above bound, or 0, also for NaN.
func beyond(x, bound float64) float64 {
	if x > bound {
		return x - bound
	}
	return 0
}

// least returns the lower reading of each kind, ignoring unknown ones.
func (v healthReadings) least(w healthReadings) healthReadings {
	lesser := func(a, b float64) float64 {
		if math.IsNaN(a) || b < a {
			return b
		}
		return a
	}
	return healthReadings{lesser(v.queue, w.queue), lesser(v.memory, w.memory)}
}

// health returns the worse of queueHealth and memoryHealth, ignoring unknown readings.
func (v healthReadings) health() (value float64, known bool) {
	value = 1
	if !math.IsNaN(v.queue) {
		value, known = queueHealth(v.queue), true
	}
	if !math.IsNaN(v.memory) {
		value, known = min(value, memoryHealth(v.memory)), true
	}
	return value, known
}

// ramp is 1 up to from, 0 from end on, and linear in between.
func ramp(x, from, end float64) float64 {
	return min(max((end-x)/(end-from), 0), 1)
}
