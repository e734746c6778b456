package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/placement"
)

// yieldMessage is logged by a leader that cannot write with a majority.
const yieldMessage = "the voters that answer and can write are no majority"

// except returns all other members, by name.
func (w *world) except(one *member) []*member {
	var others []*member
	for _, m := range w.members {
		if m != one {
			others = append(others, m)
		}
	}
	slices.SortFunc(others, func(a, b *member) int { return strings.Compare(a.name, b.name) })
	return others
}

// brokenDisks gives each node a disk of its own.
type brokenDisks map[placement.NodeID]*brokenDisk

// on is an option for start.
func (d brokenDisks) on(c *Config) {
	d[c.Node] = new(brokenDisk)
	d[c.Node].on(c)
}

// hang makes the writes of a node hang whose name contains what, until release is closed.
func (d brokenDisks) hang(m *member, what string, release chan struct{}) {
	d[placement.NodeID(m.name)].set(what, nil, release)
}

// If the voters that answer a leader and can write are no majority, a follower that has one must lead well
// within a lease, and stay. Some disks hang, and the leader is cut off from some voters. In an idle cluster,
// only the writes for leases hang.
func TestHungVoterDoesNotKeepLeader(t *testing.T) {
	for _, c := range []struct {
		voters, hung, far int
		leaderHangs       bool
		what              string
	}{
		{voters: 5, hung: 1, far: 2, what: "append"},
		{voters: 5, hung: 1, far: 2, what: "lease"},
		{voters: 5, hung: 2, far: 1, what: "append"}, // the successor needs the leader's vote
		{voters: 7, hung: 1, far: 3, what: "append"},
		{voters: 3, leaderHangs: true, far: 1, what: "append"},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				disks, release := brokenDisks{}, make(chan struct{})
				defer close(release)
				old := w.allVote(c.voters, disks.on)
				others := w.except(old)
				for _, m := range others[:c.hung] {
					disks.hang(m, c.what, release)
				}
				if c.leaderHangs {
					disks.hang(old, c.what, release)
				}
				for _, m := range others[c.hung:][:c.far] {
					w.net.Cut(old.name, m.name)
				}
				if c.what == "append" {
					go func() { _ = w.writeBy(old, "stuck") }()
				}
				w.until("another node leads", 4*tuning.Harmless, func() bool {
					return w.leader() != nil && w.leader() != old
				})
				next := w.lead()
				term := next.node.Status().Term
				advance(3 * time.Second)
				if err := w.writeBy(next, "after"); err != nil || next.node.Status().Term != term {
					t.Errorf("%s led in term %d: %v\n%s", next.name, term, err, w.describe())
				}
			})
		})
	}
}

// A leader whose only answering follower cannot write must outlast a short stall, step down in a long one, and
// let writes go on soon after it.
func TestLeaderWithOnlyHungFollower(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disks := brokenDisks{}
		old := w.allVote(3, disks.on)
		term := old.node.Status().Term
		others := w.except(old)
		others[0].kill()
		stall := func(length time.Duration) (led bool) {
			release := make(chan struct{})
			defer close(release)
			disks.hang(others[1], "append", release)
			go func() { _ = w.writeBy(old, "stuck") }()
			advance(length)
			return old.node.Status().IsLeader && old.node.Status().Term == term
		}
		if !stall(2500 * time.Millisecond) {
			t.Error("a short stall has ended the term")
		}
		advance(time.Second)
		if stall(6 * time.Second) {
			t.Error("it leads on without a majority that can write")
		}
		w.until("a write", 6*tuning.Harmless, func() bool { return w.leader() != nil && w.writeBy(w.leader(), "a") == nil })
	})
}

// A leader must stay while its disks only stall or are slow, or while enough voters can write.
func TestWritingMajorityKeepsLeader(t *testing.T) {
	for _, c := range []struct {
		name      string
		slow, far int
		takes     time.Duration
	}{
		{"all followers stall, and none is silent", 4, 0, 5 * time.Second},
		{"one stalls, and one is silent", 1, 1, 5 * time.Second},
		{"a slow one is needed", 1, 2, 700 * time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				disks := map[string]*slowDisk{}
				leader := w.allVote(5, func(cfg *Config) {
					disks[string(cfg.Node)] = new(slowDisk)
					disks[string(cfg.Node)].on(cfg)
				})
				others := w.except(leader)
				for _, m := range others[:c.slow] {
					disks[m.name].set(c.takes)
				}
				defer func() {
					for _, disk := range disks {
						disk.set(0)
					}
				}()
				for _, m := range others[c.slow:][:c.far] {
					w.net.Cut(leader.name, m.name)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				if _, err := leader.node.Propose(ctx, put("a")); err != nil {
					t.Error(err)
				}
				advance(4 * time.Second)
				if w.said(yieldMessage) > 0 {
					t.Error("the leader has yielded")
				}
			})
		})
	}
}
