package fsm

import (
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When an operator gives up the last known copy of a runner's data, the chain begins empty. An absent node may still
// have that data. Without a hash, only the epoch tells such a copy from the chain's new data, so the state remembers
// when the loss was (docs/internals/rules.md#s38).

// noteGivenUp records that the data of c is given up with a node that is being removed.
func (t *tx) noteGivenUp(c *placement.Chain, removed placement.NodeID) {
	if t.level >= feature.GivenUp && c.SHA256() == "" && t.node(removed).HasRunner() {
		t.setGivenUpEpoch(c.ID, placement.Epoch(t.rev))
	}
}

// takeBackGivenUp forgets the loss if the copy that a chain adopts has the data that was given up.
func (t *tx) takeBackGivenUp(adopted UnlistedCopy) {
	if t.versions.isGivenUp(adopted) {
		t.setGivenUpEpoch(adopted.Chain, 0)
	}
}

func (t *tx) setGivenUpEpoch(id placement.ChainID, epoch placement.Epoch) {
	p := t.versions.cloneOf(id)
	p.givenUpEpoch = epoch
	t.versions.set(p)
}

// isGivenUp reports whether a copy without a hash was made before its chain's data was given up.
func (t versionTable) isGivenUp(s UnlistedCopy) bool {
	return s.SHA256 == "" && !s.Foreign && s.Epoch <= t.of(s.Chain).givenUpEpoch
}
