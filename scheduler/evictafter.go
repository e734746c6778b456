package scheduler

import (
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// With the setting evict_after, a copy or an owner must stay below the floor for some time before it moves. The
// start of each wait is kept in the cursor, not in the replicated state: otherwise one wrong table of pushed scores
// would cause a write for every chain, and its correction another. So a new leader starts all waits again, which
// never shortens one.
//
// If moves help only in combination, as in a swap, only the first move waits. The wait of the others is waived,
// because half a swap leaves the nodes less even than no swap. Moves that make room for a repair or a drain do not
// wait at all.

// waitingMax limits the copies that wait at once, because each pass scores all of them.
const waitingMax = WorkUsual

// waitWaived is the start time that marks a waived wait. It is so far in the past that any evict_after has elapsed.
const waitWaived = -placement.Time(placement.DurationMax)

// waitingKey returns a key of [Cursor.Waiting]. Its first byte is the kind of the search that has proposed the
// move, or 0 for a copy or an owner that is below the floor itself. No id has a space.
func waitingKey(kind moveKind, chain ChainID, node NodeID) string {
	return string([]byte{byte(kind & bySearch)}) + string(chain) + " " + string(node)
}

// hasWaited reports whether the reason for the move has lasted for evict_after. A wait that has not begun counts
// from now.
func (r *ruling) hasWaited() bool {
	p := r.p
	if p.view.Config.EvictAfter == 0 {
		return true
	}
	key := waitingKey(r.kind, r.chain.ID, r.from)
	since, known := p.lowSince[key]
	if !known && p.Cursor.Waiting != nil {
		since, known = p.Cursor.Waiting.Get(key)
	}
	if !known {
		since = max(p.Now, 1) // time 0 means never
	}
	r.waitingSince = since
	return r.hasReached(since.Add(p.view.Config.EvictAfter))
}

// waiveWait lets the chain's copy on node skip the wait for evict_after, for as long as it stays below the floor.
func (p *pass) waiveWait(c *placement.Chain, node NodeID) {
	if p.view.Config.EvictAfter > 0 {
		p.lowSince[waitingKey(evicting, c.ID, node)] = waitWaived
	}
}

// loadWaits loads the waits for evict_after from the cursor, except those of copies that have recovered or moved.
func (p *pass) loadWaits() {
	wait := p.view.Config.EvictAfter
	p.searched |= evicting
	if wait == 0 || p.Cursor.Waiting == nil {
		return
	}
	full := p.Cursor.Waiting.Len() >= waitingMax
	examined := 0
	p.Cursor.Waiting.Ascend("", func(key string, since placement.Time) bool {
		chain, node, _ := strings.Cut(key[1:], " ")
		c := p.view.Chain(ChainID(chain))
		switch {
		case c == nil || key[0] != 0:
		case full && since != waitWaived && p.Now.Sub(since) > 2*wait: // perhaps stuck: free its slot
		case p.isOutOfTime(examined) || p.isCopyBelowFloor(c, NodeID(node)):
			p.lowSince[key] = since
			p.deferUntil(since.Add(wait))
		}
		examined++
		return true
	})
}

// isCopyBelowFloor reports whether node has a ready copy of the chain, and scores below the floor as its holder or
// as its owner.
func (p *pass) isCopyBelowFloor(c *placement.Chain, node NodeID) bool {
	h := c.Holder(node)
	if h == nil || !isReady(h) {
		return false
	}
	return p.belowFloor(c, p.score(c, node)) || (p.view.Owns(c.ID, node) && p.belowFloor(c, p.scoreAsOwner(c, node)))
}

// saveWaits saves the waits for evict_after in the cursor of the next pass.
//
// A copy that a search proposes, as for a swap, need not be below the floor. So its wait is dropped only when the
// whole search has run without proposing it again. A waived wait survives a freeze or a pause of the scorer.
func (p *pass) saveWaits() {
	if p.view.Config.EvictAfter > 0 && p.Cursor.Waiting != nil {
		idle := len(p.decided) == 0 && len(p.roomHeld) == 0 // else a search may have ended at its first success
		p.Cursor.Waiting.Ascend("", func(key string, since placement.Time) bool {
			search := moveKind(key[0])
			mayBeDue := search != 0 && (p.searched&search == 0 || !idle)
			if mayBeDue || (since == waitWaived && p.searched == 0) {
				p.lowSince[key] = since
			}
			return true
		})
	}
	if len(p.lowSince) > 0 {
		p.plan.Next.Waiting = placement.TableOf(p.lowSince)
	}
}
