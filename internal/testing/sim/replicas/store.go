package replicas

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Nodes without an adapter hold the other chains. The real [holder.Diff] says what they do. Their pulls take
// no time, and their disks stay whole: package sim has those faults.

// listEvery is how often such a node sends an inventory without being asked.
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
	tasks := n.view.Tasks(n.id)
	for i := range tasks.List {
		tasks.List[i].DropAfter = w.wall()
	}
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
	r.Inventory = tasks.WantInventory || w.now%listEvery == 0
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
	}
	n.files = slices.DeleteFunc(n.files, func(c holder.Copy) bool {
		return c.Chain == made.Chain && c.SHA256 == made.SHA256 && (c.Epoch == made.Epoch || (c.Foreign && t.Adopt))
	})
	n.files = append(n.files, made)
}

// put is a client that writes a new content, if c can have one now.
func (w *World) put(c *placement.Chain) {
	v := w.Machine.View()
	w.writes++
	sha := fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, w.writes)))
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
	if len(op.Holders) == 0 || !w.command(op).OK() {
		return
	}
	for _, h := range op.Holders {
		n := w.node(h.Node)
		n.files = append(n.files, holder.Copy{
			Chain: c.ID, Epoch: h.Epoch, SHA256: sha, SizeBytes: op.Size, Staged: true, Base: op.Base,
		})
	}
	w.note("%s has content %.6s after %.6s", c.ID, sha, c.SHA256())
	w.Counts["contents confirmed"]++
	w.forfeitFile(c.ID, c.SHA256(), superseded)
	w.files[file{c.ID, sha}] = ""
}
