package telemetry

import (
	"context"
	"errors"
	"maps"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Loads must reach the leader smoothed, and only if they have changed. After an error they are
// sent again, and a new leader gets all of them.
func TestLoadsAreSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, term, sent := time.Now(), uint64(1), map[placement.ChainID]int64{}
		var failure error
		var mu sync.Mutex // guards term, sent and failure
		l := NewLoads(LoadsConfig{
			Committed: func(chain placement.ChainID) (placement.Load, bool) {
				return placement.Load{Value: 7000}, chain == "known"
			},
			Monotonic: func() time.Duration { return time.Since(began) }, Logger: hclog.NewNullLogger(),
			Term: func() uint64 {
				mu.Lock()
				defer mu.Unlock()
				return term
			},
			Send: func(_ context.Context, loads map[placement.ChainID]int64) (uint64, error) {
				mu.Lock()
				defer mu.Unlock()
				if failure == nil {
					maps.Copy(sent, loads)
				}
				return term, failure
			},
		})
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- l.Run(ctx) }()
		report := func(chain placement.ChainID, load float64) {
			t.Helper()
			if err := l.Report(chain, load); err != nil {
				t.Fatal(err)
			}
		}
		wants := func(why string, want map[placement.ChainID]int64) {
			t.Helper()
			time.Sleep(LoadSendEvery)
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			if !maps.Equal(sent, want) {
				t.Errorf("%s: sent %v, want %v", why, sent, want)
			}
			clear(sent)
		}
		leader := func(newTerm uint64, err error) {
			mu.Lock()
			defer mu.Unlock()
			term, failure = newTerm, err
		}
		report("a", 10)
		report("b", 0)
		wants("first loads", map[placement.ChainID]int64{"a": 10_000, "b": 0})
		time.Sleep(LoadHalfLife - LoadSendEvery)
		report("a", 11)
		report("b", 100)
		wants("after half a life, one has changed", map[placement.ChainID]int64{"b": 50_000})
		wants("no change", nil)
		leader(1, errors.New("no leader"))
		report("c", 1)
		report("known", 70)
		wants("no leader", nil)
		leader(2, nil)
		all := map[placement.ChainID]int64{"a": 10_500, "b": 50_000, "c": 1_000, "known": 7_000}
		wants("a new leader", all)
		leader(3, nil)
		wants("a new leader, and no load has changed", all)

		time.Sleep(5 * LoadHalfLife)
		report("c", 3)
		wants("one reading after a long pause counts half", map[placement.ChainID]int64{"c": 2_000})

		for _, load := range []float64{-1, math.NaN(), math.Inf(1), 2e12} {
			if l.Report("a", load) == nil {
				t.Errorf("a load of %v was accepted", load)
			}
		}
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// A node has measured the load 100, and has a new reading after a pause.
func TestLoadAfterPause(t *testing.T) {
	for _, c := range []struct {
		name      string
		pause     time.Duration
		committed placement.Load
		reading   float64
		want      int64 // 0 = nothing is sent
	}{
		{"it rose under another owner", time.Minute, placement.Load{Value: 300_000, Owner: "n1"}, 400, 350_000},
		{"it fell under another owner", time.Minute, placement.Load{Value: 10_000, Owner: "n1"}, 10, 10_000},
		{"it has fallen back", time.Minute, placement.Load{Value: 300_000, Owner: "n1"}, 100, 100_000},
		{"the owner reports rarely", time.Minute, placement.Load{Value: 120_000, Owner: "n1"}, 200, 150_000},
		{"the chain has no owner", time.Minute, placement.Load{Value: 300_000}, 300, 200_000},
		{"there is no pause", 0, placement.Load{Value: 300_000, Owner: "n1"}, 300, 0},
	} {
		var now time.Duration
		committed := placement.Load{Value: 100_000}
		l := NewLoads(LoadsConfig{
			Committed: func(placement.ChainID) (placement.Load, bool) { return committed, true },
			Monotonic: func() time.Duration { return now },
		})
		if err := l.Report("a", 100); err != nil {
			t.Fatal(err)
		}
		l.markSent(l.unsentLoads())
		now += c.pause
		committed = c.committed
		if err := l.Report("a", c.reading); err != nil {
			t.Fatal(err)
		}
		if got := l.unsentLoads()["a"]; got != c.want {
			t.Errorf("%s: the node sends %d, want %d", c.name, got, c.want)
		}
	}
}
