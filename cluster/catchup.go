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

// catchUps tracks the followers that are behind the leader.
type catchUps struct {
	core
	leader *leader.Loop

	told    atomic.Pointer[toldCatchUps]
	lagging atomic.Pointer[[]CatchUp] // according to this leader's probes
}

// CatchingUp returns the followers that are behind the leader and getting what they lack. A node that
// does not lead knows up to eight of them from the leader's last probe, and its own snapshot.
func (n *Node) CatchingUp() []CatchUp { return n.catchUps.list() }

func (t *catchUps) list() []CatchUp {
	if t.consensus.IsLeader() {
		return t.followersBehind()
	}
	var all []CatchUp
	if told := t.told.Load(); told != nil && told.list != nil && time.Since(told.at) < catchUpsFor {
		all = slices.Clone(*told.list)
	}
	own, ok := t.consensus.Receiving()
	if !ok {
		return all
	}
	i := slices.IndexFunc(all, t.isOwn)
	if i < 0 {
		return append(all, own)
	}
	all[i].SnapshotBytes = own.SnapshotBytes
	all[i].SnapshotDone = own.SnapshotDone
	return all
}

// followersBehind returns the followers that are behind this leader. Replication notices one only when a
// request ends, and a single request with large entries can take minutes. The probes cover that time.
func (t *catchUps) followersBehind() []CatchUp {
	all := t.consensus.CatchingUp()
	lagging := cmp.Or(t.lagging.Load(), new([]CatchUp))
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
// second. A majority that needs one of them commits nothing. It returns nil if this node does not lead.
func (n *Node) LateVoters(ctx context.Context) []placement.NodeID { return n.consensus.LateVoters(ctx) }

func (t *catchUps) isOwn(c CatchUp) bool { return c.Instance == t.member.Instance() }

// leaderLacksSnapshot reports whether this node waits for a snapshot that the leader cannot read.
func (t *catchUps) leaderLacksSnapshot() bool {
	return slices.ContainsFunc(t.list(), func(c CatchUp) bool { return t.isOwn(c) && c.NoSnapshot })
}

// toTell returns the followers that a probe of an instance lists, or nil. It is among them if it
// is behind.
func (t *catchUps) toTell(instance string) *[]CatchUp {
	all := t.followersBehind()
	if len(all) == 0 {
		return nil
	}
	if i := slices.IndexFunc(all, func(c CatchUp) bool { return c.Instance == instance }); i >= catchUpsMax {
		all[catchUpsMax-1] = all[i]
	}
	return new(all[:min(len(all), catchUpsMax)])
}

// ownProgress returns the clauses that continue [Status.Behind], or "".
func (t *catchUps) ownProgress() string {
	all := t.list()
	i := slices.IndexFunc(all, t.isOwn)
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

// logCatchUps logs the progress on the leader and on the follower itself, until ctx ends.
func (t *catchUps) logCatchUps(ctx context.Context) error {
	for wait.Sleep(ctx, catchUpLogEvery) {
		for _, c := range t.list() {
			if t.consensus.IsLeader() || t.isOwn(c) {
				t.logCatchUp(c)
			}
		}
	}
	return nil
}

func (t *catchUps) logCatchUp(c CatchUp) {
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
