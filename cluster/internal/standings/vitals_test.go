package standings

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Each change of a copy's health reaches the leader, and wakes it only if it may act on it.
func TestVitalsArrive(t *testing.T) {
	withLink(t, []placement.ChainID{"c"}, func(l *link) {
		s := placement.Standing{ID: "id", Sealed: 5}
		l.Tell("c", new(s))
		l.counts()
		for i, c := range []struct {
			change func()
			news   int
		}{
			{func() { s.Unproven = at(5, 1) }, 1},
			{func() { s.Vitals.Busy = time.Second }, 1},
			{func() { s.Vitals.Space = placement.SpaceLow }, 1},
			{func() { s.Vitals.NotApplying = true }, 1},
			{func() { s.Vitals.Busy = time.Minute }, 0},
			{func() { s.Vitals.FreeBytes = new(uint64(0)) }, 0},
			{func() { s.Vitals.SizeBytes = new(uint64(2)) }, 0},
			{func() { s.Vitals.Applied = new(uint64(3)) }, 0},
			{func() { s.Vitals.Progress = 4 }, 0},
			{func() { s.Vitals.Warning = "fsync was off" }, 0},
		} {
			c.change()
			l.Tell("c", new(s))
			time.Sleep(sendEvery)
			synctest.Wait()
			l.expect("c", &s)
			if _, news := l.counts(); news != c.news {
				l.t.Errorf("change %d: %d requests with news, want %d", i, news, c.news)
			}
		}
	})
}
