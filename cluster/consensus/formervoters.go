package consensus

import (
	"slices"

	"github.com/hashicorp/raft"
)

// HadOneVoter reports whether the cluster has grown from one voter to its current two. It returns false if the
// earlier configuration is in neither the log nor the newest snapshot.
func (t *Term) HadOneVoter() bool {
	if countVoters(t.Servers()) != 2 {
		return false
	}
	snapshots, err := t.runtime.storage.Load().snapshots.List()
	if err != nil {
		return false
	}
	var newest raft.SnapshotMeta
	if len(snapshots) > 0 {
		newest = *snapshots[0]
	}
	logs := t.runtime.server.Load().logs
	for index := t.raft.LastIndex(); index > newest.Index; index-- {
		var entry raft.Log
		if err := logs.GetLog(index, &entry); err != nil {
			return false
		}
		if entry.Type != raft.LogConfiguration {
			continue
		}
		if voters := countVoters(raft.DecodeConfiguration(entry.Data).Servers); voters != 2 {
			return voters == 1
		}
	}
	return countVoters(newest.Configuration.Servers) == 1
}

func countVoters(servers []raft.Server) int {
	return len(slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter }))
}
