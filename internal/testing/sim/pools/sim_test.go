package pools

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
)

// faulty is how long faults strike in one run.
const faulty = 10 * time.Minute

// In seeded histories with faults, no chain of a pool with on_silence stop may ever have two owners, no
// token may go back, and at the end every chain must have an owner. HOLDFAST_SEED=n repeats one seed, and
// HOLDFAST_DAYS=n simulates that many days with faults, from a random seed on.
func TestSimPools(t *testing.T) {
	sum, count := mustSimulate(t, Unscored, sweep.Seeds(4, 150))
	if count < 100 {
		return
	}
	for _, f := range New(Options{}).allFaults() {
		if sum.Faults[f.name] == 0 {
			t.Errorf("no seed injected: %s", f.name)
		}
	}
	if sum.Overlaps == 0 {
		t.Error("no worker with on_silence continue has overlapped with its successor: the check sees nothing")
	}
}

// The same must hold in pools that a scorer places, where the scorer must also have its way. Each of its decisions
// must occur. Each kind of scorer gets a quarter of HOLDFAST_DAYS.
func TestSimPoolsWithScorer(t *testing.T) {
	for name, scoring := range map[string]Scoring{"built-in": BuiltIn, "opinions": Opinions} {
		t.Run(name, func(t *testing.T) {
			sum, count := mustSimulate(t, scoring, sweep.Seeds(5, 30))
			for _, kind := range []string{"advice", "evicted for balance"} {
				if count > 1 && sum.Decisions[kind] == 0 {
					t.Errorf("in no seed: %s", kind)
				}
			}
		})
	}
}

// mustSimulate runs the seeds that were asked for, or else the first ones. It ends the test if one fails.
func mustSimulate(t *testing.T, scoring Scoring, seeds int64) (_ Totals, count uint64) {
	t.Helper()
	first, count := uint64(1), uint64(seeds)
	if days, ok := sweep.Number(t, "HOLDFAST_DAYS"); ok {
		first, count = rand.Uint64N(1<<62), days*uint64(24*time.Hour/faulty)
		if scoring != Unscored {
			count /= 4
		}
	}
	if seed, ok := sweep.Number(t, "HOLDFAST_SEED"); ok {
		first, count = seed, 1
	}
	sum, failed := simulate(scoring, first, count)
	if len(failed) > 0 {
		w := New(Options{Seed: slices.Min(failed), Faulty: faulty, Scoring: scoring, Trace: true})
		err := w.Run()
		log := strings.Join(w.Log()[max(len(w.Log())-80, 0):], "\n")
		t.Fatalf("%s\n%v\nrepeat with: make sim-pools SEED=%d", log, err, w.Seed)
	}
	t.Logf("seeds %d to %d\n%s", first, first+count-1, summary(sum, count))
	return sum, count
}

// A seed must repeat its run, or a failure could not be examined.
func TestSeedRepeats(t *testing.T) {
	for _, scoring := range []Scoring{Unscored, BuiltIn, Opinions} {
		var logs [2][]string
		for i := range logs {
			w := New(Options{Seed: 4, Faulty: time.Minute, Scoring: scoring, Trace: true})
			if err := w.Run(); err != nil {
				t.Fatal(err)
			}
			logs[i] = w.Log()
		}
		if diff := cmp.Diff(logs[0], logs[1]); diff != "" {
			t.Errorf("two runs with scoring %d have logs that differ:\n%s", scoring, diff)
		}
	}
}

// simulate runs seeds on all processors. After a failure, no new one is begun.
func simulate(scoring Scoring, first, count uint64) (sum Totals, failed []uint64) {
	sum = Totals{Faults: map[string]int{}, Decisions: map[string]int{}}
	var mu sync.Mutex
	var runs sync.WaitGroup
	next := first
	for range runtime.GOMAXPROCS(0) {
		runs.Go(func() {
			mu.Lock()
			defer mu.Unlock()
			for len(failed) == 0 && next < first+count {
				w := New(Options{Seed: next, Faulty: faulty, Scoring: scoring})
				next++
				mu.Unlock()
				err := w.Run()
				if mu.Lock(); err != nil {
					failed = append(failed, w.Seed)
				}
				add(&sum, w.Totals)
			}
		})
	}
	runs.Wait()
	return sum, failed
}

func add(sum *Totals, more Totals) {
	sum.Simulated, sum.Starts, sum.Overlaps = sum.Simulated+more.Simulated, sum.Starts+more.Starts, sum.Overlaps+more.Overlaps
	for kind, n := range more.Faults {
		sum.Faults[kind] += n
	}
	for kind, n := range more.Decisions {
		sum.Decisions[kind] += n
	}
}

// summary describes runs of which none has failed.
func summary(sum Totals, runs uint64) string {
	var kinds strings.Builder
	faults := 0
	for _, kind := range slices.Sorted(maps.Keys(sum.Faults)) {
		faults += sum.Faults[kind]
		fmt.Fprintf(&kinds, "%10d %s\n", sum.Faults[kind], kind)
	}
	return fmt.Sprintf("%s%.2f days, %.2f of them with faults; %d faults; %d grants, of which workers started %d\n"+
		"overlaps: 0 with on_silence stop, %d with continue; tokens that went back: 0",
		&kinds, sum.Simulated.Hours()/24, float64(runs)*faulty.Hours()/24,
		faults, sum.Decisions["owner grant"], sum.Starts, sum.Overlaps)
}
