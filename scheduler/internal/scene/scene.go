// Package scene builds small clusters for the tests of package scheduler and its scorer. A test describes a cluster
// in lines of text, or sets the fields of a Scene. The real state machine applies decisions to the scene, and
// copying always succeeds.
//
// A scene is not safe for concurrent use. The package is tested through the tests that use it.
package scene

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Scene is a cluster that tests write to.
type Scene struct {
	Now         placement.Time
	Config      placement.Config
	Freeze      *placement.Freeze
	RepairPause *placement.RepairPause
	Guard       []placement.NodeID
	Forced      []placement.Forced
	Nodes       map[placement.NodeID]*placement.Node
	Chains      map[placement.ChainID]*placement.Chain

	lastRevision placement.Revision
}

// New returns an empty scene at 1000 s of cluster time with the default
// configuration.
func New() *Scene {
	return &Scene{
		Now: Seconds(1000), Config: placement.DefaultConfig(),
		Nodes: map[placement.NodeID]*placement.Node{}, Chains: map[placement.ChainID]*placement.Chain{},
	}
}

// Seconds returns the cluster time of that many seconds.
func Seconds(s float64) placement.Time { return placement.Time(s * float64(time.Second)) }

// Draw returns the next revision.
func (s *Scene) Draw() placement.Revision {
	s.lastRevision++
	return s.lastRevision
}

// AddNode adds an alive and eligible node and returns it for changes.
func (s *Scene) AddNode(id placement.NodeID) *placement.Node {
	n := &placement.Node{
		ID: id, State: placement.NodeAlive, Eligibility: placement.Eligible, Inventoried: true,
		Weight: placement.ScoreOne, Role: placement.RoleServer, Incarnation: 1,
	}
	s.Nodes[id] = n
	return n
}

// AddChain adds a chain with ready holders and returns it for changes.
func (s *Scene) AddChain(id placement.ChainID, desired int, holders ...placement.NodeID) *placement.Chain {
	c := &placement.Chain{
		ID: id, Revision: s.Draw(), EverReady: true,
		Spec: &placement.Spec{Desired: desired, Weight: int64(placement.ScoreOne), Policy: placement.PolicyEager},
	}
	for _, node := range holders {
		s.AddHolder(c, node, placement.Ready)
	}
	s.Chains[id] = c
	return c
}

// AddHolder adds a holder to a chain and returns its epoch.
func (s *Scene) AddHolder(c *placement.Chain, node placement.NodeID, phase placement.Phase) placement.Epoch {
	epoch := placement.Epoch(s.Draw())
	c.Holders = append(c.Holders, placement.Holder{Node: node, Phase: phase, Epoch: epoch, SizeBytes: c.SizeBytes()})
	slices.SortFunc(c.Holders, func(a, b placement.Holder) int { return cmp.Compare(a.Node, b.Node) })
	return epoch
}
