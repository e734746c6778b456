package fsm

import (
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When an operator gives up the last known copy of a chain's data, the chain may begin empty. A runner on an absent
// node can still have that data. Without a hash, only the epoch tells such a copy from the chain's new data, so the
// chain remembers when the loss was (docs/internals/rules.md#s38).

// noteGivenUp records that the data of c, a writable clone, is given up. Copies of that data are no longer surplus.
// Their nodes must list them again, so that the chain can adopt one that is still there.
func (t *tx) noteGivenUp(c *placement.Chain) {
	if t.level < feature.GivenUp {
		return
	}
	c.GivenUpEpoch = placement.Epoch(t.rev)
	for _, s := range t.unlisted.ofChain(c.ID) {
		isPurged := s.Doubted && s.Verdict == CopyDiscard
		if !s.isGivenUp(c) || !t.node(s.Node).HasRunner() || isPurged || s.isOfDeletedChain(t.tombstones) {
			continue
		}
		s.Verdict = CopyWait
		s.Doubted = true
		t.unlisted.set(s)
		t.askForInventory(s.Node)
	}
}

// isGivenUp reports whether a copy without a hash was made before the data of its chain was given up.
func (s UnlistedCopy) isGivenUp(c *placement.Chain) bool {
	return s.SHA256 == "" && !s.Foreign && s.Epoch <= c.GivenUpEpoch
}
