package replicas

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
)

// R1 to R10 must also hold while servers are busy, stop applying, and run out of space. This takes a
// quarter as many seeds as TestSimReplicas.
func TestSimReplicasWithHealth(t *testing.T) {
	first, count := sweep.Asked(t)
	if count == 0 {
		first, count = 0, uint64(sweep.Seeds(12, swept))
	}
	count = (count + 3) / 4
	var busy, full int
	for seed := first; seed < first+count; seed++ {
		w := New(Options{Seed: seed, Health: true})
		if w.Run() != nil {
			w = New(Options{Seed: seed, Health: true, Trace: true})
			err := w.Run()
			log := w.Log()
			t.Fatalf("%s\n%v", strings.Join(log[max(len(log)-80, 0):], "\n"), err)
		}
		busy += w.Counts["busy"]
		full += w.Counts["full"]
	}
	if (first == 0 || count >= swept/4) && (busy == 0 || full == 0) {
		t.Errorf("%d steps found a busy server, and %d a full volume", busy, full)
	}
}
