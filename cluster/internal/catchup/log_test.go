package catchup

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A log of 1000 entries must keep those of a follower at index 100 only while this server leads, the
// follower answers and they are within the bound. Conflicting entries must always go.
func TestDeleteRange(t *testing.T) {
	for _, c := range []struct {
		name             string
		term, affordable uint64
		silent           time.Duration
		from, to         uint64
		first, last      uint64
	}{
		{"needed", 2, 900, 0, 1, 800, 100, 1000},
		{"not needed", 2, 900, 0, 1, 50, 51, 1000},
		{"restarting", 2, 900, keepEntriesFor, 1, 800, 100, 1000},
		{"dead", 2, 900, keepEntriesFor + time.Second, 1, 800, 801, 1000},
		{"beyond the bound", 2, 899, 0, 1, 800, 801, 1000},
		{"deposed", 0, 900, 0, 1, 800, 801, 1000},
		{"later term", 3, 900, 0, 1, 800, 801, 1000},
		{"conflict", 2, 900, 0, 990, 1000, 1, 989},
	} {
		synctest.Test(t, func(t *testing.T) {
			log := &Log{
				LogStore: raft.NewInmemStore(), Tracker: new(Tracker),
				Term:       func() uint64 { return c.term },
				Affordable: func() (uint64, error) { return c.affordable, nil },
			}
			for i := range uint64(1000) {
				if err := log.StoreLog(&raft.Log{Index: i + 1}); err != nil {
					t.Fatal(err)
				}
			}
			asked := &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 100}
			log.Tracker.Appended("a", asked, &raft.AppendEntriesResponse{Success: true}, 0, 1000)
			time.Sleep(c.silent)
			err := log.DeleteRange(c.from, c.to)
			first, _ := log.FirstIndex()
			last, _ := log.LastIndex()
			if err != nil || first != c.first || last != c.last {
				t.Errorf("%s: the log has %d to %d, want %d to %d: %v", c.name, first, last, c.first, c.last, err)
			}
		})
	}
}
