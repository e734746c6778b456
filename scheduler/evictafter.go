package scheduler

import (
	"fmt"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// With the setting evict_after, a copy or an owner must stay below the floor for some time. The times are in the
// cursor, and not in the replicated state: one wrong table would write an entry for every chain, and then another.
// So a new leader counts from the start, which never shortens the wait.

// waitingMax limits the copies that wait at once, because each pass scores all of them.
const waitingMax = WorkUsual

// waitingKey returns the key of a copy in [Cursor.Waiting]. No id has a space.
func waitingKey(chain ChainID, node NodeID) string { return string(chain) + " " + string(node) }

// recallWaiting takes over the waiting copies from the cursor, except those that have recovered or moved.
func (p *pass) recallWaiting() {
	wait := p.view.Config.EvictAfter
	if wait == 0 || p.Cursor.Waiting == nil {
		return
	}
	full := p.Cursor.Waiting.Len() >= waitingMax
	examined := 0
	p.Cursor.Waiting.Ascend("", func(key string, since placement.Time) bool {
		chain, node, _ := strings.Cut(key, " ")
		c := p.view.Chain(ChainID(chain))
		switch {
		case c == nil:
		case full && p.Now.Sub(since) > 2*wait: // it may be unable to move, and others need its place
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
	below := func(s placement.Score) bool { return s != placement.NoScore && s < p.view.Config.FloorFor(c.Spec) }
	h := c.Holder(node)
	if h == nil || !settled(h) {
		return false
	}
	return below(p.score(c, node)) || (p.view.Owns(c.ID, node) && below(p.scoreAsOwner(c, node)))
}

// keepWaiting passes the waiting copies on to the next pass.
func (p *pass) keepWaiting() {
	if len(p.lowSince) > 0 {
		p.plan.Next.Waiting = placement.TableOf(p.lowSince)
	}
}

// lasted reports whether the copy of c on node has been below the floor for long enough. The first call
// begins the wait.
func (p *pass) lasted(c *placement.Chain, node NodeID) bool {
	wait := p.view.Config.EvictAfter
	if wait == 0 {
		return true
	}
	key := waitingKey(c.ID, node)
	since, known := p.lowSince[key]
	if !known {
		since = max(p.Now, 1) // time 0 means never
		if len(p.lowSince) < waitingMax {
			p.lowSince[key] = since
		}
	}
	waits := p.cooling(since.Add(wait))
	p.cooled = p.cooled || waits
	return p.gate(GateEvictAfter, !waits, func() gateText {
		return gateText{
			text: fmt.Sprintf("node %s scores below the floor, and loses the chain once that has lasted for %s (evict_after)",
				node, brief(wait)),
			value: "below the floor", limit: "for " + brief(wait),
			change: fmt.Sprintf("the score of node %s stays below the floor for %s", node, brief(wait)),
		}
	})
}
