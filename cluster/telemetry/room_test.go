package telemetry

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Space that an adapter's volume loses counts at once, and space that comes back only slowly.
func TestRoomFallsAtOnce(t *testing.T) {
	var s smoother
	roomy := placement.Sample{FreeBytes: 900, RoomBytes: 1000}
	s.add(roomy, 0)
	got := s.add(placement.Sample{FreeBytes: 10, RoomBytes: 110}, time.Second)
	if got.FreeBytes != 10 || got.RoomBytes != 110 {
		t.Errorf("after the volume has filled: %+v", got)
	}
	if got := s.add(roomy, 2*time.Second); got.RoomBytes > 200 {
		t.Errorf("a second after it was freed: %+v", got)
	}
}
