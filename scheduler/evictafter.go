package scheduler

import (
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// With the setting evict_after, a copy or an owner must stay below the floor for some time. The times are in the
// cursor, and not in the replicated state: one wrong table would write an entry for every chain, and then another.
// So a new leader counts from the start, which never shortens the wait.
//
// Moves that pay only together wait before the first of them. The others are then admitted, and do not wait again:
// half a swap leaves the nodes less even than none. Moves that make room for a repair or a drain do not wait at all.

// waitingMax limits the copies that wait at once, because each pass scores all of them.
const waitingMax = WorkUsual

// admitted is the start of a wait that is over, whatever the setting.
const admitted = -placement.Time(placement.DurationMax)

// waitingKey returns a key of [Cursor.Waiting]. Its first byte is the kind of the search that has proposed the
// move, or 0 for a copy or an owner that is below the floor itself. No id has a space.
func waitingKey(kind moveKind, chain ChainID, node NodeID) string {
	return string([]byte{byte(kind & bySearch)}) + string(chain) + " " + string(node)
}

// lasted reports whether the move has been called for long enough. If its wait has not begun, it would begin now.
func (r *ruling) lasted() bool {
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
	r.since = since
	return r.reached(since.Add(p.view.Config.EvictAfter))
}

// waive spares the copy of c on node the wait, for as long as it stays below the floor.
func (p *pass) waive(c *placement.Chain, node NodeID) {
	if p.view.Config.EvictAfter > 0 {
		p.lowSince[waitingKey(evicting, c.ID, node)] = admitted
	}
}

// recallWaiting takes over the waiting copies from the cursor, except those that have recovered or moved.
func (p *pass) recallWaiting() {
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
		case full && since != admitted && p.Now.Sub(since) > 2*wait: // it may be stuck, and others need its place
		case p.overtime(examined) || p.isLow(c, NodeID(node)):
			p.lowSince[key] = since
			p.cooling(since.Add(wait))
		}
		examined++
		return true
	})
}

// isLow reports whether node has a copy of c that scores below the floor, or is its owner and does.
func (p *pass) isLow(c *placement.Chain, node NodeID) bool {
	h := c.Holder(node)
	if h == nil || !settled(h) {
		return false
	}
	return p.belowFloor(c, p.score(c, node)) || (p.view.Owns(c.ID, node) && p.belowFloor(c, p.scoreAsOwner(c, node)))
}

// keepWaiting passes the waits on to the next pass. The copy that a search proposes need not be below the floor,
// so its wait ends only when the whole search has run, and has not proposed it again. And an admitted copy outlasts
// a freeze or a pause of the scorer.
func (p *pass) keepWaiting() {
	if p.view.Config.EvictAfter > 0 && p.Cursor.Waiting != nil {
		idle := len(p.touched) == 0 && len(p.holding) == 0 // else a search may have ended at its first success
		p.Cursor.Waiting.Ascend("", func(key string, since placement.Time) bool {
			search := moveKind(key[0])
			mayBeDue := search != 0 && (p.searched&search == 0 || !idle)
			if mayBeDue || (since == admitted && p.searched == 0) {
				p.lowSince[key] = since
			}
			return true
		})
	}
	if len(p.lowSince) > 0 {
		p.plan.Next.Waiting = placement.TableOf(p.lowSince)
	}
}
