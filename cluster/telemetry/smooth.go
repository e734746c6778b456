package telemetry

import (
	"cmp"
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/smooth"
	"github.com/holdfast-cluster/holdfast/placement"
)

// HalfLife is the time after which a reading has lost half of its weight.
const HalfLife = 10 * time.Second

// movingAverage is an exponentially weighted moving average of readings at irregular times. A reading that comes dt
// after the last one has the weight 1 − 2^(−dt/HalfLife); the older ones share the rest. Unknown readings are
// ignored, but after averageMaxAge without a known reading, the average is unknown too.
type movingAverage struct {
	value     float64
	updatedAt time.Duration // time of the last known reading
	known     bool
}

// averageMaxAge is how long an average stays valid without a known reading.
const averageMaxAge = 15 * time.Second

// add adds a reading, or NaN if unknown, at a monotonic time.
func (a *movingAverage) add(reading float64, now time.Duration) {
	dt := max(now-a.updatedAt, 0)
	switch {
	case math.IsNaN(reading) || math.IsInf(reading, 0):
		a.known = a.known && dt <= averageMaxAge
		return
	case !a.known || dt > averageMaxAge:
		a.value = reading
	default:
		a.value += (reading - a.value) * smooth.Weight(dt, HalfLife)
	}
	a.updatedAt, a.known = now, true
}

// get returns the average, or NaN if it is unknown.
func (a *movingAverage) get() float64 {
	if !a.known {
		return math.NaN()
	}
	return a.value
}

// smoother smooths the readings of one node.
type smoother struct{ load, freeDisk, freeMemory, roomForCopies movingAverage }

// add adds readings taken at the same time and returns the averages.
func (s *smoother) add(reading placement.Sample, now time.Duration) placement.Sample {
	load := reading.Load
	if load < 0 {
		load = math.NaN()
	}
	s.load.add(min(load, loadMax), now)
	// A volume that fills fast must count as full at once. Only space that comes back is smoothed.
	if reading.RoomBytes > 0 && float64(reading.RoomBytes) < s.roomForCopies.get() {
		s.roomForCopies = movingAverage{}
	}
	if reading.RoomBytes > 0 && float64(reading.FreeBytes) < s.freeDisk.get() {
		s.freeDisk = movingAverage{}
	}
	s.freeDisk.add(bytesToFloat(reading.FreeBytes), now)
	s.freeMemory.add(bytesToFloat(reading.MemoryFreeBytes), now)
	s.roomForCopies.add(bytesToFloat(cmp.Or(reading.RoomBytes, -1)), now)
	return placement.Sample{
		Load: s.load.get(), FreeBytes: floatToBytes(s.freeDisk.get()), MemoryFreeBytes: floatToBytes(s.freeMemory.get()),
		RoomBytes: max(floatToBytes(s.roomForCopies.get()), 0),
	}
}

// bytesToFloat converts a number of bytes to a float; negative means unknown and becomes NaN.
func bytesToFloat(bytes int64) float64 {
	if bytes < 0 {
		return math.NaN()
	}
	return float64(min(bytes, bytesMax))
}

// floatToBytes is the inverse of bytesToFloat: NaN becomes -1.
func floatToBytes(value float64) int64 {
	if math.IsNaN(value) {
		return -1
	}
	return int64(value)
}

// Rounding and limits of published values.
const (
	loadStep = 1.0 / 64
	loadMax  = 1 << 16
	bytesMax = 1 << 60
	// bytesRoundingDivisor is the precision of byte values: they are rounded down by up to 1/64.
	bytesRoundingDivisor = 64
)

// sampleToPublish returns the sample to publish, given the last published sample and the current averages. A
// value stays the same while its average is within one rounding step of it, so that noise is not published.
func sampleToPublish(old, now placement.Sample) placement.Sample {
	return placement.Sample{
		Load:            loadToPublish(old.Load, now.Load),
		FreeBytes:       bytesToPublish(old.FreeBytes, now.FreeBytes),
		MemoryFreeBytes: bytesToPublish(old.MemoryFreeBytes, now.MemoryFreeBytes),
		RoomBytes:       max(bytesToPublish(cmp.Or(old.RoomBytes, -1), cmp.Or(now.RoomBytes, -1)), 0),
	}
}

func loadToPublish(old, now float64) float64 {
	if math.Abs(now-old) <= loadStep { // false if either is NaN
		return old
	}
	return math.Round(now/loadStep) * loadStep
}

func bytesToPublish(old, now int64) int64 {
	if now < 0 {
		return -1
	}
	step := int64(1)
	for step*2*bytesRoundingDivisor <= now {
		step *= 2
	}
	if old >= 0 && max(now-old, old-now) <= step {
		return old
	}
	return now / step * step
}

// sameSample reports whether two samples are equal.
func sameSample(a, b placement.Sample) bool {
	return (a.Load == b.Load || math.IsNaN(a.Load) && math.IsNaN(b.Load)) && a.RoomBytes == b.RoomBytes &&
		a.FreeBytes == b.FreeBytes && a.MemoryFreeBytes == b.MemoryFreeBytes && sameCoordinate(a.Coordinate, b.Coordinate)
}
