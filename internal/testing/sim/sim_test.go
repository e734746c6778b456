package sim

import (
	"bufio"
	"fmt"
	"maps"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// swept is how many seeds a sweep tries, besides those that failed once.
const swept = 3900

// TestSim simulates seeded histories with faults. Every invariant must hold after
// every operation, and at the end the cluster must heal and be quiet.
// HOLDFAST_SEED=n repeats one seed, HOLDFAST_SEEDS=n tries n from a random one on.
func TestSim(t *testing.T) {
	var failed []uint64
	first, count := sweep.Asked(t)
	if count == 0 {
		first, count = 1, uint64(sweep.Seeds(30, swept))
		failed = regressions(t)
	}
	t.Logf("seeds %v, then %d to %d; one repeats with: make sim SEED=n", failed, first, first+count-1)
	all := slices.Clone(failed)
	for i := range count {
		all = append(all, first+i)
	}
	sum := mustSimulate(t, Options{}, all)
	if count >= swept {
		for _, kind := range kinds {
			if sum.faults[kind] == 0 {
				t.Errorf("no seed injected: %s", kind)
			}
		}
	}
}

// A new chain adopts a copy with wrong bytes. That is no loss, even if the check comes before the node has read it.
func TestUnreadCopyIsNoLoss(t *testing.T) {
	mustSimulate(t, Options{Judged: true}, []uint64{3801219492164523293})
}

// A new chain adopts an upload that was never committed, from a dead node whose disk was replaced. That is no loss.
func TestUploadOnReplacedDiskIsNoLoss(t *testing.T) {
	mustSimulate(t, Options{Judged: true}, []uint64{861834924596657346})
}

// S13: the plan of a deposed leader is committed after the new leader has superseded a process. It must not bring the
// old leader's clock along, or the lease of that process would end too early.
func TestLatePlanDoesNotAdvanceTime(t *testing.T) {
	mustSimulate(t, Options{Judged: true}, []uint64{1575390105469365772})
}

// An operator purges the only copy of a chain's data, which stays on the disk beside a kept upload. The chain need not
// get its copies back.
func TestPurgedCopyRefillsNothing(t *testing.T) {
	mustSimulate(t, Options{Judged: true}, []uint64{2021700694412911480})
}

// A chain must still get its copies back if it has a holder, a hash, or a copy that was not purged.
func TestHasOnlyPurgedCopies(t *testing.T) {
	for _, test := range []struct {
		name    string
		sha     string
		holders []placement.Holder
		purges  int // of the two copies
		want    bool
	}{
		{"both are purged", "", nil, 2, true},
		{"one is purged", "", nil, 1, false},
		{"the data has a hash", "abc", nil, 2, false},
		{"a restore has brought a holder back", "", []placement.Holder{{Node: "n1"}}, 2, false},
	} {
		data := holder.Copy{Chain: "a", Epoch: 5, SHA256: test.sha, SizeBytes: existingMin}
		w := &World{purged: map[orphan]bool{}}
		for i, id := range []placement.NodeID{"n1", "n2"} {
			w.nodes = append(w.nodes, &node{id: id, disk: []holder.Copy{data}})
			w.purged[orphan{id, data.Chain, data.Epoch}] = i < test.purges
		}
		content := &placement.Content{SHA256: data.SHA256, Size: data.SizeBytes}
		chain := &placement.Chain{ID: "a", Content: content, Holders: test.holders}
		if got := w.hasOnlyPurgedCopies(chain); got != test.want {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
	}
}

// With a node as the leader, each of its verdicts must follow from a fault, lasting faults must be found, and every
// kind of verdict must occur. It takes a quarter of the seeds that TestSim is asked for.
func TestSimVerdicts(t *testing.T) {
	first, count := sweep.Asked(t)
	asked := count > 0
	count = (count + 3) / 4
	if !asked {
		first, count = 1, uint64(sweep.Seeds(40, swept/20))
	}
	var all []uint64
	for i := range count {
		all = append(all, first+i)
	}
	sum := mustSimulate(t, Options{Judged: true}, all)
	for _, kind := range []string{
		"slow-disk begins", "slow-disk ends", "slow-link begins", "slow-link ends", "service begins", "service ends",
		"leader slow", "leader isolated", "leader failing", "leader unreachable", "leader stalled",
		"silent node spared", "process superseded", "old process refused",
		"voters: promote", "voters: demote", "voters: remove", "voters: transfer", "level raised", "outage",
		"heartbeat rises", "heartbeat falls", "heartbeat of the election kept", "slow minority ignored",
	} {
		if !asked && sum.verdicts[kind] == 0 {
			t.Errorf("in no seed: %s", kind)
		}
	}
}

// mustSimulate runs seeds, and ends the test with the log of one that fails.
func mustSimulate(t *testing.T, o Options, seeds []uint64) *summary {
	t.Helper()
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // the worlds are small and short-lived
	sum := simulate(o, seeds)
	t.Log(sum)
	if sum.err != nil {
		o.Seed = sum.seed
		o.Trace = true
		w := New(o)
		err := w.Run()
		log := w.Log()
		t.Fatalf("%s\n%v\nrepeat with: make sim SEED=%d", strings.Join(log[max(0, len(log)-150):], "\n"), err, sum.seed)
	}
	return sum
}

// TestSeedRepeats runs a seed twice; the state at the end must be the same, byte
// for byte.
func TestSeedRepeats(t *testing.T) {
	for seed := range uint64(sweep.Seeds(2, 5)) {
		var hashes []string
		for range 2 {
			w := New(Options{Seed: seed, Judged: seed%2 == 1})
			if err := w.Run(); err != nil {
				t.Fatal(err)
			}
			hash, err := w.Hash()
			if err != nil {
				t.Fatal(err)
			}
			hashes = append(hashes, fmt.Sprint(hash, w.Elapsed(), w.Index, w.Faults))
		}
		if hashes[0] != hashes[1] {
			t.Errorf("seed %d ended differently:\n%s\n%s", seed, hashes[0], hashes[1])
		}
	}
}

// kinds are the faults that must strike somewhere in a full run.
var kinds = []string{
	"crash", "restart", "disk replaced", "node cut off", "node left", "node changed", "role changed",
	"leader change", "pass skipped", "leader paused", "plan late", "plan repeated", "hold ignored",
	"probes fail", "proposal lost", "commit slow", "proposal timed out",
	"batch of a deposed leader", "entry of an older term", "wall clock wrong", "node's clock wrong",
	"report lost", "report late", "report repeated", "reports reordered", "inventory in parts", "view stale", "node busy",
	"pull slow", "pull stalled", "pull failed", "put", "put lost", "put late",
	"no scorer", "random scorer", "scorer that refuses", "scorer late",
	"command repeated", "configuration changed", "freeze", "forced move", "node drained or cordoned", "node weight changed",
	"chain uses a resource", "chain isolated", "copy grown",
	"maintenance", "maintenance ended", "planned stop",
	"node removed", "data loss allowed", "chain created", "chain changed", "chain deleted", "chain created again", "orphan purged",
	"restored replica leads", "snapshot restored", "founded at level 1", "level raised",
	"hand-over", "lease ended", "lease expired", "release lost", "release late", "service gave up",
	"owner's view stale", "renewal not confirmed", "renewal lost", "end of a process not proven", "put without the owner's token",
	"existing data", "existing data found late", "origin damaged",
	"false ready", "wrong successor", "copy chosen", "put without a live copy",
	"chain undeleted", "chain reverted", "versions purged", "grace changed", "last copies lost", "end of the log lost",
	"scores pushed", "scores renewed", "scores cleared", "scores expired", "evict_after changed",
}

// summary is what many worlds have lived through.
type summary struct {
	seeds     int
	simulated time.Duration // simulated
	owned     time.Duration // part of it with services that own chains
	took      time.Duration
	commits   uint64
	faults    map[string]int
	decisions map[string]int
	verdicts  map[string]int
	seed      uint64 // the first that failed
	err       error
}

func (s *summary) add(w *World) {
	s.seeds++
	s.simulated += w.Elapsed()
	if w.serves {
		s.owned += w.Elapsed()
	}
	s.commits += w.Index
	for kind, n := range w.Faults {
		s.faults[kind] += n
	}
	for kind, n := range w.Verdicts {
		s.verdicts[kind] += n
	}
	for kind, n := range w.Decisions() {
		s.decisions[kind] += n
	}
}

// String is the summary for people.
func (s *summary) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d seeds, %.0f cluster hours, %.0f of them with owners, %d commits, %v\n", s.seeds, s.simulated.Hours(), s.owned.Hours(), s.commits, s.took.Round(time.Second))
	for _, part := range []struct {
		name   string
		counts map[string]int
	}{{"injected", s.faults}, {"decided", s.decisions}, {"judged", s.verdicts}} {
		fmt.Fprintf(&b, "%s:", part.name)
		for _, kind := range slices.Sorted(maps.Keys(part.counts)) {
			fmt.Fprintf(&b, " %s %d,", kind, part.counts[kind])
		}
		b.WriteString("\n")
	}
	return b.String()
}

// simulate runs the worlds of all seeds, each on one goroutine, as many at once as
// there are processors. After a failure no new one is begun.
func simulate(o Options, all []uint64) *summary {
	began := time.Now()
	sum := &summary{faults: map[string]int{}, decisions: map[string]int{}, verdicts: map[string]int{}}
	var mu sync.Mutex
	var next atomic.Int64
	var done sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		done.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(all)); i = next.Add(1) - 1 {
				o := o
				o.Seed = all[i]
				w := New(o)
				err := w.Run()
				mu.Lock()
				sum.add(w)
				if err != nil && sum.err == nil {
					sum.seed, sum.err = all[i], err
					next.Store(int64(len(all)))
				}
				mu.Unlock()
			}
		})
	}
	done.Wait()
	sum.took = time.Since(began)
	return sum
}

// regressions reads testdata/seeds.txt.
func regressions(t *testing.T) []uint64 {
	t.Helper()
	f, err := os.Open("testdata/seeds.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var list []uint64
	for lines := bufio.NewScanner(f); lines.Scan(); {
		words := strings.Fields(lines.Text())
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		n, err := strconv.ParseUint(words[0], 10, 64)
		if err != nil {
			t.Fatalf("testdata/seeds.txt: %v", err)
		}
		list = append(list, n)
	}
	return list
}
