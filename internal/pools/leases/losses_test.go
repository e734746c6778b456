package leases

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// fleet returns a rig whose pool has had workers with these names for a while.
func fleet(t *testing.T, names ...string) *rig {
	r := newRig(t, fsm.PutPool{Pool: "p", Slots: 2 * len(names)})
	r.run(time.Second)
	r.join(names...)
	r.run(10 * time.Second)
	return r
}

func (r *rig) join(names ...string) (joined []*worker) {
	for _, name := range names {
		w := r.start("p", 1)[0]
		w.Join = &sessions.Join{Name: name}
		joined = append(joined, w)
	}
	return joined
}

// lapse lets a worker lose its lease, but not its session. It reports its chains one by one, with or without
// the reason.
func (r *rig) lapse(w *worker, says bool) {
	w.silent = true
	r.run(w.asked.Add(lease - step).Sub(r.Clock))
	r.reportLapse(w, says)
}

func (r *rig) reportLapse(w *worker, says bool) {
	v := r.view()
	v.OwnedOn(w.node()).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		s := release(w, v.Owner(id))
		if says {
			s.Released = nil
			s.Lapsed = []fsm.Ownership{{Chain: id, Token: v.Owner(id).Token}}
		}
		r.ask(s)
		r.Clock = r.Clock.Add(time.Millisecond)
		return true
	})
	w.silent = false
	r.run(2 * time.Second)
}

// stall lets a worker lose its session, learn that, and join again.
func (r *rig) stall(w *worker) *worker {
	w.silent = true
	r.until("it expires", 2*lease, r.gone(w))
	r.ask(w.Sync)
	r.ask(w.Sync)
	next := r.join(w.Join.Name)[0]
	r.run(2 * time.Second)
	return next
}

func (r *rig) losses() placement.Losses {
	return valueOr(r.view().Pool("p").Losses, placement.Losses{})
}

func (r *rig) wantLapses(want ...string) {
	r.t.Helper()
	var got []string
	for _, l := range r.losses().Lapses {
		got = append(got, fmt.Sprint(l.Name, ":", l.Count))
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("the lapses are %q, want %q", got, want)
	}
}

func (r *rig) wantMissing(count int, names ...string) {
	r.t.Helper()
	got := r.losses()
	if got.Missing != count || !slices.Equal(slices.Sorted(slices.Values(got.MissingNames)), names) {
		r.t.Fatalf("%d are missing: %q; want %d: %q", got.Missing, got.MissingNames, count, names)
	}
}

// W22: a worker is reported from its second lost lease on, however it shows that, also across sessions and leaders.
// That ends when it no longer loses any.
func TestW22Lapses(t *testing.T) {
	for name, lose := range map[string]func(*rig, *worker) *worker{
		"with the reason": func(r *rig, w *worker) *worker { r.lapse(w, true); return w },
		"without":         func(r *rig, w *worker) *worker { r.lapse(w, false); return w },
		"":                (*rig).stall,
	} {
		r := fleet(t, name, "sound")
		w := lose(r, r.workers[0])
		r.wantLapses()
		w = lose(r, w)
		r.wantLapses(name + ":2")
		r.elect()
		r.run(reportWithin)
		lose(r, w)
		r.wantLapses(name + ":3")
		r.run(lapseMemory + lossesSweep)
		r.wantLapses()
	}
}

// W22: a worker that stops is no longer reported.
func TestW22LapsesEndWithAStop(t *testing.T) {
	r := fleet(t, "a", "b")
	w := r.stall(r.stall(r.workers[0]))
	r.wantLapses("a:2")
	w.Stopping = true
	r.run(2 * time.Second)
	r.wantLapses()
}

// W22: outages of the servers, crashes, and one loss each of workers with the same name are no repeated loss.
func TestW22NoLapses(t *testing.T) {
	r := fleet(t, "a", "a", "a", "b")
	for range 3 {
		r.elect()
		r.reportLapse(r.workers[0], true)
		r.run(10 * time.Second)
	}
	w := r.workers[3]
	for range 3 {
		r.elect()
		w = r.stall(w)
	}
	for range 3 {
		w.silent = true
		r.until("it expires", 2*lease, r.gone(w))
		w = r.join("b")[0]
		r.run(2 * time.Second)
	}
	for _, w := range r.workers[:3] {
		r.stall(w)
	}
	r.wantLapses()
}

// W22: after an outage of the servers, those workers are missing that neither return nor are replaced. A restart
// of another one, and a failover, change nothing.
func TestW22MissingAfterTheServers(t *testing.T) {
	r := fleet(t, "a", "b", "c", "d", "e", "f", "g")
	stop(r.workers[6:])
	r.step()
	silence(r.workers[:4], true)
	r.elect()
	r.step()
	r.join("d") // before its old session expires
	r.run(lease + 2*time.Second)
	r.wantMissing(3, "a", "b", "c")

	r.elect()
	r.run(2 * lease)
	stop(r.workers[4:5])
	r.run(time.Second)
	r.join("e2")
	r.workers[5].silent = true
	r.join("f")
	r.run(2 * lease)
	r.wantMissing(3, "a", "b", "c")

	r.join("b", "new")
	r.run(2 * time.Second)
	r.wantMissing(1, "a", "c")
	r.join("newer")
	r.run(2 * time.Second)
	r.wantMissing(0)
}

// W22: workers that fall silent together are missing, for a limited time. One that dies alone is not, nor is one
// that was restarted just before a failover.
func TestW22MissingAfterTheNetwork(t *testing.T) {
	r := fleet(t, "a", "b", "c", "d", "e", "f")
	r.workers[5].silent = true
	r.run(2 * lease)
	r.workers[4].silent = true
	r.join("e")
	r.run(time.Second)
	r.elect()
	r.run(2 * lease)
	r.wantMissing(0)

	silence(r.workers[:3], true)
	r.run(2 * lease)
	r.wantMissing(3, "a", "b", "c")
	r.join("a")
	r.run(2 * time.Second)
	r.wantMissing(2, "b", "c")
	r.run(missingFor)
	r.wantMissing(0)
}

// W22: a worker is missing also if the brake has kept its session until the others were back.
func TestW22MissingAfterTheBrake(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", Slots: 10, OnSilence: placement.SilenceContinue})
	r.join("a", "b", "c", "d", "e", "f", "g", "h", "i", "j")
	r.run(10 * time.Second)
	silence(r.workers, true)
	r.run(2 * lease)
	silence(r.workers[1:], false)
	r.run(placement.BrakeTime)
	r.wantMissing(1, "a")
}
