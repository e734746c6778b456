package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	probeCatchUpsMax = 8                // lagging followers listed in one probe, which must stay small
	catchUpsTTL      = 10 * time.Second // how long a follower uses the list from the last probe
	catchUpLogEvery  = 30 * time.Second
)

// CatchUp is the progress of a follower that is behind the leader.
type CatchUp = rpc.CatchUp

// reportedCatchUps is the list of lagging followers from the leader's last probe of this node.
type reportedCatchUps struct {
	followers  *[]CatchUp // nil = none
	receivedAt time.Time
}

// catchUpMonitor tracks the followers that are behind the leader.
type catchUpMonitor struct {
	core
	leader *leader.Loop

	leaderReport   atomic.Pointer[reportedCatchUps]
	laggingByProbe atomic.Pointer[[]CatchUp] // the followers that this leader's probes show to be behind
}

// CatchingUp returns the followers that are behind the leader, with their progress. A follower knows up to
// eight of them from the leader's last probe, and adds the progress of a snapshot that it is receiving.
func (n *Node) CatchingUp() []CatchUp { return n.catchUps.list() }

func (t *catchUpMonitor) list() []CatchUp {
	if t.consensus.IsLeader() {
		return t.followersBehind()
	}
	var all []CatchUp
	if reported := t.leaderReport.Load(); reported != nil && reported.followers != nil &&
		time.Since(reported.receivedAt) < catchUpsTTL {
		all = slices.Clone(*reported.followers)
	}
	own, ok := t.consensus.Receiving()
	if !ok {
		return all
	}
	i := slices.IndexFunc(all, t.isThisNode)
	if i < 0 {
		return append(all, own)
	}
	all[i].SnapshotBytes = own.SnapshotBytes
	all[i].SnapshotDone = own.SnapshotDone
	return all
}

// followersBehind returns the followers that are behind this leader. Replication notices a lagging follower
// only when a request ends, and a single request with large entries can take minutes. So the list also
// includes the followers that probes show to be behind.
func (t *catchUpMonitor) followersBehind() []CatchUp {
	all := t.consensus.CatchingUp()
	lagging := cmp.Or(t.laggingByProbe.Load(), new([]CatchUp))
	for _, probed := range *lagging {
		if !slices.ContainsFunc(all, func(c CatchUp) bool { return c.Instance == probed.Instance }) {
			all = append(all, probed)
		}
	}
	committed := t.consensus.Committed()
	for i, c := range all {
		all[i].NoSnapshot = t.consensus.LacksSnapshotFor(committed - min(c.Entries, committed))
	}
	return all
}

// LateVoters returns the voters that count as alive, but do not confirm the committed log within about a
// second. If a quorum depends on such a voter, commits stall. LateVoters returns nil if this node does not
// lead.
func (n *Node) LateVoters(ctx context.Context) []placement.NodeID { return n.consensus.LateVoters(ctx) }

func (t *catchUpMonitor) isThisNode(c CatchUp) bool { return c.Instance == t.member.Instance() }

// leaderLacksSnapshot reports whether this node waits for a snapshot that the leader cannot read.
func (t *catchUpMonitor) leaderLacksSnapshot() bool {
	return slices.ContainsFunc(t.list(), func(c CatchUp) bool { return t.isThisNode(c) && c.NoSnapshot })
}

// listForProbe returns the lagging followers to list in a probe of the given instance, or nil. If the list
// must be truncated, the probed instance stays in it.
func (t *catchUpMonitor) listForProbe(instance string) *[]CatchUp {
	all := t.followersBehind()
	if len(all) == 0 {
		return nil
	}
	if i := slices.IndexFunc(all, func(c CatchUp) bool { return c.Instance == instance }); i >= probeCatchUpsMax {
		all[probeCatchUpsMax-1] = all[i]
	}
	return new(all[:min(len(all), probeCatchUpsMax)])
}

// describeOwnProgress describes this node's progress as text to append to [Status.Behind], or returns "".
func (t *catchUpMonitor) describeOwnProgress() string {
	all := t.list()
	i := slices.IndexFunc(all, t.isThisNode)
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

// logCatchUps periodically logs the progress of lagging followers until ctx ends. The leader logs all of
// them, and a follower only itself.
func (t *catchUpMonitor) logCatchUps(ctx context.Context) error {
	for wait.Sleep(ctx, catchUpLogEvery) {
		for _, c := range t.list() {
			if t.consensus.IsLeader() || t.isThisNode(c) {
				t.logCatchUp(c)
			}
		}
	}
	return nil
}

func (t *catchUpMonitor) logCatchUp(c CatchUp) {
	args := []any{"follower", c.Node, "entries_behind", c.Entries}
	if c.SnapshotBytes > 0 {
		args = append(args, "snapshot", units.FormatSize(c.SnapshotDone)+" of "+units.FormatSize(c.SnapshotBytes))
	}
	if c.SendRate > 0 {
		args = append(args, "gets", units.FormatSize(c.SendRate)+"/s", "writes", units.FormatSize(c.WriteRate)+"/s")
	}
	switch {
	case c.NoSnapshot:
		t.log.Warn("cannot catch up: the leader cannot read its own snapshot", args...)
	case c.TooSlow():
		t.log.Warn("cannot catch up: the follower's link or disk is too slow for the writes", args...)
	case c.LogDropped:
		t.log.Warn("the follower will need another snapshot: the leader's log has reached its bound", args...)
	default:
		t.log.Info("catching up", args...)
	}
}
