package sim

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// undoing is what a world knows of the versions of its chains (docs/internals/rules.md#s29, #s30).
type undoing struct {
	rng *rand.Rand // of its own, so that the seeds of other worlds keep their histories; nil = no such events
	// written has the acknowledged contents of each chain, in order, since an operator last chose
	// what becomes of it.
	written map[placement.ChainID][]string
	listed  map[string]bool                // hashes that the state has offered to an operator
	found   map[placement.ChainID][]string // the found versions that the state shows now
	// unknown has the last content of each chain that a recovery has forgotten, until that is current again or an
	// operator decides about the chain. No expiry excuses its loss.
	unknown map[placement.ChainID]string
}

func newUndoing(o Options) undoing {
	u := undoing{written: map[placement.ChainID][]string{}, listed: map[string]bool{}}
	u.unknown = map[placement.ChainID]string{}
	if o.Seed%4 == 3 && !o.Quiet {
		u.rng = rand.New(rand.NewPCG(o.Seed, 6))
	}
	return u
}

// undo lets an operator undo or erase something, or a disaster strike, now and then.
func (w *World) undo() {
	rng := w.undoing.rng
	if rng == nil || w.Machine.View().FeatureLevel < fsm.VersionsLevel || !w.emptyReady() {
		return
	}
	id := chainID(1 + rng.IntN(w.made))
	do := func(kind string, body fsm.Body) {
		w.Faults[kind]++
		w.note("operator %T %+v", body, body)
		w.keepError(w.apply(fsm.Op{Actor: "operator", Reason: kind, Body: body}))
	}
	switch all, draw := w.Machine.View().Versions(id), rng.IntN(200); {
	case draw < 40:
		w.put()
	case draw < 43:
		do("chain deleted", &fsm.DeleteChain{Chain: id})
	case draw < 70 && len(all) > 0:
		do("chain undeleted", &fsm.UndeleteChain{Chain: id})
	case draw < 76 && len(all) > 0:
		do("chain reverted", &fsm.RevertChain{Chain: id, SHA256: all[rng.IntN(len(all))].SHA256})
	case draw == 76:
		do("versions purged", []fsm.Body{&fsm.PurgeVersions{Chain: id}, &fsm.PurgeChain{Chain: id}}[rng.IntN(2)])
	case draw == 77:
		c := w.Machine.View().Config
		c.DeleteGrace = time.Duration(rng.IntN(120)) * time.Second
		do("grace changed", fsm.NewPutConfig(c))
	case draw == 78:
		w.burn(id)
	case draw == 79 && w.saved != nil && !w.serves: // owners of the lost entries would run on
		w.Faults["end of the log lost"]++
		w.keepError(w.recoverSaved())
	}
}

// burn replaces the disks that have the current content of a chain, if another has an older one.
func (w *World) burn(id placement.ChainID) {
	c := w.Machine.View().Chain(id)
	behind := func(h placement.Holder) bool { return h.SHA256 != "" && !w.node(h.Node).has(id, c.SHA256()) }
	if c == nil || !slices.ContainsFunc(c.Holders, behind) {
		return
	}
	w.Faults["last copies lost"]++
	for _, n := range w.nodes {
		if n.has(id, c.SHA256()) {
			if n.up {
				n.crash()
			}
			n.wipe()
		}
	}
}

// recoverSaved goes on from the saved state as raft recover does from a log that is behind.
func (w *World) recoverSaved() error {
	saved, err := fsm.ReadSnapshot(bytes.NewReader(w.saved))
	if err != nil || saved.FeatureLevel < fsm.VersionsLevel || saved.Lineage != w.Machine.View().Lineage {
		return err
	}
	now := w.Machine.View()
	saved.ClusterID, saved.Index, saved.Term, saved.Now = now.ClusterID+"r", now.Index, now.Term, now.Now
	for id := range w.undoing.written {
		// The disks do not tell that a chain was deleted (docs/internals/rules.md#s29).
		was, wasDeleted := saved.Tombstone(id)
		if is, deleted := now.Tombstone(id); is != was || deleted != wasDeleted {
			delete(w.undoing.written, id)
		}
	}
	clear(w.undoing.unknown)
	for id, written := range w.undoing.written {
		_, deleted := saved.Tombstone(id)
		if saved.Chain(id) == nil && !deleted && len(written) > 0 && saved.FeatureLevel >= feature.Unheard {
			w.undoing.unknown[id] = written[len(written)-1]
		}
	}
	for _, n := range w.nodes { // every node must be stopped for a recovery
		if n.up {
			n.crash()
		}
	}
	if err := w.restoreOver(saved); err != nil {
		return err
	}
	for _, n := range w.nodes {
		if w.undoing.rng.IntN(4) > 0 { // the others return later
			n.start()
		}
	}
	return nil
}

// noteVersions records what an accepted operation means for the versions of chains.
func (w *World) noteVersions(op fsm.Op) {
	u, v := &w.undoing, w.Machine.View()
	if u.rng == nil || v.FeatureLevel < fsm.VersionsLevel {
		return
	}
	switch b := op.Body.(type) {
	case *fsm.CommitContent:
		u.written[b.Chain] = append(u.written[b.Chain], b.SHA256)
	case *fsm.DeleteChain:
		delete(u.written, b.Chain)
	case *fsm.PurgeChain:
		delete(u.written, b.Chain)
	case *fsm.RevertChain:
		delete(u.written, b.Chain)
		w.lostDisks[b.Chain] = w.lostDisks[b.Chain] || w.gone(v.Chain(b.Chain)) // the loss of that version was not reported yet
	case *fsm.UndeleteChain:
		w.lostDisks[b.Chain] = w.lostDisks[b.Chain] || w.lineages > 0 && w.gone(v.Chain(b.Chain)) // a restore had named that content
	case *fsm.PurgeOrphan:
		delete(u.written, b.Chain)
	case *fsm.PurgeVersions: // it also erases the found versions that the operator was shown
		delete(u.unknown, b.Chain)
		for _, sha := range u.found[b.Chain] {
			u.listed[sha] = true
		}
	case *fsm.PutChain:
		if b.From != "" {
			delete(u.written, b.Chain)
		}
	}
	u.found = map[placement.ChainID][]string{}
	for nth := range w.made {
		id := chainID(nth + 1)
		if c := v.Chain(id); u.written[id] == nil || (c != nil && u.goesOnFromUnknown(c)) {
			delete(u.unknown, id)
		}
		for _, x := range v.Versions(id) {
			u.listed[x.SHA256] = u.listed[x.SHA256] || x.Kept != 0
			if x.State == fsm.VersionFound {
				u.found[id] = append(u.found[id], x.SHA256)
			}
		}
	}
}

// goesOnFromUnknown reports whether c has its forgotten content again, or an upload that was never acknowledged.
// The disks do not tell such an upload from an acknowledged one, so it replaces the content that it was made over.
func (u *undoing) goesOnFromUnknown(c *placement.Chain) bool {
	sha := c.SHA256()
	return sha == u.unknown[c.ID] || (sha != "" && !slices.Contains(u.written[c.ID], sha))
}

// keepsNewest checks that a copy which was removed from a disk was not the last one of the newest
// acknowledged version that any disk has, unless an operator has been offered it.
func (w *World) keepsNewest(n *node, c holder.Copy) error {
	written := w.undoing.written[c.Chain]
	i := slices.Index(written, c.SHA256)
	if i < 0 || !w.emptyReady() {
		return nil
	}
	last := !slices.ContainsFunc(w.nodes, func(o *node) bool { return o.has(c.Chain, c.SHA256) })
	if last && w.undoing.unknown[c.Chain] == c.SHA256 {
		return fmt.Errorf("disks-count: node %s removed %.8s of chain %s, which the recovered state has never had",
			n.id, c.SHA256, c.Chain)
	}
	if w.undoing.listed[c.SHA256] {
		if last {
			w.undoing.written[c.Chain] = written[i+1:] // the operator did not want it, nor what it had replaced
		}
		return nil
	}
	for _, sha := range written[i:] {
		// The state counts on a disk until it learns that the disk is gone or has wrong bytes.
		counted := func(h placement.Holder) bool { return h.Phase == placement.Ready && h.SHA256 == sha && sha != c.SHA256 }
		if slices.ContainsFunc(w.nodes, func(o *node) bool { return o.has(c.Chain, sha) }) ||
			n.view.Chain(c.Chain) != nil && slices.ContainsFunc(n.view.Chain(c.Chain).Holders, counted) {
			return nil
		}
	}
	return fmt.Errorf("disks-count: node %s removed %.8s, the newest version of chain %s on any disk:%s", n.id, c.SHA256, c.Chain, w.onDisks(c.Chain))
}
