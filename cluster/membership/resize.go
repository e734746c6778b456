package membership

import (
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

// nodeSize is the part of the announcement that may change while the process runs.
type nodeSize struct {
	capacityBytes int64
	capabilities  placement.Capabilities
}

// Resize replaces the capacity and the capabilities of Config.Announce. Enrol announces them.
func (m *Member) Resize(capacityBytes int64, capabilities placement.Capabilities) {
	m.latestSize.Store(&nodeSize{capacityBytes, levelcap.Mark(capabilities, m.cfg.FeatureLevelMax)})
	chans.Signal(m.resized) // does not block if an earlier signal is still pending
}

// announcement returns Config.Announce with the values of the last Resize.
func (m *Member) announcement() fsm.Announce {
	a := m.cfg.Announce
	if s := m.latestSize.Load(); s != nil {
		a.CapacityBytes = s.capacityBytes
		a.SetCapabilities(s.capabilities)
	}
	return a
}

// isSizeRecorded reports whether the replicated state has this node's current capacity and capabilities.
// It is also true for a node that has left, because announcing a new size would make that node join again.
func (m *Member) isSizeRecorded(self *placement.Node, level int) bool {
	a := m.announcement()
	return self.State == placement.NodeLeft || a.AtLevel(level).SizeRecordedIn(self)
}
