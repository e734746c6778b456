package simulator

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// addedGroup is the group of the nodes that events add to a snapshot.
const addedGroup = "new"

// ParseFrom is [Files.Parse] for a scenario that starts from the state of a real cluster. It may give
// everything but the nodes, the chains and their placement, and it may be empty.
func (open Files) ParseFrom(saved *fsm.View, data []byte) (*Scenario, error) {
	s, file, err := decode(data)
	if err != nil {
		return nil, err
	}
	const given = ": the snapshot has the nodes, the chains and their placement; add more with events"
	if err := first(
		problem{s.Nodes != nil, "nodes" + given}, problem{s.Chains != nil, "chains" + given},
		problem{s.Zones != nil, "zones" + given}, problem{s.Placement != "", "placement" + given},
	); err != nil {
		return nil, file.Locate(err)
	}
	s.Name = cmp.Or(s.Name, saved.ClusterName, "snapshot")
	if s.snapshot, s.notes, err = released(saved); err != nil {
		return nil, err
	}
	if err := s.check(open, file); err != nil {
		return nil, file.Locate(err)
	}
	return s, nil
}

// released returns the state as it would be if all nodes ran this build and nothing held the
// scheduler back, and says what that changes.
func released(v *fsm.View) (_ *fsm.View, notes []string, err error) {
	batch := fsm.Batch{Now: v.Now}
	change := func(note string, bodies ...fsm.Body) {
		for _, body := range bodies {
			batch.Ops, notes = append(batch.Ops, fsm.Op{Actor: "scenario", Reason: "scenario", Body: body}), append(notes, note)
		}
	}
	if v.FeatureLevel < fsm.Level {
		change(fmt.Sprintf("the snapshot has feature level %d; the simulation raises it to %d", v.FeatureLevel, fsm.Level),
			&fsm.RaiseLevel{Level: fsm.Level})
	}
	if v.Freeze != nil {
		change("the cluster was frozen; the simulation thaws it", &fsm.Thaw{})
	}
	if v.RestoreGuard != nil {
		change("the cluster had a restore guard; the simulation releases it", &fsm.ReleaseGuard{})
	}
	if v.Pools != nil {
		change("the snapshot has pools; the simulation leaves out their chains and workers, which need no node", deletingPools(v)...)
	}
	if len(notes) == 0 {
		return v, nil, nil
	}
	fork := v.Fork()
	for i, r := range fork.Apply(batch) {
		if !r.OK() {
			return nil, nil, fmt.Errorf("%s, but that is refused: %s", notes[i], r.Detail)
		}
	}
	return fork.View(), slices.Compact(notes), nil
}

// deletingPools returns the operations that end all sessions, and delete all pools.
func deletingPools(v *fsm.View) (ops []fsm.Body) {
	v.Pools.Ascend("", func(id placement.PoolID, p *placement.Pool) bool {
		if !p.Deleted {
			ops = append(ops, &fsm.DeletePool{Pool: id})
		}
		v.MembersOf(id).Workers.Ascend(0, func(session placement.Incarnation, _ struct{}) bool {
			ops = append(ops, &fsm.ExpireLease{Incarnation: session})
			return true
		})
		return true
	})
	return ops
}

// baseConfig returns the configuration that the scenario's keys change.
func (s *Scenario) baseConfig() placement.Config {
	if s.snapshot != nil {
		cfg := s.snapshot.Config
		cfg.StateQuota = placement.QuotaOff // the servers' memory is not simulated
		return cfg
	}
	return placement.DefaultConfig()
}

// restore makes a machine continue from a view.
func restore(m *fsm.Machine, v *fsm.View) error {
	var state bytes.Buffer
	if _, err := v.WriteTo(&state); err != nil {
		return err
	}
	return m.Restore(&state)
}

// resume makes the machines of the snapshot, and lets them go on with what they were doing. Nodes
// that were not alive stay down.
func (w *world) resume(cfg placement.Config) error {
	if err := restore(w.Machine, w.scenario.snapshot); err != nil {
		return err
	}
	v, group := w.Machine.View(), &NodeGroup{Load: loadUsual}
	w.Clock, w.Term = v.Now, v.Term
	v.Nodes.Ascend("", func(_ placement.NodeID, self *placement.Node) bool {
		n := w.newNode(self, group)
		n.up, n.incarnation = self.State == placement.NodeAlive, self.Incarnation
		return true
	})
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		w.resumeChain(v, c)
		return true
	})
	if err := w.order(fsm.NewPutConfig(cfg)); err != nil { // with the first entry, the nodes act on all chains
		return err
	}
	if v.Leases != nil {
		w.planAt(w.Clock.Add(cfg.OwnerCooldown))
		v.Leases.Ascend(0, func(process placement.Incarnation, l placement.Lease) bool {
			if !w.runs(l.Node, process) {
				w.expireLater(process)
			}
			return true
		})
	}
	w.measureLoad()
	w.setLoadsOf(0)
	return each(w.nodes, w.resumeNode)
}

// resumeChain puts the copies of a chain on the disks.
func (w *world) resumeChain(v *fsm.View, c *placement.Chain) {
	size := int64(-1)
	for _, h := range c.Holders {
		if n := w.byID[h.Node]; n != nil && h.Phase != placement.Pulling {
			n.disk[c.ID], size = h.Epoch, max(size, h.SizeBytes)
		}
	}
	if c.Content == nil && size >= 0 && size != c.SizeBytes() {
		w.sizes[c.ID] = size
	}
	if load, measured := v.Measured(c.ID); measured {
		w.loads.values[c.ID] = float64(load.Value) / 1000
	}
}

// resumeNode does what the snapshot still expects of a node, or of the leader for it.
func (w *world) resumeNode(n *node) error {
	v := w.Machine.View()
	switch {
	case n.up && n.self.Inventoried && v.Usage(n.id).Unconfirmed == 0:
		return nil
	case n.up:
		return w.inventory(n)
	case n.self.State == placement.NodeSuspect:
		w.dieLater(n)
	}
	w.later(n, w.Clock, func() error { return w.markLost(n) })
	return nil
}
