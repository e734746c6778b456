package placement

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// KeptDataLevel is the feature level from which the data of a chain with acks is kept after a deletion or
// an operator's grant, and found again after a recovery (docs/internals/rules.md#r9).
const KeptDataLevel = feature.KeptData

// DataIDMax is the length of the longest [Replication].ID, in bytes.
const DataIDMax = 64

// asidePrefix begins the ID of data that was set aside. A lineage is hexadecimal, so none begins like this.
const asidePrefix = "aside"

// ParseDataID returns the parts of a [Replication].ID. The revision of the chain's creation serves as the
// epoch of a copy without a holder: it is above the tombstones of earlier chains, and not above the
// chain's own. An ID of another form has no prefix, and epoch 1.
func ParseDataID(id string) (prefix string, created Epoch) {
	i := strings.LastIndexByte(id, '-')
	revision, err := strconv.ParseUint(id[i+1:], 10, 63)
	if i < 1 || err != nil || revision == 0 {
		return "", 1
	}
	return id[:i], Epoch(revision)
}

// IsAsideID reports whether id is the result of [LossyGrant.AsideID].
func IsAsideID(id string) bool { return strings.HasPrefix(id, asidePrefix+"-") }

// LossyGrant is an operator's grant without proof, or the leader's between seals that contradict each other.
// Other copies may have writes that its primary lacks (docs/internals/rules.md#r10). It is immutable.
type LossyGrant struct {
	Token Token
	From  *Position // of its primary; nil = none
	// Unchecked are the members that may still have such writes, sorted.
	Unchecked []NodeID
}

// AsideID returns the ID under which all nodes set aside what the grant leaves behind.
func (g *LossyGrant) AsideID() string { return fmt.Sprintf("%s-%d", asidePrefix, g.Token) }

// Follows reports whether the grant may be later than all data of a copy that is not empty. The copy is
// at p, or has no position.
func (g *LossyGrant) Follows(p *Position) bool {
	return p == nil || (*p != Position{} && p.Token < g.Token)
}

// MayLack reports whether the primary of the grant may lack writes of a copy at p. A lower token proves
// nothing, because an earlier grant may have given up that branch.
func (g *LossyGrant) MayLack(p *Position) bool {
	contained := p != nil && g.From != nil && p.Token == g.From.Token && p.Offset <= g.From.Offset
	return g.Follows(p) && !contained
}

// reachedBy reports whether a copy at p has all that the primary of the grant began with. No number of seals
// proves that, because only that primary may have had it. g may be nil.
func (g *LossyGrant) reachedBy(p Position) bool {
	if g == nil || p.Token >= g.Token {
		return true
	}
	return g.From != nil && (*g.From == Position{} || (p.Token == g.From.Token && p.Offset >= g.From.Offset))
}
