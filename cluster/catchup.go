package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	catchUpsMax     = 8                // followers in a probe, which must stay small on a slow link
	catchUpsFor     = 10 * time.Second // how long a node believes the last probe
	catchUpLogEvery = 30 * time.Second
)

// CatchUp is the progress of a follower that is behind the leader.
type CatchUp = rpc.CatchUp

// toldCatchUps is what the leader's last probe said about such followers.
type toldCatchUps struct {
	list *[]CatchUp // nil = none
	at   time.Time
}

// CatchingUp returns the followers that are behind the leader and getting what they lack. A node that
// does not lead knows up to eight of them from the leader's last probe, and its own snapshot.
func (n *Node) CatchingUp() []CatchUp {
	if n.consensus.IsLeader() {
		return n.followersBehind()
	}
	var all []CatchUp
	if told := n.catchUps.Load(); told != nil && told.list != nil && time.Since(told.at) < catchUpsFor {
		all = slices.Clone(*told.list)
	}
	own, ok := n.consensus.Receiving()
	if !ok {
		return all
	}
	i := slices.IndexFunc(all, n.isOwnCatchUp)
	if i < 0 {
		return append(all, own)
	}
	all[i].SnapshotBytes = own.SnapshotBytes
	all[i].SnapshotDone = own.SnapshotDone
	return all
}

// followersBehind returns the followers that are behind this leader. Replication notices one only when a
// request ends, and a single request with large entries can take minutes. The probes cover that time.
func (n *Node) followersBehind() []CatchUp {
	all := n.consensus.CatchingUp()
	lagging := n.lagging.Load()
	if lagging == nil {
		return all
	}
	for _, probed := range *lagging {
		if !slices.ContainsFunc(all, func(c CatchUp) bool { return c.Instance == probed.Instance }) {
			all = append(all, probed)
		}
	}
	return all
}

// LateVoters returns the voters that count as alive, but do not confirm the committed log within about a
// second. A majority that needs one of them commits nothing. It returns nil if this node does not lead.
func (n *Node) LateVoters(ctx context.Context) []placement.NodeID { return n.consensus.LateVoters(ctx) }

func (n *Node) isOwnCatchUp(c CatchUp) bool { return c.Instance == n.member.Instance() }

// catchUpsToTell returns the followers that a probe of an instance lists, or nil. It is among them if it
// is behind.
func (n *Node) catchUpsToTell(instance string) *[]CatchUp {
	all := n.followersBehind()
	if len(all) == 0 {
		return nil
	}
	if i := slices.IndexFunc(all, func(c CatchUp) bool { return c.Instance == instance }); i >= catchUpsMax {
		all[catchUpsMax-1] = all[i]
	}
	return new(all[:min(len(all), catchUpsMax)])
}

// ownProgress returns the clauses that continue [Status.Behind], or "".
func (n *Node) ownProgress() string {
	all := n.CatchingUp()
	i := slices.IndexFunc(all, n.isOwnCatchUp)
	if i < 0 {
		return ""
	}
	own := all[i]
	text := ""
	if own.SnapshotBytes > 0 {
		text = fmt.Sprintf("; it has received %s of a snapshot of %s",
			units.FormatSize(own.SnapshotDone), units.FormatSize(own.SnapshotBytes))
	}
	if own.TooSlow() {
		text += fmt.Sprintf("; it cannot catch up: it gets %s/s, and the log grows by %s/s",
			units.FormatSize(own.SendRate), units.FormatSize(own.WriteRate))
	}
	return text
}

// awaitCaughtUp waits until this node is not behind the leader, or ctx ends.
func (n *Node) awaitCaughtUp(ctx context.Context) {
	for {
		_, behind := n.ready.get()
		if behind == "" || !wait.Sleep(ctx, compareEarly) {
			return
		}
	}
}

// logCatchUps logs the progress on the leader and on the follower itself, until ctx ends.
func (n *Node) logCatchUps(ctx context.Context) error {
	for wait.Sleep(ctx, catchUpLogEvery) {
		for _, c := range n.CatchingUp() {
			if n.consensus.IsLeader() || n.isOwnCatchUp(c) {
				n.logCatchUp(c)
			}
		}
	}
	return nil
}

func (n *Node) logCatchUp(c CatchUp) {
	args := []any{"follower", c.Node, "entries_behind", c.Entries}
	if c.SnapshotBytes > 0 {
		args = append(args, "snapshot", units.FormatSize(c.SnapshotDone)+" of "+units.FormatSize(c.SnapshotBytes))
	}
	if c.SendRate > 0 {
		args = append(args, "gets", units.FormatSize(c.SendRate)+"/s", "writes", units.FormatSize(c.WriteRate)+"/s")
	}
	switch {
	case c.TooSlow():
		n.log.Warn("cannot catch up: the follower's link or disk is too slow for the writes", args...)
	case c.LogDropped:
		n.log.Warn("the follower will need another snapshot: the leader's log has reached its bound", args...)
	default:
		n.log.Info("catching up", args...)
	}
}
