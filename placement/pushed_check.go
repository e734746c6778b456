package placement

import (
	"cmp"
	"strings"
)

// Check returns a [*FieldError] if the row is invalid. Its node need not exist, and may be any name of a worker.
func (r ScoreRow) Check() error {
	key, value, isLabel := strings.Cut(r.Chain, "=")
	var err error
	switch {
	case isLabel:
		err = Labels{{key, value}}.Check()
	case r.Chain != "*":
		_, err = ParseChainID(r.Chain)
	}
	if err != nil {
		return FieldErrorf("chain", "%w", err)
	}
	if (r.Node == "") == (r.Zone == "") {
		return FieldErrorf("node", "give either a node or a zone")
	}
	if r.Node == "*" || r.Zone == "*" {
		return FieldErrorf("node", "* is only for chains: give a row for each node or zone")
	}
	if err := CheckText("name", string(r.Node)); err != nil {
		return FieldErrorf("node", "%w", err)
	}
	if err := CheckText("name", r.Zone); err != nil {
		return FieldErrorf("zone", "%w", err)
	}
	if r.Score < 0 || r.Score > ScoreOne {
		return FieldErrorf("score", "%v is not within 0..1", float64(r.Score)/float64(ScoreOne))
	}
	return nil
}

// Compare orders rows as a [ScoreTable] has them. It ignores their scores.
func (r ScoreRow) Compare(other ScoreRow) int {
	return cmp.Or(cmp.Compare(r.Chain, other.Chain), cmp.Compare(r.Node, other.Node), cmp.Compare(r.Zone, other.Zone))
}

// CheckScoreSource returns an error unless name can be the source of a [ScoreTable]. The rules are those of a
// [NodeID].
func CheckScoreSource(name string) error { return checkID("name", name, NodeIDMax) }
