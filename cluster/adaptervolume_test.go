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
		{"much later", readingTTLMin, nil, 0},
	} {
		now += step.after
		v.recordStatus("db", step.standing)
		if got := v.sample().RoomBytes; got != step.room {
			t.Errorf("%s: the room is %d, want %d", step.name, got, step.room)
		}
	}
}

// A measurement must count while no copy reports, never expire, and include the bytes of the silent copies.
func TestMeasuredVolume(t *testing.T) {
	var now time.Duration
	view := new(fsm.View)
	view.Usages = placement.TableOf(map[placement.NodeID]placement.Usage{"n1": {UsedBytes: 400}})
	cfg := Config{Node: "n1", Telemetry: telemetry.Unknown, Elapsed: func() time.Duration { return now }}
	v := newAdapterVolume(cfg, func() *fsm.View { return view })
	for _, free := range []int64{600, 0, 900} {
		v.recordMeasurement(uint64(free), true)
		now += readingTTLMax
		if s := v.sample(); s.FreeBytes != free || s.RoomBytes != free+400 {
			t.Errorf("with %d bytes free, the sample is %+v", free, s)
		}
	}
	v.recordStatus("db", &placement.Standing{Vitals: placement.Vitals{FreeBytes: new(uint64(7))}})
	if s := v.sample(); s.FreeBytes != 7 {
		t.Errorf("a copy reports 7 free bytes, but the sample is %+v", s)
	}
}

// Without measurements, the last reading must count for longer after each short stay of a copy, but not after a
// long one.
func TestVolumeIsRetriedMoreRarely(t *testing.T) {
	var now time.Duration
	cfg := Config{Node: "n1", Telemetry: telemetry.Unknown, Elapsed: func() time.Duration { return now }}
	view := new(fsm.View)
	view.Usages = placement.TableOf(map[placement.NodeID]placement.Usage{})
	v := newAdapterVolume(cfg, func() *fsm.View { return view })
	for _, minutes := range []struct{ stay, wait int }{{1, 2}, {1, 8}, {1, 32}, {1, 128}, {1, 360}, {60, 2}} {
		v.recordStatus("db", &placement.Standing{Vitals: placement.Vitals{FreeBytes: new(uint64(7))}})
		now += time.Duration(minutes.stay) * time.Minute
		v.sample()
		v.recordStatus("db", nil)
		waited := 0
		for v.sample().RoomBytes > 0 {
			now += time.Minute
			waited++
		}
		if waited != minutes.wait {
			t.Errorf("the reading counted for %d minutes, want %d", waited, minutes.wait)
		}
	}
}
