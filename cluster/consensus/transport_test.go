package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// The transport may answer only the heartbeats of the current leader. That includes one whose snapshot reaches
// a server that has begun to ask for pre-votes.
func TestOnlyPresentLeaderIsAnswered(t *testing.T) {
	withBareRaft(t, func(t *testing.T, r *bare) {
		trans := new(serialTransport)
		trans.raft.Store(r.Raft)
		want := func(leader string, term uint64, answered bool) {
			t.Helper()
			heartbeat := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ID: []byte(leader)}, Term: term}
			if got := trans.isFromLeader(heartbeat); got != answered {
				t.Errorf("a %v answers %s in term %d: %t", r.State(), leader, term, got)
			}
		}
		r.send(twoEntries())
		want("b", 2, true)
		want("b", 1, false)
		want("b", 3, false)
		want("c", 2, false)
		<-time.After(4 * time.Second)
		want("b", 2, false)
		defer r.beginSnapshot().Close()
		want("b", 2, true)
	})
}
