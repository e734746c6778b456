// Package scoretable has the rules for tables of pushed scores, which the state machine shares with the API and
// the commands (docs/concepts/scorers.md#push-scores). The package is pure.
package scoretable

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/text/ident"
	"github.com/holdfast-cluster/holdfast/placement"
)

// CheckRow returns a [*placement.FieldError] if r is invalid. Its node need not exist, and may be any name of a
// worker.
func CheckRow(r placement.ScoreRow) error {
	key, value, isLabel := strings.Cut(r.Chain, "=")
	var err error
	switch {
	case isLabel:
		err = placement.Labels{{Key: key, Value: value}}.Check()
	case r.Chain != "*":
		_, err = placement.ParseChainID(r.Chain)
	}
	if err != nil {
		return placement.FieldErrorf("chain", "%w", err)
	}
	if (r.Node == "") == (r.Zone == "") {
		return placement.FieldErrorf("node", "give either a node or a zone")
	}
	if r.Node == "*" || r.Zone == "*" {
		return placement.FieldErrorf("node", "* is only for chains: give a row for each node or zone")
	}
	if err := placement.CheckText("name", string(r.Node)); err != nil {
		return placement.FieldErrorf("node", "%w", err)
	}
	if err := placement.CheckText("name", r.Zone); err != nil {
		return placement.FieldErrorf("zone", "%w", err)
	}
	if r.Score < 0 || r.Score > placement.ScoreOne {
		return placement.FieldErrorf("score", "%v is not within 0..1", float64(r.Score)/float64(placement.ScoreOne))
	}
	return nil
}

// Compare orders rows as a [placement.ScoreTable] has them. It ignores their scores.
func Compare(a, b placement.ScoreRow) int {
	return cmp.Or(cmp.Compare(a.Chain, b.Chain), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Zone, b.Zone))
}

// CheckSource returns an error unless name can be the source of a table. The rules are those of a node id.
func CheckSource(name string) error { return ident.Check("name", name, placement.NodeIDMax) }

// Find returns the index that the table of a source has or would have in tables, which are sorted by source.
func Find(tables []*placement.ScoreTable, source string) (int, bool) {
	return slices.BinarySearchFunc(tables, source, func(t *placement.ScoreTable, source string) int {
		return cmp.Compare(t.Source, source)
	})
}

// With returns a copy of tables in which source has that table, or none if it is nil.
func With(tables []*placement.ScoreTable, source string, table *placement.ScoreTable) []*placement.ScoreTable {
	i, found := Find(tables, source)
	rest := tables[i:]
	if found {
		rest = rest[1:]
	}
	if table == nil {
		return slices.Concat(tables[:i], rest)
	}
	return slices.Concat(tables[:i], []*placement.ScoreTable{table}, rest)
}
