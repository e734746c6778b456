package relief

import (
	"math"
	"testing"

	"pgregory.net/rapid"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Health must be the worst known reading. The test draws samples, including invalid
// numbers.
func TestHealthIsTheWorst(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := &placement.Node{Capabilities: placement.Capabilities{{Key: placement.CapabilityMemoryBytes, Number: 1000, IsNumber: true}}}
		odd := rapid.SampledFrom([]float64{math.NaN(), math.Inf(1), math.Inf(-1), -1, math.Copysign(0, -1), 1e308})
		s := placement.Sample{
			Load:            rapid.OneOf(odd, rapid.Float64Range(0, 6)).Draw(t, "queue"),
			MemoryFreeBytes: rapid.SampledFrom([]int64{-1, 0, 30, 100, 400, 5000}).Draw(t, "free"),
		}
		both, known := readingsOf(n, s).Health()
		if both < 0 || both > 1 || math.IsNaN(both) {
			t.Fatalf("health is %v", both)
		}
		cpu, cpuKnown := readingsOf(&placement.Node{}, s).Health()
		s.Load = math.NaN()
		memory, memoryKnown := readingsOf(n, s).Health()
		if want := min(cpu, memory); both != want || known != (cpuKnown || memoryKnown) {
			t.Errorf("health is %v (%v), want %v (%v, %v)", both, known, want, cpuKnown, memoryKnown)
		}
	})
}
