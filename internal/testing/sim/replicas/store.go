package replicas

import (
	"crypto/sha256"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/origin"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Nodes without an adapter hold the other chains. The real [holder.Diff] says what they do, and the real
// [origin.Record] which files of a built-in store are foreign. An external runner does not know that. Pulls take
// no time: package sim has slow ones.

// listEvery is how often such a node looks for files that need a verdict.
const listEvery = 10 * time.Second

// holdFiles is one turn of a node without an adapter.
func (n *node) holdFiles() {
	w := n.w
	process := n.incarnation(n.view)
	if process == 0 {
		return
	}
	n.view.OwnedOn(n.id).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		if o := n.view.Owner(id); o.Incarnation == process && o.Yielding != "" {
			n.release(id, o.Token, false)
		}
		return true
	})
	n.updateOrigins()
	tasks := n.view.Tasks(n.id)
	for i := range tasks.List {
		tasks.List[i].DropAfter = w.wall()
	}
	for _, old := range n.tasks {
		remains := func(c holder.Copy) bool { return c.Chain == old.Chain && !isNamed(&tasks, c) }
		n.left = n.left || (!hasTask(&tasks, old.Chain) && slices.ContainsFunc(n.files, remains))
	}
	n.tasks = tasks.List
	plan := holder.Diff(tasks, n.files, w.wall())
	for _, p := range plan.Proofs {
		if w.node(p.Successor.Node).hasFile(p.Chain, p.SHA256) {
			plan.Drops = append(plan.Drops, p.Copy)
		}
	}
	for _, c := range plan.Drops {
		n.files = slices.DeleteFunc(n.files, func(x holder.Copy) bool { return x == c })
		w.judgeFile(n, c)
	}
	for i := range plan.Pulls {
		n.pull(&plan.Pulls[i])
	}
	r := &fsm.Report{Node: n.id, Lineage: tasks.Lineage, Incarnation: process, Revision: tasks.Revision}
	r.Inventory = tasks.WantInventory
	if w.now >= n.listAt && n.reachable() {
		n.listAt = w.now + listEvery
		r.Inventory = n.hasStray(&tasks) || r.Inventory || n.left
		n.left = false
	}
	if r.Inventory {
		for _, c := range n.files {
			r.Items = append(r.Items, c.Item())
		}
	} else {
		r.Items = plan.Reports
	}
	if n.reachable() && (r.Inventory || len(r.Items) > 0) {
		w.send(string(n.id), r)
	}
}

// hasStray reports whether a file makes the holder loop send an inventory without being asked.
func (n *node) hasStray(tasks *placement.Tasks) (found bool) {
	for _, c := range n.files {
		sameBytes := func(k placement.Kept) bool { return k.Chain == c.Chain && k.SHA256 == c.SHA256 && c.SHA256 != "" }
		switch {
		case isNamed(tasks, c):
			n.waited[c] = 0
		case c.Foreign || slices.ContainsFunc(tasks.Keep, sameBytes):
			found = true
		case hasTask(tasks, c.Chain):
			isEmpty := func(t placement.Task) bool {
				return t.Chain == c.Chain && t.Phase == placement.Ready && t.Content == nil && t.Epoch != c.Epoch
			}
			isEarlier := func(t placement.Task) bool { return t.Chain == c.Chain && t.Epoch < c.Epoch }
			if slices.ContainsFunc(tasks.List, isEarlier) {
				found = n.reportsLingering(c) || found
			} else {
				n.waited[c] = 0
			}
			found = found || (c.SHA256 != "" && slices.ContainsFunc(tasks.List, isEmpty))
		case tasks.EmptyReady && c.Staged:
			found = n.reportsLingering(c) || found
		default:
			found = found || !tasks.EmptyReady || c.SHA256 != ""
		}
	}
	return found
}

// reportsLingering counts a listing that has found c, and reports true at ever longer intervals.
func (n *node) reportsLingering(c holder.Copy) bool {
	n.waited[c]++
	return n.waited[c] >= 2 && bits.OnesCount(n.waited[c]) == 1
}

func hasTask(tasks *placement.Tasks, id placement.ChainID) bool {
	return slices.ContainsFunc(tasks.List, func(t placement.Task) bool { return t.Chain == id })
}

// isNamed reports whether the tasks say to keep exactly c.
func isNamed(tasks *placement.Tasks, c holder.Copy) bool {
	return !c.Foreign && slices.Contains(tasks.Keep, placement.Kept{Chain: c.Chain, Epoch: c.Epoch, SHA256: c.SHA256})
}

// updateOrigins marks the files of other clusters, as the built-in store does before it lists or makes a copy.
func (n *node) updateOrigins() {
	ids := n.view.Origins(n.clusters)
	if n.runs != stored || n.origins.Cluster == ids[0] {
		return
	}
	n.origins.Foreign = slices.DeleteFunc(n.origins.Foreign, func(f origin.Foreign) bool { // pulled again since
		return !slices.ContainsFunc(n.files, func(c holder.Copy) bool { return c.Foreign && nameOf(c) == f.Name })
	})
	var held []origin.Name
	for _, c := range n.files {
		held = append(held, nameOf(c))
	}
	n.origins = n.origins.Join(ids, held)
	foreign := n.origins.Origins()
	for i, name := range held {
		n.files[i].Origin, n.files[i].Foreign = foreign[name]
	}
}

func nameOf(c holder.Copy) origin.Name {
	return origin.Name{Chain: c.Chain, Epoch: c.Epoch, SHA256: c.SHA256}
}

// loseDisk replaces the disk of a node with an empty one.
func (n *node) loseDisk() {
	n.stop()
	for _, c := range n.files {
		n.w.noteDestroyed(n, c, n.w.Machine.View().Chain(c.Chain))
	}
	n.servers = nil
	n.files = nil
	n.origins = origin.Record{}
	n.disk++
	n.suffer(off)
}

// damageFile removes one file of a node, as a scrub does that finds it damaged.
func (n *node) damageFile() {
	if len(n.files) > 0 {
		c := pick(n.w, n.files...)
		n.w.noteDestroyed(n, c, n.w.Machine.View().Chain(c.Chain))
		n.files = slices.DeleteFunc(n.files, func(x holder.Copy) bool { return x.Chain == c.Chain && x.SHA256 == c.SHA256 })
	}
}

func (n *node) hasFile(id placement.ChainID, sha string) bool {
	return slices.ContainsFunc(n.files, func(c holder.Copy) bool { return c.Chain == id && c.SHA256 == sha })
}

// pull makes the copy of a task, if its bytes can be had.
func (n *node) pull(t *placement.Task) {
	made := holder.Copy{Chain: t.Chain, Epoch: t.Epoch, SHA256: t.SHA256()}
	serves := func(s placement.Source) bool {
		from := n.w.node(s.Node)
		return from.reachable() && from.hasFile(made.Chain, made.SHA256)
	}
	if t.Content != nil {
		if !n.hasFile(made.Chain, made.SHA256) && !slices.ContainsFunc(t.Sources, serves) {
			return
		}
		made.Version = t.Content.Version
		made.SizeBytes = t.Content.Size
	} else if n.runs == external && !n.pullData(t, &made) {
		return
	}
	n.files = slices.DeleteFunc(n.files, func(c holder.Copy) bool {
		return c.Chain == made.Chain && c.SHA256 == made.SHA256 && (c.Epoch == made.Epoch || c.Foreign)
	})
	n.files = append(n.files, made)
}

// pullData gives the copy made the data of an external runner: its own, that of a source, or new data. It reports
// whether there is any.
func (n *node) pullData(t *placement.Task, made *holder.Copy) bool {
	take := func(from *node, epoch placement.Epoch) bool {
		i := slices.IndexFunc(from.files, func(c holder.Copy) bool { return c.Chain == t.Chain && c.Epoch == epoch })
		if i >= 0 {
			made.Version = from.files[i].Version
		}
		return i >= 0
	}
	if t.Adopt {
		return take(n, t.AdoptEpoch)
	}
	for _, s := range t.Sources {
		from := n.w.node(s.Node)
		if from.runs != external || (from.reachable() && take(from, n.view.Chain(t.Chain).Holder(s.Node).Epoch)) {
			return true
		}
	}
	n.w.writes++
	made.Version = placement.Revision(n.w.writes)
	return t.First
}

// fileAt returns what the node has of a chain under an epoch. Its sha is the given one if there is nothing.
func (n *node) fileAt(id placement.ChainID, epoch placement.Epoch, sha string) file {
	for _, c := range n.files {
		if c.Chain == id && c.Epoch == epoch && c.SHA256 == sha {
			return fileOf(c)
		}
	}
	return file{id, sha}
}

// put is a client that writes a new content, if c can have one now.
func (w *World) put(c *placement.Chain) {
	v := w.Machine.View()
	w.writes++
	sha := fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, w.writes)))
	w.chose(sha)
	op := &fsm.CommitContent{Chain: c.ID, SHA256: sha, Size: 1, Lineage: v.Lineage}
	if c.Content != nil {
		op.Base = c.Content.Version
	}
	if o := v.Owner(c.ID); !o.Vacant() {
		op.Token = o.Token
	}
	for _, h := range c.Holders {
		n := w.node(h.Node)
		current := n.incarnation(v) != 0 && n.view.Lineage == v.Lineage && n.view.Surveyed(n.id)
		if n.runs == stored && n.reachable() && current && h.Phase != placement.Dropping {
			op.Holders = append(op.Holders, fsm.StoredCopy{Node: n.id, Incarnation: n.incarnation(v), Epoch: h.Epoch})
		}
	}
	for _, h := range op.Holders {
		n := w.node(h.Node)
		n.updateOrigins()
		n.files = append(n.files, holder.Copy{
			Chain: c.ID, Epoch: h.Epoch, SHA256: sha, SizeBytes: op.Size, Staged: true, Base: op.Base,
		})
	}
	if len(op.Holders) == 0 || w.chance(20) { // the node that has received it fails
		return
	}
	var commit fsm.Body = op
	if w.chance(10) {
		commit = (*fsm.ReplaceContent)(op)
	}
	if !w.command(commit).OK() {
		for _, h := range op.Holders {
			n := w.node(h.Node)
			if !w.chance(4) { // it learns of the refusal
				n.files = n.files[:len(n.files)-1]
			}
		}
		return
	}
	w.note("%s has content %.6s after %.6s", c.ID, sha, c.SHA256())
	w.Counts["contents confirmed"]++
	inRunner := func(n *node) bool { return n.runs == external && n.hasFile(c.ID, c.SHA256()) }
	if commit == fsm.Body(op) || slices.ContainsFunc(w.machines, inRunner) {
		w.forfeitFile(c.ID, c.SHA256(), superseded)
	}
	w.files[file{c.ID, sha}] = ""
}
