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

// This file simulates data that existed before its chain did. Each piece has a size of
// its own, which identifies it on whatever disk it is copied to.

// existingMin is larger than any content that clients write.
const existingMin = 1000

// discover puts a copy on a node's disk that the cluster did not make: of a chain
// that will be created, or that exists already. Some are equal on several nodes,
// some have no hash.
func (w *World) discover(n *node) {
	id := chainID(1 + w.rng.IntN(w.made+w.Chains+2))
	c := w.newPiece(id, w.rng.IntN(3) > 0)
	if n.hasForeign(id) {
		return
	}
	n.find(c)
	if other := w.nodes[w.rng.IntN(len(w.nodes))]; c.SHA256 != "" && w.rng.IntN(2) == 0 && !other.hasForeign(id) {
		other.find(c)
	}
}

// newPiece returns a copy of data that is like no other. In the built-in store, it always has a hash, and the
// numbers of the cluster that made it. They are small, so that this cluster uses them too.
func (w *World) newPiece(id placement.ChainID, hashed bool) holder.Copy {
	w.pieces++
	c := holder.Copy{Chain: id, SizeBytes: existingMin + int64(w.pieces), Foreign: true}
	if hashed || w.emptyReady() {
		sum := sha256.Sum256(fmt.Append(nil, "existing", w.pieces))
		c.SHA256 = hex.EncodeToString(sum[:])
	}
	if w.emptyReady() {
		c.Epoch = placement.Epoch(1 + w.rng.IntN(200))
		c.Version = placement.Revision(1 + w.rng.IntN(200))
	}
	return c
}

// find puts existing data on the disk, and makes the node list it at once.
func (n *node) find(c holder.Copy) {
	n.w.note("%s has had data of %s before", n.id, c.Chain)
	n.disk = append(n.disk, c)
	n.seen = nil
	n.listed = n.w.now.Add(-time.Minute)
}

// forgetOrigin makes every copy foreign, as the store does if its record of who made them is damaged.
func (n *node) forgetOrigin() {
	n.w.note("%s does not know who made its copies", n.id)
	for i, c := range n.disk {
		n.disk[i].Foreign = true
		if n.wrong[c] {
			delete(n.wrong, c)
			n.wrong[n.disk[i]] = true
		}
	}
}

func (n *node) hasForeign(id placement.ChainID) bool {
	return slices.ContainsFunc(n.disk, func(c holder.Copy) bool { return c.Chain == id && c.Foreign })
}

// keepsExisting checks that a piece of existing data that is removed from a disk is on
// another one, unless somebody gave it up.
func (w *World) keepsExisting(n *node, c holder.Copy) error {
	switch {
	case c.SizeBytes < existingMin, w.Machine.View().FeatureLevel < feature.Adoption:
		return nil
	case w.wasPurged(n, c), w.givenUp[c.Chain] && !c.Foreign:
		return nil
	case w.undoing.listed[c.SHA256]: // it was a version, which has expired (docs/internals/rules.md#s29)
		return nil
	}
	same := func(x holder.Copy) bool { return x.Chain == c.Chain && x.SizeBytes == c.SizeBytes }
	if slices.ContainsFunc(w.nodes, func(o *node) bool { return slices.ContainsFunc(o.disk, same) }) {
		return nil
	}
	return fmt.Errorf("existing-data: node %s was told to remove the only copy of what existed before chain %s did: %+v",
		n.id, c.Chain, c)
}

// orphan names a copy that an operator can purge.
type orphan struct {
	node  placement.NodeID
	chain placement.ChainID
	epoch placement.Epoch
}

// wasPurged reports whether an operator has purged a copy on n.
func (w *World) wasPurged(n *node, c holder.Copy) bool {
	return w.purged[orphan{n.id, c.Chain, c.Epoch}]
}

// hasOnlyPurgedCopies reports whether a chain without a hash has no holder, and an operator has purged each copy of its
// data. A purged copy stays on its disk while a kept version has the same epoch, but is not adopted again.
func (w *World) hasOnlyPurgedCopies(c *placement.Chain) bool {
	if c.Content == nil || c.Content.SHA256 != "" || len(c.Holders) > 0 {
		return false
	}
	for _, n := range w.nodes {
		for _, x := range n.disk {
			if x.Chain == c.ID && x.SizeBytes == c.Content.Size && !w.wasPurged(n, x) {
				return false
			}
		}
	}
	return true
}

// giveUp notes which existing data an operation allows to be deleted.
func (w *World) giveUp(op fsm.Op) {
	switch b := op.Body.(type) {
	case *fsm.DeleteChain:
		w.givenUp[b.Chain] = true
	case *fsm.PurgeChain:
		w.givenUp[b.Chain] = true
	case *fsm.RevertChain:
		w.givenUp[b.Chain] = true
	case *fsm.CommitContent:
		w.givenUp[b.Chain] = true
	case *fsm.PutChain:
		if b.From != "" && !w.emptyReady() { // another runner keeps no versions (docs/internals/rules.md#s29)
			w.givenUp[b.Chain] = true
		}
	case *fsm.PurgeOrphan:
		w.Machine.View().UnlistedCopies(b.Node, func(s fsm.UnlistedCopy) bool {
			if s.Chain == b.Chain && s.Verdict == fsm.CopyDiscard {
				w.purged[orphan{s.Node, s.Chain, s.Epoch}] = true
			}
			return true
		})
	case *fsm.RemoveNode:
		if n := w.node(b.Node); b.AllowDataLoss && n != nil {
			for _, c := range n.disk {
				w.givenUp[c.Chain] = true
				// Without a hash nobody knows it again if the node comes back.
				w.lostDisks[c.Chain] = w.lostDisks[c.Chain] || c.SHA256 == "" && c.SizeBytes >= existingMin
			}
		}
	}
}

// choose adopts, as an operator would, the right copy of each chain that has no holder
// any more and whose data has no hash. A restore during an adoption can cause that, and so
// can a copy that the state has reason to doubt.
func (w *World) choose() error {
	v := w.Machine.View()
	for _, c := range w.chains() {
		if len(c.Holders) > 0 || !c.EverReady || c.SHA256() != "" || v.RestoreGuard != nil {
			continue
		}
		for _, n := range w.nodes {
			right := false
			v.UnlistedCopies(n.id, func(s fsm.UnlistedCopy) bool {
				fits := s.Doubted && s.SHA256 == ""
				if c.Content != nil {
					fits = s.SizeBytes == c.Content.Size
				}
				right = s.Chain == c.ID && s.Verdict == fsm.CopyWait && fits
				return !right
			})
			if right {
				body := fsm.NewPutChain(c.ID, *c.Spec)
				body.From = n.id
				return w.apply(fsm.Op{Actor: "operator", Reason: "this is the data", Body: body})
			}
		}
	}
	return nil
}

// admit removes, as an operator would, each dead node whose disk was replaced. Until then
// its new process may not use the name.
func (w *World) admit() error {
	for _, n := range w.nodes {
		m := w.Machine.View().Node(n.id)
		if m == nil || !n.up || m.Instance == n.instanceName() || m.State != placement.NodeDead && m.State != placement.NodeLeft {
			continue
		}
		if err := w.apply(fsm.Op{Actor: "operator", Reason: "its disk was replaced", Body: &fsm.RemoveNode{Node: n.id, AllowDataLoss: true}}); err != nil {
			return err
		}
	}
	return nil
}
