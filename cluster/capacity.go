package cluster

import (
	"cmp"
	"fmt"

	"github.com/holdfast-cluster/holdfast/cluster/history"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Resize replaces [Config.CapacityBytes] and [Config.Capabilities], as after a volume was enlarged. It
// returns at once; the node announces them as soon as there is a leader. Each change costs a log entry.
func (n *Node) Resize(capacityBytes int64, capabilities placement.Capabilities) error {
	if err := (Config{CapacityBytes: capacityBytes, Capabilities: capabilities}).validateMachine(); err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	n.member.Resize(capacityBytes, capabilities)
	return nil
}

// DataBytes returns how much of its volume the data directory may take for the log, the snapshots and the
// history. The amount grows once the replicated state exceeds 64 MiB.
func (n *Node) DataBytes() int64 {
	return cmp.Or(n.cfg.HistoryBytes, history.SizeDefault) + n.consensus.DiskBytes()
}
