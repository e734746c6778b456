package agent

import "github.com/holdfast-cluster/holdfast/api"

// catchingUp returns the progress of the nodes that are behind the leader.
func (b bridge) catchingUp() []api.CatchUp {
	var all []api.CatchUp
	for _, c := range b.node.CatchingUp() {
		all = append(all, api.CatchUp{
			Node: string(c.Node), EntriesBehind: c.Entries,
			Snapshots: c.Snapshots, SnapshotBytes: c.SnapshotBytes, ReceivedBytes: c.SnapshotDone,
			SendBytesPerSecond: c.SendRate, WriteBytesPerSecond: c.WriteRate,
			TooSlow: c.TooSlow(), LogDropped: c.LogDropped, NoSnapshot: c.NoSnapshot,
		})
	}
	return all
}
