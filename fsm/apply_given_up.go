package fsm

import (
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When an operator gives up the last known copy of a chain's data, the chain may begin empty. A runner on an absent
// node can still have that data. Without a hash, only the epoch tells such a copy from the chain's new data, so the
// chain remembers when the loss was (docs/internals/rules.md#s38).

// noteGivenUp records that the data of c, a writable clone, is given up. Nodes with a copy of that data must list it
// again, so that the chain can adopt one that is still there.
func (t *tx) noteGivenUp(c *placement.Chain) {
	if t.level < feature.GivenUp {
		return
	}
	c.GivenUpEpoch = placement.Epoch(t.rev)
	c.AdoptedNode = ""
	for _, s := range t.unlisted.ofChain(c.ID) {
		if !s.isGivenUp(c) || s.Data != "" {
			continue
		}
		if !s.Doubted { // it is no longer surplus, but its node may have erased it already
			t.unlisted.delete(s)
		}
		if t.node(s.Node) != nil { // an older build's restore may have left a copy on a removed node
			t.askForInventory(s.Node)
		}
	}
}

// isGivenUp reports whether a copy without a hash was made before the data of its chain was given up. A copy that
// the chain has adopted since does not count. All others still do, because they may differ from that one.
func (s UnlistedCopy) isGivenUp(c *placement.Chain) bool {
	return c.GivenUpEpoch != 0 && s.SHA256 == "" && !s.Foreign && s.Epoch <= c.GivenUpEpoch && s.Node != c.AdoptedNode
}
