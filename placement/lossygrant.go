package placement

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// KeptDataLevel is the feature level from which a database's data is kept when the database is deleted, or
// an operator forces a new primary. From this level on, a recovery also finds such data again
// (docs/internals/rules.md#r9).
const KeptDataLevel = feature.KeptData

// DataIDMax is the length of the longest [Replication].ID, in bytes.
const DataIDMax = 64

// keptDataIDPrefix starts the ID of data that was set aside as a kept version. Other IDs start with a hexadecimal
// lineage, so the two kinds cannot collide.
const keptDataIDPrefix = "aside"

// ParseDataID splits a [Replication].ID into its prefix and the revision at which the chain was created. For
// an ID of another form, it returns "" and 1.
//
// The revision serves as the epoch of an unlisted copy. A deletion applies only to copies up to its own
// revision, so the deletion of an earlier chain with the same id does not affect this copy.
func ParseDataID(id string) (prefix string, created Epoch) {
	i := strings.LastIndexByte(id, '-')
	revision, err := strconv.ParseUint(id[i+1:], 10, 63)
	if i < 1 || err != nil || revision == 0 {
		return "", 1
	}
	return id[:i], Epoch(revision)
}

// IsAsideID reports whether id is the result of [LossyGrant.AsideID].
func IsAsideID(id string) bool { return strings.HasPrefix(id, keptDataIDPrefix+"-") }

// LossyGrant records that a database got a primary which may lack writes that other copies have
// (docs/internals/rules.md#r10). Either an operator forced the choice, or the leader had to choose between
// seals that contradict each other. It is immutable.
type LossyGrant struct {
	Token Token
	From  *Position // the position at which the chosen primary started; nil = it had none
	// Unchecked lists the members that may still have writes which the chosen primary lacks, sorted.
	Unchecked []NodeID
}

// AsideID returns the ID under which nodes keep the data that this grant would otherwise overwrite.
func (g *LossyGrant) AsideID() string { return fmt.Sprintf("%s-%d", keptDataIDPrefix, g.Token) }

// Follows reports whether the grant may be newer than all data of a copy at position p. That is so if the
// position is unknown (nil), or if the copy is not empty and has an older token than the grant.
func (g *LossyGrant) Follows(p *Position) bool {
	return p == nil || (*p != Position{} && p.Token < g.Token)
}

// MayLack reports whether the chosen primary may lack writes that a copy at position p has. A copy with a
// lower token than From may have such writes too, because an earlier lossy grant may have abandoned them.
func (g *LossyGrant) MayLack(p *Position) bool {
	contained := p != nil && g.From != nil && p.Token == g.From.Token && p.Offset <= g.From.Offset
	return g.Follows(p) && !contained
}

// isStartReachedBy reports whether a copy at position p has all the data that the chosen primary started with.
// Counting seals cannot prove this, because that primary may have been the only copy with the data. g may be
// nil.
func (g *LossyGrant) isStartReachedBy(p Position) bool {
	if g == nil || p.Token >= g.Token {
		return true
	}
	return g.From != nil && (*g.From == Position{} || (p.Token == g.From.Token && p.Offset >= g.From.Offset))
}
