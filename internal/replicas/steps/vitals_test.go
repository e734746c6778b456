package steps_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/steps"
	"github.com/holdfast-cluster/holdfast/placement"
)

const mebi = 1 << 20

// following returns a rig whose copy is a replica of b under token 20.
func following(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, db)
	r.at.Token = 20
	r.grant("b", 20)
	r.expect(brief, "sealed 10", "replica 20 of b:1")
	return r
}

// filling returns a rig whose copy is the target of a move, and has no position yet.
func filling(t *testing.T) *rig {
	t.Helper()
	r := following(t)
	r.at = nil
	r.run(time.Second)
	r.holders[0].Phase = placement.Pulling
	r.holders[1].SizeBytes = 1000 * mebi
	r.moves = []placement.Move{{To: "a", ToEpoch: 6}}
	return r
}

// A busy primary keeps the chain and its step, and its replicas' lag does not grow.
func TestBusyPrimaryStays(t *testing.T) {
	r := serving(t)
	r.at.Offset = 110
	r.run(steps.Tick)
	lags := r.standing.Lags
	r.busy = true
	r.run(steps.Tick)
	r.repl.Members = append(r.repl.Members, placement.Member{Node: "d"})
	r.holders = append(r.holders, placement.Holder{Node: "d", Epoch: 8, Phase: placement.Pulling})
	r.expect(time.Minute)
	if s := r.standing; !r.serves() || s.Error != "" || s.Vitals.Busy < 59*time.Second || !slices.Equal(s.Lags, lags) {
		t.Fatalf("it serves: %t, and says %+v", r.serves(), s)
	}
	r.busy = false
	r.expect(time.Second, "primary 20 serve [b c d]")
	if busy := r.standing.Vitals.Busy; busy != 0 {
		t.Errorf("it is still busy, for %v", busy)
	}
}

// R1: a busy primary may not have detached a member, so it does not ask that it leave.
func TestBusyDetachesNobody(t *testing.T) {
	r := serving(t)
	r.busy = true
	r.holders[2].Phase = placement.Dropping
	r.run(time.Minute)
	if len(r.standing.Detached) > 0 {
		t.Errorf("%v may leave", r.standing.Detached)
	}
}

// R8: what a busy server said earlier is neither a lock-out nor a seal.
func TestBusyIsNoSeal(t *testing.T) {
	r := serving(t)
	r.busy = true
	r.run(time.Second)
	r.own.Yield = true
	r.expect(lease, "primary 20 [b c]")
	r.run(lease)
	if s := r.standing; s.Sealed != 0 || !strings.Contains(s.Error, "too busy") {
		t.Errorf("it says %+v", s)
	}
}

// A replica that is busy is neither sealed nor replaced.
func TestBusyReplicaStays(t *testing.T) {
	r := following(t)
	r.busy = true
	r.expect(2 * time.Minute)
	r.reports()
	if s := r.standing; s.Error != "" || s.Vitals.Busy < time.Minute {
		t.Errorf("it says %+v", s)
	}
}

// S8: a copy that advances extends the deadline of its move, ten times within it at most.
func TestProgressExtendsMove(t *testing.T) {
	r := filling(t)
	every := r.view().Config.MoveDeadline / 10
	for _, progress := range []uint64{500, 3} { // it changes, and need not grow
		r.health.Progress = progress
		r.run(time.Second)
		item := r.reports(placement.ReportPulling).Items[0]
		if item.BytesDone <= r.moves[0].BytesDone {
			t.Fatalf("%+v does not extend %+v", item, r.moves[0])
		}
		r.moves[0].BytesDone = item.BytesDone
		r.run(every)
		r.reports() // it stands still
	}
	r.health.Progress++
	r.health.SizeBytes = new(uint64(4 * mebi))
	r.run(time.Second)
	item := r.reports(placement.ReportPulling).Items[0]
	if item.BytesDone != 4*mebi || item.BytesTotal != 1000*mebi {
		t.Errorf("it reports %+v", item)
	}
	r.moves[0].BytesDone = item.BytesDone
	r.health.Progress++
	r.run(every / 2)
	r.reports()
}

// A copy whose steps fail is given up only once it has stopped advancing.
func TestProgressOutlastsFailures(t *testing.T) {
	r := filling(t)
	r.moves = nil
	r.fails = broken
	for range 10 {
		r.health.Progress++
		r.run(5 * time.Second)
		r.reports()
	}
	r.run(6 * time.Second)
	r.reports(placement.ReportFailed)
}

// A new copy that does not fit is refused as one without space. One that fitted at first is not.
func TestNewCopyNeedsRoom(t *testing.T) {
	r := filling(t)
	r.health.FreeBytes = new(uint64(900 * mebi))
	r.run(time.Second)
	if report := r.reports(placement.ReportFailed); !report.Items[0].NoSpace || report.NoSpace {
		t.Errorf("it reports %+v", report)
	}

	r = filling(t)
	for _, free := range []uint64{1200, 200} {
		r.health.FreeBytes = new(free * mebi)
		r.run(time.Second)
		r.reports()
	}
	r.health.FreeBytes = new(uint64(0))
	r.run(time.Second)
	if report := r.reports(placement.ReportFailed); !report.Items[0].NoSpace || report.NoSpace {
		t.Errorf("on a full volume, it reports %+v", report)
	}
}

// The verdict on a volume does not flap, and closes the node to new copies.
func TestSpace(t *testing.T) {
	r := following(t)
	for _, c := range []struct {
		free, size uint64
		want       placement.Space
	}{
		{70, 1, placement.SpaceEnough},
		{60, 1, placement.SpaceLow},
		{70, 1, placement.SpaceLow},
		{30, 1, placement.SpaceFull},
		{60, 1, placement.SpaceFull},
		{70, 1, placement.SpaceLow},
		{90, 1, placement.SpaceEnough},
		{90, 1000, placement.SpaceLow},
	} {
		r.health = holder.Health{FreeBytes: new(c.free * mebi), SizeBytes: new(c.size * mebi)}
		r.run(time.Second)
		report, due := r.set.Report()
		short := c.want != placement.SpaceEnough
		if got := r.standing.Vitals.Space; got != c.want || report.NoSpace != short || due != short {
			t.Fatalf("%+v: got %v, and the report %+v is due: %t", c, got, report, due)
		}
	}
}

// A replica has stopped applying if it stands still behind its position for long. Its seal still says so.
func TestNotApplying(t *testing.T) {
	r := following(t)
	for _, c := range []struct {
		applied uint64
		lasts   time.Duration
		want    bool
	}{
		{100, time.Minute, false},
		{50, 9 * time.Second, false},
		{51, 9 * time.Second, false},
		{51, 2 * time.Second, true},
	} {
		r.health.Applied = &c.applied
		r.run(c.lasts)
		if got := r.standing.Vitals.NotApplying; got != c.want {
			t.Fatalf("%+v: got %t", c, got)
		}
	}
	r.health.Applied = nil
	r.owner = placement.Owner{}
	r.repl.Seal = 20
	r.expect(time.Second, "sealed 20")
	if !r.standing.Vitals.NotApplying {
		t.Error("the seal has lost the verdict")
	}
}
