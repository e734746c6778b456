package scoring_test

import (
	"cmp"
	"slices"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

type row = placement.ScoreRow

func table(source string, expires placement.Time, rows ...row) *placement.ScoreTable {
	slices.SortFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(a.Chain, b.Chain), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Zone, b.Zone))
	})
	return &placement.ScoreTable{Source: source, Rows: rows, Expires: expires}
}

var (
	node  = &placement.Node{ID: "n1", Zone: "z1"}
	chain = &placement.Chain{ID: "c", Spec: &placement.Spec{
		Labels: placement.Labels{{Key: "team", Value: "red"}, {Key: "tier", Value: "gold"}},
	}}
)

func opinion(held bool, tables ...*placement.ScoreTable) scoring.Opinion {
	nodes := map[placement.NodeID]*placement.Node{"n1": node, "n2": {ID: "n2"}}
	p := scoring.PushedIn(&placement.View{Nodes: placement.TableOf(nodes), Scores: tables}, 100)
	return p.For(chain).Of(node, held)
}

// An id beats a label, which beats "*"; then a node beats a zone. Each row wins once those before it are gone,
// although the later ones are lower.
func TestMostSpecificRowCounts(t *testing.T) {
	rows := []row{
		{Chain: "c", Node: "n1", Score: 9},
		{Chain: "c", Zone: "z1", Score: 8},
		{Chain: "tier=gold", Node: "n1", Score: 6}, // the lower of two labels
		{Chain: "team=red", Node: "n1", Score: 7},
		{Chain: "team=red", Zone: "z1", Score: 5},
		{Chain: "*", Node: "n1", Score: 4},
		{Chain: "*", Zone: "z1", Score: 3},
	}
	others := []row{{Chain: "cc", Node: "n1"}, {Chain: "team=blue", Node: "n1"}, {Chain: "c", Node: "n2"}}
	for i := range rows {
		if got := opinion(true, table("s", 200, slices.Concat(rows[i:], others)...)); got.Score != rows[i].Score {
			t.Errorf("got %+v, want the score of %+v", got, rows[i])
		}
	}
}

// The lowest source counts. A node without a row keeps its copies, and counts 0.5 for new ones. A table has no
// opinion if it has expired, has no row for the chain, or names no node that exists.
func TestSourcesAndMissingRows(t *testing.T) {
	none := scoring.Opinion{Score: placement.ScoreOne}
	low, high := row{Chain: "*", Node: "n1", Score: 100}, row{Chain: "c", Node: "n1", Score: 900_000}
	other := row{Chain: "*", Node: "n2", Score: 1}
	for name, c := range map[string]struct {
		held   bool
		tables []*placement.ScoreTable
		want   scoring.Opinion
	}{
		"lowest": {
			true,
			[]*placement.ScoreTable{table("a", 200, high), table("b", 200, low)},
			scoring.Opinion{Score: 100, Source: "b"},
		},
		"expired": {
			true,
			[]*placement.ScoreTable{table("a", 200, high), table("b", 100, low)},
			scoring.Opinion{Score: 900_000, Source: "a"},
		},
		"no row, held": {true, []*placement.ScoreTable{table("a", 200, other)}, none},
		"no row, new": {
			false,
			[]*placement.ScoreTable{table("b", 200, other)},
			scoring.Opinion{Score: 500_000, Source: "b", Missing: true},
		},
		"a row in one table": {
			false,
			[]*placement.ScoreTable{table("a", 200, high), table("b", 200, other)},
			scoring.Opinion{Score: 900_000, Source: "a"},
		},
		"other chain":   {false, []*placement.ScoreTable{table("a", 200, row{Chain: "d", Node: "n2"})}, none},
		"unknown nodes": {false, []*placement.ScoreTable{table("a", 200, row{Chain: "*", Node: "w1"})}, none},
	} {
		if got := opinion(c.held, c.tables...); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
