package sim

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// pull is a transfer under way.
type pull struct {
	a       placement.Task
	began   placement.Time
	done    placement.Time
	told    placement.Time // when it last reported progress
	stalled bool           // it does not report progress
	tries   int
}

// begin starts the pulls that Diff asks for.
func (n *node) begin(list []placement.Task) {
	w := n.w
	for _, a := range list {
		if slices.ContainsFunc(n.pulls, func(p pull) bool { return p.a.Chain == a.Chain }) {
			continue
		}
		if a.Phase == placement.Ready && n.recordCommit(&a) {
			continue
		}
		p := pull{a: a, began: w.now, told: w.now}
		p.done = w.now.Add(n.pullTime())
		p.stalled = w.chance("pull stalled", 20)
		n.pulls = append(n.pulls, p)
	}
}

// recordCommit gives the upload of a ready task its version, and reports whether there is such an upload.
func (n *node) recordCommit(a *placement.Task) bool {
	i := slices.IndexFunc(n.disk, func(c holder.Copy) bool {
		return c.Chain == a.Chain && c.Epoch == a.Epoch && c.SHA256 == a.SHA256() && c.Staged && !c.Foreign
	})
	if i < 0 {
		return false
	}
	c := n.disk[i]
	c.Staged = false
	c.Base = 0
	c.Version = a.Content.Version
	n.wrong[c] = n.wrong[n.disk[i]]
	n.store(c)
	return true
}

// pullTime returns how long a pull takes: seconds, or longer than any cooldown and deadline.
func (n *node) pullTime() time.Duration {
	w := n.w
	switch {
	case w.Quiet && n.slow > 0:
		return n.slow
	case w.healed || w.Quiet:
		return time.Second
	case w.chance("pull slow", 12):
		return time.Duration(1+w.rng.IntN(15)) * time.Minute
	}
	return time.Duration(w.rng.IntN(1+w.rng.IntN(30000))) * time.Millisecond
}

// pull continues the pulls in progress. It ends those that are no longer asked for, and
// those that are due succeed, or fail if no source has the bytes.
func (n *node) pull(d placement.Tasks) {
	var rest []pull
	var said []placement.ReportItem
	for _, p := range n.pulls {
		i := slices.IndexFunc(d.List, func(x placement.Task) bool {
			return x.Chain == p.a.Chain && x.Epoch == p.a.Epoch && x.Phase == placement.Pulling
		})
		switch {
		case i < 0:
		case n.w.now < p.done:
			if every := d.MoveDeadline / 10; !p.stalled && n.w.now.Sub(p.told) >= every {
				p.told = n.w.now
				said = append(said, placement.ReportItem{
					Chain: p.a.Chain, Epoch: p.a.Epoch, Phase: placement.ReportPulling,
					BytesDone: int64(n.w.now - p.began), BytesTotal: int64(p.done - p.began),
				})
			}
			rest = append(rest, p)
		case n.transfer(&d.List[i]):
		case p.tries >= 3:
			said = append(said, placement.ReportItem{Chain: p.a.Chain, Epoch: p.a.Epoch, Phase: placement.ReportFailed, Error: "no source answered"})
		default:
			p.tries, p.done = p.tries+1, n.w.now.Add(time.Second)
			rest = append(rest, p)
		}
	}
	n.pulls = rest
	if len(said) > 0 {
		n.send(d, false, said)
	}
}

// newest returns the copy with that hash that another node pulls, or nil. The store finds a content by its
// hash, whoever made the copy.
func (n *node) newest(id placement.ChainID, sha string) *holder.Copy {
	var found *holder.Copy
	for _, c := range n.disk {
		same := c.Chain == id && c.SHA256 == sha && (sha != "" || !c.Foreign)
		if same && !n.wrong[c] && (found == nil || c.Epoch > found.Epoch) {
			found = &c
		}
	}
	return found
}

// own returns the copy on the disk that a pull takes over, or nil.
func (n *node) own(a *placement.Task) *holder.Copy {
	for _, c := range n.disk {
		if a.Adopt && c.Chain == a.Chain && c.Epoch == a.AdoptEpoch && c.SHA256 == a.SHA256() && !n.wrong[c] {
			return &c
		}
	}
	if a.SHA256() == "" {
		return nil // without a hash nobody knows whether another copy is the same
	}
	return n.newest(a.Chain, a.SHA256())
}

// setAside removes a copy that turns out to have other bytes when it is read.
func (n *node) setAside(id placement.ChainID, sha string) {
	w := n.w
	if c := w.Machine.View().Chain(id); c != nil && c.SHA256() == sha && w.gone(c) && n.hasUnreadCopy(c) {
		w.lostDisks[id] = true
	}
	n.disk = slices.DeleteFunc(n.disk, func(c holder.Copy) bool { return c.Chain == id && c.SHA256 == sha && n.wrong[c] })
	n.seen = nil
}

// hasUnreadCopy reports whether the chain has no ready holder, and the node has its content with wrong bytes. Nobody
// has read that copy, so a new chain may have adopted it, or a restored one gone back to it. The removal of a last
// good copy is caught by drop.
func (n *node) hasUnreadCopy(c *placement.Chain) bool {
	isWrong := func(x holder.Copy) bool { return x.Chain == c.ID && x.SHA256 == c.SHA256() && n.wrong[x] }
	isReady := func(h placement.Holder) bool { return h.Phase == placement.Ready }
	return slices.ContainsFunc(n.disk, isWrong) && !slices.ContainsFunc(c.Holders, isReady)
}

// countsOnUnreadCopy reports whether any node has such a copy.
func (w *World) countsOnUnreadCopy(c *placement.Chain) bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.hasUnreadCopy(c) })
}

// transfer makes the copy, if it can be made.
func (n *node) transfer(a *placement.Task) bool {
	w := n.w
	sha := a.SHA256()
	n.setAside(a.Chain, sha)
	from := n.own(a)
	here := from != nil
	for _, s := range a.Sources {
		if o := w.node(s.Node); from == nil && n.reachable() && o.reachable() {
			o.setAside(a.Chain, sha)
			from = o.newest(a.Chain, sha)
		}
	}
	if from == nil && a.Content == nil && (a.First || w.emptyReady() && len(a.Sources) > 0) {
		from = &holder.Copy{SizeBytes: a.Spec.SizeBytes}
	}
	if from == nil || n.fails || w.chance("pull failed", 10) {
		return false
	}
	size := from.SizeBytes
	n.disk = slices.DeleteFunc(n.disk, func(x holder.Copy) bool { // these are the cluster's now
		return x.Foreign && x.Chain == a.Chain && x.SHA256 == sha && (sha != "" || x == *from)
	})
	made := holder.Copy{Chain: a.Chain, Epoch: a.Epoch, SHA256: sha, SizeBytes: size}
	if a.Content != nil {
		made.Version = a.Content.Version
	}
	n.store(made)
	checked := n.view.FeatureLevel >= feature.Adoption
	if sha != "" && !here && checked && w.allTrue(a.Chain) && w.chance("false ready", 40) {
		n.wrong[made] = true
	}
	w.note("%s has a copy of %s of epoch %d", n.id, a.Chain, a.Epoch)
	return true
}

// allTrue reports whether every copy of a chain has the right bytes. At most one copy of a
// chain may have wrong ones, or the last good copy could be dropped.
func (w *World) allTrue(id placement.ChainID) bool {
	return !slices.ContainsFunc(w.nodes, func(n *node) bool {
		return slices.ContainsFunc(n.disk, func(c holder.Copy) bool { return c.Chain == id && n.wrong[c] })
	})
}
