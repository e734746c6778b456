package content

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// recruit starts uploads until enough nodes have accepted the content. If a node is slow
// to answer, the next one is asked as well, and the first to accept are used. A new chain
// may get its holders only in the meantime.
//
// Holders with outdated copies are asked in addition. Otherwise, if a chain is always saved again
// before these copies are complete, they never are, and neither are the moves that wait for them.
func (p *put) recruit() error {
	for {
		view := p.node.View()
		c := view.Chain(p.write.Chain)
		if c == nil {
			return api.NewProblem(api.UnknownChain, "chain %s does not exist", p.write.Chain)
		}
		p.removeFailed(view, c)
		want := view.Config.WriteCopiesFor(c.Spec)
		accepted, waiting, slow := p.progress()
		age := time.Since(p.began)
		more := len(waiting) > 0 && age < acceptTimeout || p.awaitsOutdated(view, c) && age < outdatedTimeout && time.Now().Before(p.deadline)
		if len(accepted) >= want && !more {
			p.discard(waiting...)
			p.use(accepted, want)
			return nil
		}
		if err := p.awaitHolders(view, c, want); err != nil {
			return err
		}
		lacking := want + slow
		for _, u := range p.uploads {
			if !u.outdated {
				lacking--
			}
		}
		for i, u := range p.candidates(view, c) {
			if i < lacking || u.outdated {
				p.begin(u)
			}
		}
		switch {
		case p.ctx.Err() != nil:
			return p.ctx.Err()
		case errors.Is(p.refusal, holder.ErrNoSpace) && len(p.uploads) < want, len(accepted) < want && !time.Now().Before(p.deadline):
			return p.tooFew(want)
		}
		p.pause(view)
	}
}

// If a holder copies one version after the other, PUTs also go to it from outdatedAfter to
// outdatedUntil of each minute. A slow disk delays them, so it is not done for all.
const (
	outdatedAfter = 10 * time.Second
	outdatedUntil = 30 * time.Second
)

// outdated reports whether a PUT also goes to a holder because that has been copying for long, and
// now copies the version that the PUT replaces. Nodes in maintenance do not count: they may stop at
// any moment.
func outdated(view *fsm.View, c *placement.Chain, h *placement.Holder) bool {
	return c.Content != nil && h.Phase == placement.Pulling && reachable(view, c, h) && !view.Node(h.Node).Absent() &&
		slices.ContainsFunc(c.Moves, func(m placement.Move) bool {
			age := view.Now.Sub(m.Opened) % time.Minute
			return m.To == h.Node && m.ToEpoch == h.Epoch && age >= outdatedAfter && age < outdatedUntil
		})
}

// awaitsOutdated reports whether a holder with an outdated copy has not accepted the upload yet.
func (p *put) awaitsOutdated(view *fsm.View, c *placement.Chain) bool {
	return slices.ContainsFunc(c.Holders, func(h placement.Holder) bool {
		accepted := func(u *upload) bool { return u.node == h.Node && u.accepted() }
		return outdated(view, c, &h) && !slices.ContainsFunc(p.uploads, accepted)
	})
}

// use selects the accepted uploads that get the content: the want that the PUT needs, and those
// to outdated copies.
func (p *put) use(accepted []*upload, want int) {
	slices.SortStableFunc(accepted, func(a, b *upload) int {
		switch {
		case a.outdated == b.outdated:
			return 0
		case b.outdated:
			return -1
		}
		return 1
	})
	p.uploads = accepted[:want:want]
	for _, u := range accepted[want:] {
		if u.outdated {
			u.spare = true
			p.uploads = append(p.uploads, u)
		} else {
			p.discard(u)
		}
	}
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
	able := 0
	for i := range c.Holders {
		if reachable(view, c, &c.Holders[i]) {
			able++
		}
	}
	if p.holdersAwaited || able >= want || c.AwaitsContent || view.FeatureLevel < 2 {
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

// removeFailed removes the uploads that have failed, and cancels those whose node may no longer
// store the content.
func (p *put) removeFailed(view *fsm.View, c *placement.Chain) {
	var kept []*upload
	for _, u := range p.uploads {
		h := c.Holder(u.node)
		switch {
		case u.failed():
			p.refusal = fmt.Errorf("node %s: %w", u.node, u.err)
			p.retry = min(p.retry+holderRetryMin, holderRetryMax)
			p.notUntil[u.node] = time.Now().Add(p.retry)
		case h == nil || h.Epoch != u.epoch || !reachable(view, c, h):
			p.refusal = fmt.Errorf("node %s is no longer a reachable holder", u.node)
			p.discard(u)
		default:
			kept = append(kept, u)
		}
	}
	p.uploads = kept
}

// progress separates accepted uploads from those that wait for an answer, and counts the
// slow ones among the latter.
func (p *put) progress() (accepted, waiting []*upload, slow int) {
	for _, u := range p.uploads {
		switch {
		case u.accepted():
			accepted = append(accepted, u)
		case time.Since(u.began) >= acceptTimeout:
			slow++
			fallthrough
		default:
			waiting = append(waiting, u)
		}
	}
	return accepted, waiting, slow
}

// reachable reports whether content may be sent to a holder. A node in maintenance may stop at
// any moment, so it takes part only if the chain keeps its floor without it
// (docs/SAFETY.md#s26).
func reachable(view *fsm.View, c *placement.Chain, h *placement.Holder) bool {
	n := view.Node(h.Node)
	if n.Absent() && c.StopFloor() >= view.Config.WriteCopiesFor(c.Spec) {
		return false
	}
	return h.Phase != placement.Dropping && !h.Lost && n != nil && n.State == placement.NodeAlive
}

// candidates returns uploads to the holders that may be asked now: this node first, then
// live copies, and nodes in maintenance last.
func (p *put) candidates(view *fsm.View, c *placement.Chain) []*upload {
	now := time.Now()
	rank := func(h *placement.Holder) int {
		switch {
		case view.Node(h.Node).Absent():
			return 3
		case h.Node == p.self:
			return 0
		case view.Live(c, h):
			return 1
		}
		return 2
	}
	var able []*placement.Holder
	for i := range c.Holders {
		h := &c.Holders[i]
		taken := slices.ContainsFunc(p.uploads, func(u *upload) bool { return u.node == h.Node })
		if reachable(view, c, h) && !taken && !now.Before(p.notUntil[h.Node]) {
			able = append(able, h)
		}
	}
	slices.SortStableFunc(able, func(a, b *placement.Holder) int { return cmp.Compare(rank(a), rank(b)) })
	var out []*upload
	for _, h := range able {
		out = append(out, &upload{
			node: h.Node, address: view.Node(h.Node).Addresses.Node, epoch: h.Epoch, began: now, outdated: outdated(view, c, h),
			chunks: make(chan []byte, chunksAhead), begun: make(chan struct{}), done: make(chan struct{}),
		})
	}
	return out
}

// pause waits for a new state, for an answer, or until nodes may be asked again.
func (p *put) pause(view *fsm.View) {
	timer := time.NewTimer(min(cmp.Or(p.retry, holderRetryMax), max(time.Until(p.deadline), 0)))
	defer timer.Stop()
	select {
	case <-view.Next():
	case <-p.changed:
	case <-timer.C:
	case <-p.ctx.Done():
	}
}

// tooFew returns the error for content that not enough nodes have accepted.
func (p *put) tooFew(want int) error {
	accepted, waiting, _ := p.progress()
	code, why := api.TooFewHolders, "no other holder is reachable, and a lost one is replaced only after repair_delay"
	switch {
	case errors.Is(p.refusal, holder.ErrNoSpace):
		code, why = api.NoSpace, p.refusal.Error()
	case len(waiting) > 0:
		why = fmt.Sprintf("node %s does not answer", waiting[0].node)
	case p.refusal != nil:
		why = p.refusal.Error()
	}
	return api.NewProblem(code, "%d of the %d disks that must store the content of chain %s have accepted it: %s; nothing was changed, retry later",
		len(accepted), want, p.write.Chain, why)
}
