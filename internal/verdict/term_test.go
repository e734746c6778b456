package verdict

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The feature level must rise to what every server of the raft configuration supports,
// voter or not. It must not rise while one of them is down or unknown.
func TestCommonLevel(t *testing.T) {
	for name, c := range map[string]struct {
		levels map[string]int // by node in the state; the instance equals the node id
		away   string
		want   int
	}{
		"all":               {map[string]int{"a": 2, "b": 2, "c": 2}, "", 2},
		"more than own":     {map[string]int{"a": 3, "b": 9, "c": 9}, "", 3},
		"one is behind":     {map[string]int{"a": 2, "b": 1, "c": 2}, "", 1},
		"one is away":       {map[string]int{"a": 2, "b": 2, "c": 2}, "c", 0},
		"one is unknown":    {map[string]int{"a": 2, "b": 2}, "", 0},
		"others may be old": {map[string]int{"a": 2, "b": 2, "c": 2, "d": 1}, "", 2},
	} {
		t.Run(name, func(t *testing.T) {
			m := simcluster.New()
			m.Clock = placement.Time(time.Second)
			do := func(ops ...fsm.Op) {
				if _, err := m.Do(ops...); err != nil {
					t.Fatal(err)
				}
			}
			ops := []fsm.Op{{Body: &fsm.Genesis{ClusterID: "c", Name: "n", Lineage: "l"}}}
			for id, level := range c.levels {
				ops = append(ops, fsm.Op{Body: &fsm.Announce{Node: placement.NodeID(id), Instance: id, Process: "p", Role: placement.RoleServer, FeatureLevel: level}})
			}
			do(ops...)
			if n := m.Machine.View().Node(placement.NodeID(c.away)); n != nil {
				do(fsm.Op{Body: &fsm.Observe{Node: n.ID, Incarnation: n.Incarnation, State: placement.NodeDead}})
			}
			servers := []Server{{"a", true}, {"b", true}, {"c", false}}
			if got := commonLevel(3, m.Machine.View(), servers); got != c.want {
				t.Errorf("level %d, want %d", got, c.want)
			}
		})
	}
}
