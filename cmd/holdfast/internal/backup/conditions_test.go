package backup_test

import (
	"slices"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// A restored chain has exactly its stored conditions, also those that new input would mean differently.
func TestRestoreKeepsConditions(t *testing.T) {
	t.Parallel()
	run(t, t.TempDir(), testcluster.Options{Zones: []string{"a", "b", "c"}}, func(w *world) {
		w.create("odd", "x", api.Spec{Require: []string{`zone!="a,b"`, `zone!="A"`}})
		w.save()
		w.spec("odd", api.Spec{})
		w.restoreChain("odd")
		if got := w.chain("odd").Spec.Require; !slices.Equal(got, []string{"zone!=a,b", "zone!=A"}) {
			w.t.Errorf("it requires %q", got)
		}
	})
}
