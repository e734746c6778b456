package sim

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// The first seeds with pushed scores must do all that can happen to a table, and move a copy because of one.
func TestScoresAreSimulated(t *testing.T) {
	missing := map[string]bool{
		"scores pushed": true, "scores renewed": true, "scores cleared": true, "scores expired": true, "move": true,
	}
	for seed := uint64(1); seed < 200 && len(missing) > 0; seed += pushingEvery {
		w := New(Options{Seed: seed})
		if err := w.Run(); err != nil {
			t.Fatal(err)
		}
		for kind := range w.Faults {
			delete(missing, kind)
		}
		w.Machine.View().Decisions(0, func(r *placement.Record) bool {
			opened := r.Verdict == placement.Accepted && r.Decision.Kind == placement.KindOpenMove
			if opened && strings.Contains(r.Decision.Reason.Detail, "source s") {
				delete(missing, "move")
			}
			return true
		})
	}
	if len(missing) > 0 {
		t.Errorf("no seed had: %q", slices.Sorted(maps.Keys(missing)))
	}
}
