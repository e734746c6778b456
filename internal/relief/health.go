package relief

import (
	"fmt"
	"math"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Up to these limits a node is healthy. A queue of 1 means that the machine is just fully
// used.
const (
	queueWell  = 1.5
	memoryWell = 0.85
)

// QueueHealth is 1 up to a run queue of 1.5 per core, and falls linearly to 0 at 4.5. The
// range is wide, and samples are smoothed, so that short spikes do not matter.
func QueueHealth(queue float64) float64 { return ramp(queue, queueWell, 4.5) }

// MemoryHealth is 1 while at most 85 % of the memory is in use, and falls linearly to 0 at
// 100 %. Memory that is available to programs counts as free.
func MemoryHealth(used float64) float64 { return ramp(used, memoryWell, 1) }

// Readings is the run queue and the used share of the memory of a node; NaN is unknown.
type Readings struct{ queue, memory float64 }

// NoReadings returns unknown readings.
func NoReadings() Readings { return Readings{math.NaN(), math.NaN()} }

// readingsOf returns the readings in a sample. Invalid values become unknown.
func readingsOf(n *placement.Node, s placement.Sample) Readings {
	v := NoReadings()
	if s.Load >= 0 && !math.IsInf(s.Load, 0) {
		v.queue = s.Load
	}
	if m, _ := n.Capabilities.Get(placement.CapabilityMemoryBytes); m.IsNumber && m.Number > 0 && s.MemoryFreeBytes >= 0 {
		v.memory = 1 - min(float64(s.MemoryFreeBytes)/m.Number, 1)
	}
	return v
}

// Less subtracts the overload that even the healthiest node has. If all nodes are busy,
// none is better, and poor health must not hide differences in load.
func (v Readings) Less(least Readings) Readings {
	return Readings{v.queue - beyond(least.queue, queueWell), v.memory - beyond(least.memory, memoryWell)}
}

// beyond returns how far x is above bound, or 0, also for NaN.
func beyond(x, bound float64) float64 {
	if x > bound {
		return x - bound
	}
	return 0
}

// Least returns the lower reading of each kind, ignoring unknown ones.
func (v Readings) Least(w Readings) Readings {
	lesser := func(a, b float64) float64 {
		if math.IsNaN(a) || b < a {
			return b
		}
		return a
	}
	return Readings{lesser(v.queue, w.queue), lesser(v.memory, w.memory)}
}

// Health returns the worse of QueueHealth and MemoryHealth, ignoring unknown readings.
func (v Readings) Health() (value float64, known bool) {
	value = 1
	if !math.IsNaN(v.queue) {
		value, known = QueueHealth(v.queue), true
	}
	if !math.IsNaN(v.memory) {
		value, known = min(value, MemoryHealth(v.memory)), true
	}
	return value, known
}

// ramp is 1 up to from, 0 from end on, and linear in between.
func ramp(x, from, end float64) float64 {
	return min(max((end-x)/(end-from), 0), 1)
}

// Sampled returns the readings of a node.
func Sampled(n *placement.Node, facts placement.Facts) Readings {
	if s, known := facts.Sample(n.ID); known {
		return readingsOf(n, s)
	}
	return NoReadings()
}

// Overloads returns a function that says why a node is overloaded, or "" if it is not. A node becomes
// overloaded when the health of its run queue or memory is below the floor. It stays so, with the same
// cause, until it is known to be above the floor by the gap.
func Overloads(v *placement.View, facts placement.Facts) func(*placement.Node) (why string) {
	healthiest := NoReadings()
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		if n.Open() {
			healthiest = healthiest.Least(Sampled(n, facts))
		}
		return true
	})
	return func(n *placement.Node) string {
		readings := Sampled(n, facts)
		health, known := readings.Less(healthiest).Health()
		switch was := n.Condition(placement.ConditionOverloaded); {
		case was != nil && (!known || health < min(v.Config.ScoreFloor+v.Config.HysteresisGap, 1)):
			return was.Why
		case health < v.Config.ScoreFloor:
			return readings.Less(healthiest).worse(readings)
		}
		return ""
	}
}

// worse describes the reading of actual for which v has the lower health.
func (v Readings) worse(actual Readings) string {
	if math.IsNaN(v.queue) || MemoryHealth(v.memory) < QueueHealth(v.queue) {
		return fmt.Sprintf("its memory has been %.0f%% full", 100*actual.memory)
	}
	return fmt.Sprintf("its run queue has reached %.1f per core", actual.queue)
}

// String returns the known readings.
func (v Readings) String() string {
	var words []string
	if !math.IsNaN(v.queue) {
		words = append(words, fmt.Sprintf("run queue %.4g per core", v.queue))
	}
	if !math.IsNaN(v.memory) {
		words = append(words, fmt.Sprintf("%.1f%% of the memory in use", 100*v.memory))
	}
	return strings.Join(words, ", ")
}
