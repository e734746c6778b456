package membership

import (
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

// size is the part of the announcement that may change while the process runs.
type size struct {
	capacityBytes int64
	capabilities  placement.Capabilities
}

// Resize replaces the capacity and the capabilities of Config.Announce. Enrol announces them.
func (m *Member) Resize(capacityBytes int64, capabilities placement.Capabilities) {
	m.size.Store(&size{capacityBytes, levelcap.Mark(capabilities, m.cfg.FeatureLevelMax)})
	chans.Signal(m.resized) // Enrol may have yet to see an earlier change
}

// description returns Config.Announce with the last size.
func (m *Member) description() fsm.Announce {
	a := m.cfg.Announce
	if s := m.size.Load(); s != nil {
		a.CapacityBytes = s.capacityBytes
		a.SetCapabilities(s.capabilities)
	}
	return a
}

// hasSize reports whether the node's record needs no announcement of its size. A node that was removed
// must not join again by one.
func (m *Member) hasSize(self *placement.Node, level int) bool {
	a := m.description()
	return self.State == placement.NodeLeft || a.AtLevel(level).SizeRecordedIn(self)
}
