package scene

import (
	"bytes"
	"fmt"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Live is a scene that is loaded into a state machine.
type Live struct {
	simcluster.Cluster
	scene *Scene
}

// Start loads the scene into a state machine. Call Stop to copy the machine's changes back into the scene.
func (s *Scene) Start() *Live {
	v := *fsm.New().View()
	v.ClusterID, v.Lineage, v.Index, v.Term = "scene", "scene", 1, 1
	v.FeatureLevel = fsm.Level
	v.Revision, v.Now, v.Config, v.Freeze, v.RepairPause = s.lastRevision, s.Now, s.Config, s.Freeze, s.RepairPause
	v.RestoreGuard, v.Forced = s.Guard, s.Forced
	v.Nodes, v.Chains = placement.TableOf(s.Nodes), placement.TableOf(s.Chains)
	var snapshot bytes.Buffer
	l := &Live{simcluster.New(), s}
	if _, err := v.WriteTo(&snapshot); err != nil {
		panic(fmt.Sprintf("write the scene as a snapshot: %v", err))
	}
	if err := l.Machine.Restore(&snapshot); err != nil {
		panic(fmt.Sprintf("restore the scene: %v", err))
	}
	return l
}

// Stop copies the state machine's state back into the scene.
func (l *Live) Stop() {
	s, v := l.scene, l.Machine.View()
	s.lastRevision, s.Freeze, s.RepairPause, s.Guard, s.Forced = v.Revision, v.Freeze, v.RepairPause, v.RestoreGuard,
		v.Forced
	clear(s.Nodes)
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		own := *n
		s.Nodes[id] = &own
		return true
	})
	clear(s.Chains)
	v.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		own, spec := c.Clone(), *c.Spec
		own.Spec = &spec
		s.Chains[id] = own
		return true
	})
}

// View returns the state at the scene's time.
func (l *Live) View() *placement.View {
	if l.Machine.View().Now < l.scene.Now {
		l.commit(fsm.Batch{})
	}
	return &l.Machine.View().View
}

// commit applies a batch at the scene's time.
func (l *Live) commit(b fsm.Batch) {
	b.Now = l.scene.Now
	if _, err := l.Commit(b); err != nil {
		panic(fmt.Sprintf("apply to the scene: %v", err))
	}
}

// Apply lets the state machine apply decisions. It may refuse some.
func (l *Live) Apply(decisions ...placement.Decision) { l.commit(l.Proposal(decisions)) }

// Work lets every living node finish its tasks.
func (l *Live) Work() {
	l.Clock = l.scene.Now
	if err := l.Cluster.Work(); err != nil {
		panic(fmt.Sprintf("work in the scene: %v", err))
	}
}

// View returns a snapshot of the scene, which later changes do not affect.
func (s *Scene) View() *placement.View { return s.Start().View() }

// Apply submits one decision to the state machine, which may refuse the decision.
func (s *Scene) Apply(d placement.Decision) {
	l := s.Start()
	l.Apply(d)
	l.Stop()
}

// Work lets every living node finish its tasks.
func (s *Scene) Work() {
	l := s.Start()
	l.Work()
	l.Stop()
}
