package content

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api/server"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// recruit starts uploads until want of them are not late, and returns an error if the PUT cannot
// succeed.
//
// Holders with outdated copies are asked in addition. Otherwise, if a chain is always saved again
// before these copies are complete, they never are, and neither are the moves that wait for them.
func (p *put) recruit(view *fsm.View, c *placement.Chain, want int) error {
	if !p.started() {
		if err := p.awaitHolders(view, c, want); err != nil {
			return err
		}
	}
	stored := p.count(p.has)
	streaming := p.window.start > 0 && stored == 0 // an upload that began now would have nothing to read
	lacking := want - p.count(func(u *upload) bool { return p.has(u) || !u.late && !u.spare })
	for _, u := range p.candidates(view, c) {
		if streaming || lacking <= 0 && !u.spare || time.Now().Before(p.refusals[u.node].until) {
			continue
		}
		if p.begin(u); !u.late && !u.spare {
			lacking--
		}
	}
	accepted := p.count((*upload).accepted)
	if p.started() && (accepted >= want || streaming) {
		p.deadline = time.Now().Add(p.write.Timeout)
	}
	noSpace, usable := false, 0
	for _, u := range append(p.candidates(view, c), p.uploads...) {
		if !u.accepted() && errors.Is(p.refusals[u.node].err, holder.ErrNoSpace) {
			noSpace = true
		} else {
			usable++
		}
	}
	switch {
	case usable < want && (noSpace || p.started()),
		streaming && p.count(p.inWindow) == 0,
		accepted < want && !streaming && !time.Now().Before(p.deadline):
		return p.tooFew(view, c, want)
	}
	return nil
}

// If a holder copies one version after the other, PUTs also go to it from outdatedAfter to
// outdatedUntil of each minute. A slow disk delays them, so it is not done for all.
const (
	outdatedAfter = 10 * time.Second
	outdatedUntil = 30 * time.Second
)

// How long outdated copies may delay a short PUT. A long one may take twice as long.
const (
	spareWait     = time.Second
	spareWaitMove = 5 * time.Second // if a large copy moves to a node that has accepted, and is not known to be slow
)

// outdated returns the move of a holder if a PUT also goes to it, because it has been copying for
// long, and now copies the version that the PUT replaces. Nodes in maintenance do not count: they
// may stop at any moment.
func (p *put) outdated(view *fsm.View, c *placement.Chain, h *placement.Holder) *placement.Move {
	if c.Content == nil || h.Phase != placement.Pulling || !reachable(view, c, h) || view.Node(h.Node).Absent() {
		return nil
	}
	i := slices.IndexFunc(c.Moves, func(m placement.Move) bool {
		age := view.Now.Sub(m.Opened) % time.Minute
		return m.To == h.Node && m.ToEpoch == h.Epoch && age >= outdatedAfter && age < outdatedUntil
	})
	if _, skipped := p.speeds.judge(h.Node); i < 0 || skipped {
		return nil
	}
	return &c.Moves[i]
}

// awaitsOutdated reports whether a PUT that has enough copies still waits for an outdated one.
func (p *put) awaitsOutdated(view *fsm.View, c *placement.Chain) (waits bool) {
	if p.enough.IsZero() {
		p.enough = time.Now()
	}
	for i := range c.Holders {
		h := &c.Holders[i]
		m := p.outdated(view, c, h)
		if m == nil || p.count(func(u *upload) bool { return u.node == h.Node && p.has(u) }) > 0 {
			continue
		}
		patience := spareWait
		if !m.Unbudgeted && !p.slow(h.Node) && p.count(func(u *upload) bool { return u.node == h.Node && u.accepted() }) > 0 {
			patience = spareWaitMove
		}
		if !p.refusals[h.Node].final && time.Since(p.enough) < max(patience, p.enough.Sub(p.began)) {
			waits = true
		} else {
			p.speeds.skip(h.Node)
		}
	}
	return waits
}

// An upload waits for a new chain to get holders before it asks for them, which avoids a request for
// each of thousands of new chains: for newChainWait, or until so many other changes have come first
// that the chain must be in a long queue.
const (
	newChainWait = 50 * time.Millisecond
	overtakenMax = 256
)

// awaitHolders asks the leader for holders that wait for the new content. It does so if
// no copy is live from which new holders could copy, or if the chain is new and does
// not get holders soon.
func (p *put) awaitHolders(view *fsm.View, c *placement.Chain, want int) error {
	able := len(reachableHolders(view, c))
	if p.holdersAwaited || able >= want || c.AwaitsContent || view.FeatureLevel < feature.Uploads {
		return nil
	}
	switch isNew := c.Content == nil; {
	case isNew && time.Since(p.began) < newChainWait && view.Revision-c.Revision < overtakenMax,
		!isNew && (!c.EverReady || view.LiveCount(c) > 0):
		return nil
	}
	err := p.node.AwaitContent(p.ctx, c.ID)
	if _, refused := errors.AsType[*server.Refusal](err); refused {
		return err //nolint:wrapcheck // already a server error
	}
	p.holdersAwaited = err == nil // if there is no leader, ask again later
	return nil
}

// reachable reports whether content may be sent to a holder. A node in maintenance may stop at
// any moment, so it takes part only if the chain keeps its floor without it
// (docs/internals/rules.md#s26).
func reachable(view *fsm.View, c *placement.Chain, h *placement.Holder) bool {
	n := view.Node(h.Node)
	if n.Absent() && c.StopFloor() >= view.Config.WriteCopiesFor(c.Spec) {
		return false
	}
	return h.Phase != placement.Dropping && !h.Lost && n != nil && n.State == placement.NodeAlive
}

// candidates returns uploads to the holders that have none: this node first, then live copies, then
// slow nodes, and nodes in maintenance last. Those to slow nodes are late from the start.
func (p *put) candidates(view *fsm.View, c *placement.Chain) []*upload {
	var out []*upload
	for i := range c.Holders {
		h := &c.Holders[i]
		taken := slices.ContainsFunc(p.uploads, func(u *upload) bool { return u.node == h.Node })
		if !taken && reachable(view, c, h) && !p.refusals[h.Node].final {
			spare := p.outdated(view, c, h) != nil
			out = append(out, &upload{node: h.Node, address: view.Node(h.Node).Addresses.Node, epoch: h.Epoch, spare: spare, late: !spare && p.slow(h.Node)})
		}
	}
	rank := func(u *upload) int {
		switch {
		case view.Node(u.node).Absent():
			return 4
		case u.late:
			return 3
		case u.node == p.self:
			return 0
		case view.Live(c, c.Holder(u.node)):
			return 1
		}
		return 2
	}
	slices.SortStableFunc(out, func(a, b *upload) int { return cmp.Compare(rank(a), rank(b)) })
	return out
}
