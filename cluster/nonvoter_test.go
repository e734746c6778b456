package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func nonVoter(c *Config) { c.NonVoter = true }

// A non-voter must neither bootstrap a cluster nor count towards one. While a bootstrap server is missing,
// the feature level is too low to record the flag, so it must wait. Later, it must refuse a vote.
func TestNonVoterFoundsNothing(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		m := w.start(4, 3, nonVoter)
		if <-m.done; m.err == nil || !strings.Contains(m.err.Error(), "without bootstrap-expect") {
			t.Fatalf("it ended with %v", m.err)
		}
		m = w.start(4, 0, nonVoter)
		w.startAll(2, 3)
		advance(10 * time.Second)
		if w.leader() != nil {
			t.Fatal("two founders and a non-voter have bootstrapped a cluster")
		}
		third := w.start(3, 3)
		for third.node.member.ClusterID() == "" {
			advance(100 * time.Microsecond)
		}
		third.kill() // before it has announced itself
		advance(15 * time.Second)
		if m.node.member.ClusterID() != "" {
			t.Fatalf("it has joined at feature level %d", w.lead().node.View().FeatureLevel)
		}
		w.start(3, 3)
		if leader := w.settle(4); !leader.nodeRecord("n4").NonVoter || len(w.voters(leader)) != 3 {
			t.Errorf("%+v, voters %v", leader.nodeRecord("n4"), w.voters(leader))
		}
		err := w.lead().node.consensus.Term().Promote(t.Context(), raft.ServerID(m.node.member.Instance()), raft.ServerAddress(m.node.Address()))
		if err == nil || !strings.Contains(err.Error(), "--voter=false") {
			t.Errorf("promotion by a leader that ignores the flag: %v", err)
		}
	})
}
