package findings

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/testing/paste"
)

// Each advice that names a worker must pass exactly that name when a shell reads it.
func TestAdviceOnWorkersCanBePasted(t *testing.T) {
	r := &report{Input: &Input{Status: &api.ClusterStatus{}}}
	for _, name := range paste.Names() {
		p := &Pool{}
		p.ID = "rooms"
		p.Troubles = Troubles{
			Blocked:  []Worker{{Name: name}},
			Held:     []Worker{{Name: name}},
			Crashing: []Crashing{{Name: name}},
		}
		check := func(f *api.Finding, verb string) {
			want := []string{"holdfast", "pool", verb, "rooms"}
			if strings.HasPrefix(name, "-") {
				want = append(want, "--")
			}
			paste.Check(t, paste.From(t, string(f.Advice), "holdfast pool"), append(want, name)...)
		}
		check(r.drainsBlocked(p), "uncordon")
		check(r.workersHeld(p), "uncordon")
		check(r.workersCrashing(p), "drain")
	}
}
