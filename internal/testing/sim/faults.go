package sim

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// inject causes faults and operator commands at random.
func (w *World) inject() {
	w.breakNode(w.nodes[w.rng.IntN(len(w.nodes))])
	switch {
	case w.chance("leader change", 40):
		w.keepError(w.elect())
	case w.chance("leader paused", 200): // and all that waits for it
		w.pass(time.Duration(w.rng.IntN(600)) * time.Second)
		w.note("all pause")
	}
	if w.Judged {
		w.trouble()
	}
	w.stale()
	if w.chance("", 8) {
		w.command()
	}
	if w.chance("put", 12) {
		w.put()
	}
	w.keepError(w.saveOrRestore())
	if w.chance("", 60) {
		w.changeScorer()
	}
	if !w.Judged && w.chance("level raised", 100) {
		w.note("feature level %d", fsm.Level)
		w.keepError(w.raise())
	}
	if w.chance("existing data found late", 100) {
		w.discover(w.nodes[w.rng.IntN(len(w.nodes))])
	}
	if w.chance("", 10) {
		w.gossip()
	}
}

// breakNode begins or ends a fault of a node.
func (w *World) breakNode(n *node) {
	switch {
	case n.up && w.chance("crash", 60):
		n.crash()
	case !n.up && w.rng.IntN(15) == 0:
		if w.mayWipe(n) && w.chance("disk replaced", 3) {
			n.wipe()
		}
		n.start()
	case n.up && w.chance("restart", 100):
		n.crash()
		if w.emptyReady() && w.Machine.View().FeatureLevel >= feature.Adoption && w.chance("origin damaged", 4) {
			n.forgetOrigin()
		}
		n.start()
	case !n.cut && w.chance("node cut off", 80):
		n.cut = true
		w.note("cut %s", n.id)
	case n.cut && w.rng.IntN(12) == 0:
		n.cut = false
		w.note("join %s", n.id)
	case !n.deaf && w.chance("probes fail", 60):
		n.deaf = true
		w.note("%s answers no probes", n.id)
	case n.deaf && w.rng.IntN(8) == 0:
		n.deaf = false
		w.note("%s answers probes", n.id)
	}
}

// stale commits batches that are late, perhaps those of a deposed leader.
func (w *World) stale() {
	if len(w.late) > 0 && w.rng.IntN(8) == 0 {
		w.keepError(w.commitLate())
	}
}

// commitLate commits the oldest batch that is late.
func (w *World) commitLate() error {
	b := w.late[0]
	w.late = w.late[1:]
	// No entry is ahead of the leader's clock, because a node stops the proposer of a term before the next one begins.
	b.Now = min(b.Now, w.Clock)
	if b.Term != 0 && b.Term != w.Term {
		w.Faults["batch of a deposed leader"]++
	}
	return w.commit(b)
}

// keepError keeps the first error of a commit for the next step to return.
func (w *World) keepError(err error) {
	if w.failed == nil {
		w.failed = err
	}
}

// mayWipe reports whether the node's disk may be replaced: every content on it must be
// on another disk that is to keep it, so that no more than write_copies−1 disks are
// lost. That includes content that is still being put. A chain without content may lose its last
// copy.
func (w *World) mayWipe(n *node) bool {
	v := w.Machine.View()
	if m := v.Node(n.id); m == nil || m.State != placement.NodeDead {
		return false
	}
	for _, c := range n.disk {
		chain := v.Chain(c.Chain)
		if chain != nil && chain.Content != nil && !w.elsewhere(chain, n) {
			return false
		}
		if chain != nil && !chain.EverReady && c.SHA256 != "" && v.RestoreGuard != nil {
			return false // the chain may adopt this content when the guard ends
		}
	}
	return !w.putNeeds(n)
}

// putNeeds reports whether content that is on its way to the log is on no disk but n's.
func (w *World) putNeeds(n *node) bool {
	return slices.ContainsFunc(w.late, func(b fsm.Batch) bool {
		put, ok := b.Ops[0].Body.(*fsm.CommitContent)
		return ok && n.has(put.Chain, put.SHA256) && !slices.ContainsFunc(w.nodes, func(o *node) bool {
			return o != n && o.has(put.Chain, put.SHA256)
		})
	})
}

// elsewhere reports whether a disk other than n's has the content of a chain, and is to
// keep it.
func (w *World) elsewhere(c *placement.Chain, n *node) bool {
	for _, o := range w.nodes {
		if h := c.Holder(o.id); o != n && o.has(c.ID, c.SHA256()) && (h == nil || h.Phase != placement.Dropping) {
			return true
		}
	}
	return false
}

// chains returns all chains.
func (w *World) chains() []*placement.Chain {
	var all []*placement.Chain
	w.Machine.View().Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		all = append(all, c)
		return true
	})
	return all
}

// put writes new content to a chain as a receiving node does: to the disks of
// write_copies holders first, then into the log. The commit may be lost.
func (w *World) put() {
	chains := w.chains()
	if len(chains) == 0 {
		return
	}
	c := chains[w.rng.IntN(len(chains))]
	v := w.Machine.View()
	if v.FeatureLevel >= feature.Adoption && v.LiveCount(c) == 0 && w.chance("put without a live copy", 2) {
		w.keepError(w.apply(fsm.Op{Actor: "client", Reason: "put", Body: &fsm.AwaitContent{Chain: c.ID}}))
		return // the bytes come when there are holders: with another put
	}
	op := w.stage(c)
	switch {
	case w.chance("put lost", 8):
	case w.chance("put late", 6):
		w.late = append(w.late, fsm.Batch{Now: w.Clock, Ops: []fsm.Op{op}})
	default:
		w.keepError(w.apply(op))
	}
}

// stage stores new content of a chain on the disks of write_copies holders, and
// returns its commit.
func (w *World) stage(c *placement.Chain) fsm.Op {
	v := w.Machine.View()
	w.writes++
	sum := sha256.Sum256(fmt.Appendf(nil, "%d", w.writes))
	body := &fsm.CommitContent{Chain: c.ID, SHA256: hex.EncodeToString(sum[:]), Size: int64(w.rng.IntN(1000))}
	if c.Content != nil {
		body.Base = c.Content.Version
	}
	if v.FeatureLevel >= feature.Uploads {
		body.Lineage = v.Lineage
	}
	if o := v.Owner(c.ID); !o.Vacant() && !w.chance("put without the owner's token", 10) {
		body.Token = o.Token
	}
	for _, h := range c.Holders {
		n := w.node(h.Node)
		m := v.Node(h.Node)
		if len(body.Holders) == v.Config.WriteCopiesFor(c.Spec) || !n.reachable() || h.Phase == placement.Dropping || m == nil || m.Process != n.name() || n.view.Lineage != v.Lineage ||
			m.EmptyReady() && !n.view.Surveyed(n.id) {
			continue
		}
		n.store(holder.Copy{Chain: c.ID, Epoch: h.Epoch, SHA256: body.SHA256, SizeBytes: body.Size, Staged: true, Base: body.Base})
		n.seen = nil
		body.Holders = append(body.Holders, fsm.StoredCopy{Node: h.Node, Incarnation: m.Incarnation, Epoch: h.Epoch})
	}
	w.note("put %s over version %d, stored on %d disks", c.ID, body.Base, len(body.Holders))
	return fsm.Op{Actor: "client", Reason: "put", Body: body}
}
