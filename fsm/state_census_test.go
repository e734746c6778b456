package fsm

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/holdfast-cluster/holdfast/placement"
)

// The census gives the answers of a look at all nodes, whatever happens to them.
func TestCensusAgreesWithAScan(t *testing.T) {
	ids := []placement.NodeID{"a", "b", "c", "d", "e", "f", "g", "h"}
	states := []placement.NodeState{placement.NodeAlive, placement.NodeSuspect, placement.NodeDead}
	rapid.Check(t, func(rt *rapid.T) {
		r := newRig(t, ids...)
		for step := range 60 {
			id := rapid.SampledFrom(ids).Draw(rt, "node")
			n := r.m.View().Node(id)
			switch what := rapid.IntRange(0, 11).Draw(rt, "what"); {
			case n == nil || what == 0:
				a := r.announce(id, fmt.Sprint(id, rapid.IntRange(0, 1).Draw(rt, "disk")), strconv.Itoa(step))
				a.Zone = rapid.SampledFrom([]string{"", "x", "y"}).Draw(rt, "zone")
				r.try(a)
			case what == 1:
				a := r.announce(id, n.Instance, n.Process)
				a.Zone = rapid.SampledFrom([]string{"x", "y"}).Draw(rt, "zone")
				r.try(a)
			case what == 2:
				r.try(&Leave{Node: id, Instance: n.Instance})
			case what == 3:
				r.try(&RemoveNode{Node: id})
			case what == 4:
				r.try(&StartMaintenance{Node: id, For: time.Minute, Voters: ids})
			case what == 5:
				r.pass(time.Duration(rapid.IntRange(1, 3).Draw(rt, "time")) * 20 * time.Second)
			default:
				r.try(&Observe{id, n.Incarnation, rapid.SampledFrom(states).Draw(rt, "state")})
			}
			if got, want := tell(stateOf(r.m).census()), scan(r.m.View()); got != want {
				rt.Fatalf("the census says %s, the nodes %s", got, want)
			}
		}
	})
}

func tell(c *census) string {
	return fmt.Sprint(c.byInstance, c.members, c.quarantined, c.pauseNodesDown, c.recentlyUnreachable())
}

func scan(v *View) string {
	instances, all, gone := map[string]placement.NodeID{}, map[string]int{}, map[string]int{}
	members, quarantined, away, running, zone := 0, 0, 0, 0, false
	var recent []placement.NodeID
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		instances[n.Instance] = id
		members += btoi(n.State != placement.NodeLeft)
		quarantined += btoi(n.Eligibility == placement.NodeQuarantined)
		away += btoi(v.RepairPause != nil && slices.Contains(v.RepairPause.Nodes, id) && n.State != placement.NodeAlive)
		if n.State != placement.NodeLeft && !n.Absent() {
			running++
			all[n.Zone]++
			if n.State != placement.NodeAlive && v.Now.Sub(n.Unreachable) <= time.Minute {
				recent = append(recent, id)
				gone[n.Zone]++
			}
		}
		return true
	})
	for name, n := range all {
		zone = zone || name != "" && n >= 2 && gone[name] == n
	}
	if !zone && len(recent) < max(2, int(math.Ceil(0.4*float64(running)))) {
		recent = nil
	}
	return fmt.Sprint(instances, members, quarantined, away, recent)
}
