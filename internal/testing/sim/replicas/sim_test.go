package replicas

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// swept is how many seeds a sweep tries.
const swept = 120

// R1 to R11: in seeded histories with faults, no confirmed write may be lost, no two primaries may confirm, and at the
// end every chain must be whole. HOLDFAST_SEED=n repeats one seed, HOLDFAST_SEEDS=n tries n from a random one on.
// With CHAIN=id, the log of a failure has each change of that chain.
func TestSimReplicas(t *testing.T) {
	first, count := sweep.Asked(t)
	if count == 0 {
		first, count = 1, uint64(sweep.Seeds(6, swept))
	}
	sum, failures := map[string]int{}, 0
	for seed := first; seed < first+count && failures < 5; seed++ {
		w := New(Options{Seed: seed})
		if w.Run() != nil {
			w = New(Options{Seed: seed, Trace: true, Follow: placement.ChainID(os.Getenv("CHAIN"))})
			err := w.Run()
			log := w.Log()
			if count > 1 {
				log = log[max(len(log)-80, 0):]
			}
			t.Errorf("%s\n%v\nrepeat with: make sim-replicas SEED=%d", strings.Join(log, "\n"), err, seed)
			failures++
		}
		for name, n := range w.Counts {
			sum[name] += n
		}
	}
	t.Logf("seeds %d to %d: %v", first, first+count-1, sum)
	wanted := []string{"writes confirmed", "operator needed", "grant chosen", "grant successor", "members entered", "members detached"}
	wanted = append(wanted,
		"deleted", "undeleted", "pool deleted", "kind changed", "chain purged", "versions purged", "orphan purged",
		"reverted to deleted", "reverted to left-behind", "reverted to foreign", "stopped", "set aside",
		"adopted: database", "adopted: stored", "file erased: purged", "file erased: expired",
		"new cluster without a snapshot", "restored before nodes join", "restored after nodes join", "went forward",
	)
	wanted = append(wanted, "renewed directly", "machines turned off")
	for _, k := range []kind{database, stored, external, owned, slot, onDemand} {
		wanted = append(wanted, "created: "+string(k))
	}
	for _, why := range []excuse{surplus, purged, expired, gaveWay, previewed} {
		wanted = append(wanted, "erased: "+string(why))
	}
	w := New(Options{})
	for _, f := range slices.Concat(w.allFaults(), w.procedures(), w.silences()) {
		wanted = append(wanted, f.name)
	}
	for _, name := range wanted {
		if count >= swept && failures == 0 && sum[name] == 0 {
			t.Errorf("in no seed: %s", name)
		}
	}
}

// R2: the checks must notice a leader that takes the position of a copy that has not sealed for a seal.
func TestSimNoticesMissingSeals(t *testing.T) {
	trusting := func(v *placement.View, standings placement.Standings) placement.Standings {
		return func(chain placement.ChainID, node placement.NodeID) *placement.Standing {
			s := standings(chain, node)
			if s != nil {
				s = new(*s)
				s.Sealed = v.Replication(chain).Seal
			}
			return s
		}
	}
	for seed := range uint64(swept) {
		err := New(Options{Seed: seed, Tamper: trusting}).Run()
		if err != nil && (strings.Contains(err.Error(), ": kept: ") || strings.Contains(err.Error(), ": one-primary: ")) {
			t.Log(err)
			return
		}
	}
	t.Error("no write was lost")
}

// R10: the checks must notice a preview that says "kept" of a copy that is then overwritten.
func TestSimNoticesAFalsePreview(t *testing.T) {
	hopeful := func(_ *placement.View, standings placement.Standings) placement.Standings {
		return func(chain placement.ChainID, node placement.NodeID) *placement.Standing {
			s := standings(chain, node)
			if s != nil {
				s = new(*s)
				s.SetsAside = true
			}
			return s
		}
	}
	for seed := uint64(110); seed < 110+swept; seed++ { // few seeds overwrite confirmed writes
		err := New(Options{Seed: seed, Tamper: hopeful}).Run()
		if err != nil && strings.Contains(err.Error(), ": erased: ") {
			t.Log(err)
			return
		}
	}
	t.Error("nothing was overwritten")
}

// A seed must repeat its run, or a failure could not be examined.
func TestSeedRepeats(t *testing.T) {
	a, b := New(Options{Seed: 4, Trace: true}), New(Options{Seed: 4, Trace: true})
	if errA, errB := a.Run(), b.Run(); errA != nil || errB != nil {
		t.Fatal(errA, errB)
	}
	if !slices.Equal(a.Log(), b.Log()) || !maps.Equal(a.Counts, b.Counts) {
		t.Errorf("two runs have logs of %d and %d lines that differ", len(a.Log()), len(b.Log()))
	}
}

// Two running servers whose chains have swapped their port labels must go on. A stopped one cannot start.
func TestSimSwappedPorts(t *testing.T) {
	n := new(node)
	a, b := &server{node: n, bound: "6401"}, &server{node: n, bound: "6402"}
	n.servers = []*server{a, b}
	if !a.bind("6402") || !b.bind("6401") {
		t.Error("a running server fails")
	}
	a.stop()
	if a.bind("6402") {
		t.Error("a server has started at a port that is in use")
	}
}

// S30: a service creates a forgotten chain again, which adopts an upload that was never committed. The confirmed
// content beside it must not expire.
func TestAdoptedUploadErasesNothing(t *testing.T) {
	if err := New(Options{Seed: 4190809334050734769}).Run(); err != nil {
		t.Error(err)
	}
}

// S30: after every log is lost, a chain goes forward, or is reverted, before any node has listed its content. When a
// late node does, that content must stay for the whole grace.
func TestLateCopyGetsWholeGrace(t *testing.T) {
	for _, seed := range []uint64{1141539625627230980, 1141539625627231364} {
		if err := New(Options{Seed: seed}).Run(); err != nil {
			t.Error(err)
		}
	}
}
