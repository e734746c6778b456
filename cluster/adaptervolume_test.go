package cluster

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/telemetry"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The room on a volume must fall with other files, but not with a full copy, and outlast the last copy for a while.
func TestAdapterVolume(t *testing.T) {
	var now time.Duration
	view := new(fsm.View)
	view.Usages = placement.TableOf(map[placement.NodeID]placement.Usage{"n1": {UsedBytes: 400}})
	cfg := Config{Node: "n1", Telemetry: telemetry.Unknown, Elapsed: func() time.Duration { return now }}
	v := newAdapterVolume(cfg, func() *fsm.View { return view })
	report := func(free, progress uint64) *placement.Standing {
		vitals := placement.Vitals{FreeBytes: &free, SizeBytes: new(uint64(400)), Progress: progress}
		return &placement.Standing{Vitals: vitals}
	}
	for _, step := range []struct {
		name     string
		after    time.Duration
		standing *placement.Standing
		room     int64
	}{
		{"the adapter says nothing", 0, &placement.Standing{}, 0},
		{"first report", time.Second, report(600, 0), 1000},
		{"a full copy arrives", time.Second, report(250, 1), 1000},
		{"more is taken than the copy explains", time.Second, report(100, 2), 900},
		{"the space does not come back", time.Minute, report(100, 2), 500},
		{"the last copy is gone", time.Minute, nil, 500},
		{"much later", volumeReadingTTL, nil, 0},
	} {
		now += step.after
		v.recordStatus("db", step.standing)
		if got := v.sample().RoomBytes; got != step.room {
			t.Errorf("%s: the room is %d, want %d", step.name, got, step.room)
		}
	}
}
