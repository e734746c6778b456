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

// waitingCopiesMax limits how many copies can wait for evict_after at once, because each pass scores all of them.
const waitingCopiesMax = WorkUsual

// waitWaived is the start time that marks a waived wait. It is so far in the past that any evict_after has elapsed.
const waitWaived = -placement.Time(placement.DurationMax)

// waitingKey returns a copy's key in [Cursor.Waiting]: one byte, the chain, a space, and the node. The byte is the
// moveKind for searchMoves, and 0 for all other moves. Ids contain no spaces, so the key is unambiguous.
func waitingKey(kind moveKind, chain ChainID, node NodeID) string {
	return string([]byte{byte(kind & searchMoves)}) + string(chain) + " " + string(node)
}

// hasWaitedEvictAfter reports whether the reason for the move has lasted for evict_after. A wait that has not begun
// counts from now.
func (r *ruling) hasWaitedEvictAfter() bool {
	p := r.p
	if p.view.Config.EvictAfter == 0 {
		return true
	}
	key := waitingKey(r.kind, r.chain.ID, r.from)
	since, known := p.waitingSince[key]
	if !known && p.Cursor.Waiting != nil {
		since, known = p.Cursor.Waiting.Get(key)
	}
	if !known {
		since = max(p.Now, 1) // time 0 means never
	}
	r.waitingSince = since
	return r.hasReached(since.Add(p.view.Config.EvictAfter))
}

// waiveWait lets the chain's copy on the given node skip the wait for evict_after, as long as the copy stays below
// the floor.
func (p *pass) waiveWait(c *placement.Chain, node NodeID) {
	if p.view.Config.EvictAfter > 0 {
		p.waitingSince[waitingKey(evictingWorst, c.ID, node)] = waitWaived
	}
}

// loadWaits loads the waits for evict_after from the cursor, except those of copies that have recovered or moved.
func (p *pass) loadWaits() {
	wait := p.view.Config.EvictAfter
	p.searchedKinds |= evictingWorst
	if wait == 0 || p.Cursor.Waiting == nil {
		return
	}
	full := p.Cursor.Waiting.Len() >= waitingCopiesMax
	examined := 0
	p.Cursor.Waiting.Ascend("", func(key string, since placement.Time) bool {
		chain, node, _ := strings.Cut(key[1:], " ")
		c := p.view.Chain(ChainID(chain))
		switch {
		case c == nil || key[0] != 0:
		case full && since != waitWaived && p.Now.Sub(since) > 2*wait: // perhaps stuck: free its slot
		case p.isOutOfTime(examined) || p.isCopyBelowFloor(c, NodeID(node)):
			p.waitingSince[key] = since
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
	return p.isBelowFloor(c, p.score(c, node)) || (p.view.Owns(c.ID, node) && p.isBelowFloor(c, p.scoreAsOwner(c, node)))
}

// saveWaits saves the waits for evict_after in the cursor of the next pass.
//
// A copy that waits for one of the searchMoves, such as a swap, need not be below the floor. So the score cannot
// tell whether the wait is still needed. Such a wait is dropped only after a complete search has not proposed the
// move again. Waived waits are kept during a freeze or a pause of the scorer.
func (p *pass) saveWaits() {
	if p.view.Config.EvictAfter > 0 && p.Cursor.Waiting != nil {
		idle := len(p.decidedChains) == 0 && len(p.roomReservedOn) == 0 // a search that succeeds stops early
		p.Cursor.Waiting.Ascend("", func(key string, since placement.Time) bool {
			search := moveKind(key[0])
			mayBeDue := search != 0 && (p.searchedKinds&search == 0 || !idle)
			if mayBeDue || (since == waitWaived && p.searchedKinds == 0) {
				p.waitingSince[key] = since
			}
			return true
		})
	}
	if len(p.waitingSince) > 0 {
		p.plan.Next.Waiting = placement.TableOf(p.waitingSince)
	}
}
