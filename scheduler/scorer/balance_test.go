package scorer_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler/internal/scene"
)

// racks returns a cluster with that many nodes per zone, and n chains with a copy in each
// of three zones.
func racks(n int, perZone ...int) *sim {
	s := &sim{Scene: scene.New()}
	var zones [][]placement.NodeID
	for z, count := range perZone {
		zones = append(zones, nil)
		for i := range count {
			node := s.AddNode(placement.NodeID(fmt.Sprintf("z%d-%d", z, i)))
			node.Zone = fmt.Sprintf("z%d", z)
			zones[z] = append(zones[z], node.ID)
		}
	}
	for i := range n {
		c := s.AddChain(placement.ChainID(fmt.Sprintf("c%03d", i)), 3)
		for k := range 3 {
			zone := zones[(i+k)%len(zones)]
			s.AddHolder(c, zone[i/len(zones)%len(zone)], placement.Ready)
		}
	}
	return s
}

// apartAtRest fails if a zone has more than the allowed copies of a chain.
func (s *sim) apartAtRest(t *testing.T, allowed int) {
	t.Helper()
	for id, c := range s.Chains {
		zones := map[string]int{}
		for i := range c.Holders {
			zones[s.Nodes[c.Holders[i].Node].Zone]++
		}
		for zone, n := range zones {
			if n > allowed {
				t.Errorf("chain %s has %d copies in %s", id, n, zone)
			}
		}
	}
}

// inZone fails if a move went to another zone.
func (s *sim) inZone(t *testing.T) {
	t.Helper()
	for _, d := range s.moves {
		if from, to := s.Nodes[d.From].Zone, s.Nodes[d.To].Zone; from != to {
			t.Errorf("move %s goes from %s to %s: %v", pairOf(d), from, to, d.Reason)
		}
	}
}

// evenIn fails if the loads of two nodes in the zone differ by more than the band, plus
// slack.
func (s *sim) evenIn(t *testing.T, zone string, slack float64) {
	t.Helper()
	loads := s.loads()
	least, most, sum := math.Inf(1), 0.0, 0.0
	for id, l := range loads {
		if sum += l; s.Nodes[id].Zone == zone {
			least, most = min(least, l), max(most, l)
		}
	}
	if mean := sum / float64(len(loads)); most-least-slack > 0.1*mean+1e-9 {
		t.Errorf("zone %s has nodes of %v and of %v, the mean is %v", zone, least, most, mean)
	}
}

// New empty nodes in two of three zones must fill with copies from their own zones, even
// though each accepts two moves at a time and the other one would be as empty: no copy may
// move to where it could not stay.
func TestNewNodesInTwoZones(t *testing.T) {
	s := racks(90, 2, 2, 2)
	for z := range 2 {
		s.AddNode(placement.NodeID(fmt.Sprintf("z%d-new", z))).Zone = fmt.Sprintf("z%d", z)
	}
	s.settle(t)
	s.inZone(t)
	s.neverBack(t)
	s.apartAtRest(t, 1)
	s.evenIn(t, "z0", 1)
	s.evenIn(t, "z1", 1)
	s.atMost(t, 2*30)
}

// Zones of different size, each with a copy of every chain, must settle although their
// nodes cannot be equally loaded. A new node in the small zone takes half of its load, and
// nothing else moves.
func TestUnequalZonesAreQuiet(t *testing.T) {
	s := racks(90, 1, 3, 5)
	s.settle(t)
	s.atMost(t, 0)
	s.AddNode("z0-new").Zone = "z0"
	s.settle(t)
	s.inZone(t)
	s.neverBack(t)
	s.atMost(t, 45)
	s.evenIn(t, "z0", 1)
}

// Chains whose copies crowd one zone must spread as soon as there is another.
func TestCopiesSpreadToNewZones(t *testing.T) {
	s := &sim{Scene: scene.New()}
	for i := range 3 {
		s.AddNode(placement.NodeID(fmt.Sprintf("old-%d", i))).Zone = "z0"
	}
	for i := range 40 {
		s.AddChain(placement.ChainID(fmt.Sprintf("c%03d", i)), 3, "old-0", "old-1", "old-2")
	}
	for i := range 6 {
		s.AddNode(placement.NodeID(fmt.Sprintf("new-%d", i))).Zone = fmt.Sprintf("z%d", 1+i%2)
	}
	s.settle(t)
	s.neverBack(t)
	s.apartAtRest(t, 1)
	s.atMost(t, 80)
}

// excess returns the weight on nodes above their share by capacity. At least this much must
// move for perfect balance.
func (s *sim) excess() float64 {
	loads := s.loads()
	sum, bytes := 0.0, 0.0
	for id, l := range loads {
		sum += l
		bytes += float64(s.Nodes[id].CapacityBytes)
	}
	excess := 0.0
	for id, l := range loads {
		excess += max(l-sum*float64(s.Nodes[id].CapacityBytes)/bytes, 0)
	}
	return excess
}

// Chains with Zipf-distributed weights on nodes of three capacities, two of them empty,
// must settle with little more weight moved than perfect balance needs. A heavy chain that
// leaves a small node must not let light ones return there.
func TestZipfOnUnequalNodes(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			zipf := rand.NewZipf(rng, 1.3, 4, 500)
			s := &sim{Scene: scene.New()}
			var ids []placement.NodeID
			for i := range 12 {
				n := s.AddNode(placement.NodeID(fmt.Sprintf("n%02d", i)))
				n.CapacityBytes = []int64{1e6, 2e6, 4e6}[i%3]
				ids = append(ids, n.ID)
			}
			copies := 0
			for i := range 300 {
				c := s.AddChain(placement.ChainID(fmt.Sprintf("c%03d", i)), 3)
				c.Spec.Weight = int64(1+zipf.Uint64()) * int64(placement.ScoreOne)
				for _, k := range rng.Perm(10)[:3] { // two nodes stay empty
					s.AddHolder(c, ids[k], placement.Ready)
					copies++
				}
			}
			excess := s.excess()
			s.settle(t)
			moved := 0.0
			for _, d := range s.moves {
				moved += float64(s.Chains[d.Chain].Spec.Weight) / float64(placement.ScoreOne)
			}
			t.Logf("%d moves of %d copies, of weight %v; %.0f stood above the mean", len(s.moves), copies, moved, excess)
			if moved > 1.25*excess {
				t.Errorf("weight %v moved, perfect balance needs %v", moved, excess)
			}
			s.neverBack(t)
		})
	}
}

// A copy that load has brought to the only node of a zone must move if another chain needs
// that zone, but must not return to its old node. The scene has one chain with one copy and
// two with two copies, in a zone of three nodes and one of one node.
func TestRoomIsMadeWithoutReturns(t *testing.T) {
	for singles := range 12 {
		s := &sim{Scene: scene.New()}
		for i, zone := range []string{"z2", "z1", "z2", "z2"} {
			s.AddNode(placement.NodeID(fmt.Sprintf("n%d", i))).Zone = zone
		}
		for i := range singles {
			s.AddChain(placement.ChainID(fmt.Sprintf("c%02d", i)), 1, []placement.NodeID{"n0", "n2", "n3"}[i%2])
		}
		s.AddChain("z", 2, "n0", "n2")
		s.AddChain("zz", 2, "n0")
		s.settle(t)
		s.neverBack(t)
	}
}

// Run queues that vary by a third around 1.2 per core, with peaks of 2.5, must not cause
// moves in an even cluster.
func TestNoisyHealthMovesNothing(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	s := racks(63, 3, 3, 3)
	for range 40 {
		samples := map[placement.NodeID]placement.Sample{}
		for i := range 9 {
			queue := 1.2 + 0.4*(2*rng.Float64()-1)
			if rng.IntN(20) == 0 {
				queue = 2.5
			}
			samples[placement.NodeID(fmt.Sprintf("z%d-%d", i%3, i/3))] = placement.Sample{Load: queue, MemoryFreeBytes: -1}
		}
		s.facts = placement.Facts{Samples: placement.TableOf(samples)}
		s.pass(s.Start())
	}
	s.atMost(t, 0)
}

// A node that runs hot gives up its copies to those that do not, and they do
// not come back while it is only somewhat better.
func TestHotNodeIsRelievedOnce(t *testing.T) {
	s := racks(30, 3, 3, 3)
	hot := func(queue float64) {
		samples := map[placement.NodeID]placement.Sample{}
		for id := range s.Nodes {
			samples[id] = placement.Sample{Load: 1, MemoryFreeBytes: -1}
		}
		samples["z0-0"] = placement.Sample{Load: queue, MemoryFreeBytes: -1}
		s.facts = placement.Facts{Samples: placement.TableOf(samples)}
	}
	hot(4.4)
	s.settle(t)
	if got := s.loads()["z0-0"]; got != 0 {
		t.Errorf("the hot node still carries %v", got)
	}
	moved := len(s.moves)
	hot(3.1)
	s.settle(t)
	s.atMost(t, moved)
	s.inZone(t)
}

// A slow node must get no new copies while another node of its zone can take them, and lose those that it
// has only when it has been slow for a minute. Once it has recovered, it must get its share.
func TestSlowNodeGetsNoNewCopies(t *testing.T) {
	s := racks(30, 2, 2, 2)
	s.Nodes["z0-0"].Conditions = []placement.Condition{{Kind: placement.ConditionSlowDisk, Why: "slow", Since: s.Now.Add(1000 * time.Hour)}}
	had := s.loads()["z0-0"]
	for i := range 10 {
		s.AddChain(placement.ChainID(fmt.Sprint("new", i)), 3)
	}
	s.settle(t)
	if got := s.loads()["z0-0"]; got != had {
		t.Errorf("the slow node carries %v, and had %v", got, had)
	}
	s.Nodes["z0-0"].Conditions[0].Since = s.Now.Add(-time.Minute)
	s.settle(t)
	if got := s.loads()["z0-0"]; got != 0 {
		t.Errorf("after a minute, the slow node still carries %v", got)
	}
	s.Nodes["z0-0"].Conditions = nil
	s.Now = s.Now.Add(time.Hour) // copies may return
	s.settle(t)
	s.evenIn(t, "z0", 1)
}
