package scorefile

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/chainlist"
	"github.com/holdfast-cluster/holdfast/internal/scoretable"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Cluster knows which chains exist. [Read] asks it only if the names of the columns leave a doubt.
// The texts are sorted and distinct, and need not be valid.
type Cluster interface {
	// HasChain reports whether one of texts is the id of a chain, or a chain's label as KEY=VALUE.
	HasChain(texts []string) (bool, error)

	// WasScored reports whether one of texts is the chain of a row in the source's last table.
	WasScored(texts []string) (bool, error)

	// WasDeleted reports whether one of texts is the id of a chain whose deletion can still be undone.
	WasDeleted(texts []string) (bool, error)
}

// findChains gives each record the chain from the best of its columns that count.
//
// A name such as id or project may mean anything, and the form of a cell proves nothing, so such a column needs
// evidence. The last table and the deleted chains are evidence because a chain may be deleted while its low score is
// still pushed. That score must not spread to all chains, which would empty the node.
func (r *reader) findChains(cluster Cluster) error {
	slices.SortStableFunc(r.columns, func(a, b *column) int { return cmp.Compare(b.match, a.match) })
	r.undecided = map[target]int{}
	for _, rec := range r.records {
		r.undecided[rec.target]++
	}
	sure, uncertain := r.columnsOf(chainlist.Sure), r.columnsOf(chainlist.Likely, chainlist.Vague)
	var rivals []*column // of tenant and shard, the one with existing chains comes first
	if len(sure) > 1 {
		rivals = sure
	}
	named := slices.DeleteFunc(slices.Clone(uncertain), (*column).numbersRows)
	distinctive := slices.DeleteFunc(slices.Clone(uncertain), (*column).isComment)
	planned := slices.DeleteFunc(slices.Clone(uncertain), (*column).mayDescribeNodes)
	always := func([]cell) (bool, error) { return true, nil }
	for _, rule := range []struct {
		columns []*column
		holds   func([]cell) (bool, error)
		warning string
	}{
		{r.columnsOf(chainlist.Exact), always, ""},
		{rivals, byTexts(cluster.HasChain), ""},
		{sure, always, ""},
		{named, byTexts(cluster.HasChain), "it names one; if the rows are for all chains, remove it"},
		{distinctive, r.tellApart, "it tells rows apart; if the rows are for all chains, remove it"},
		{
			uncertain, byTexts(cluster.WasScored),
			`it repeats the last table; if the rows are for all chains, remove it, or use "holdfast scores clear" once`,
		},
		{named, byTexts(cluster.WasDeleted), "it names a deleted one; if the rows are for all chains, remove it"},
		{planned, always, "it does not seem to describe nodes; if the rows are for all chains, remove it"},
	} {
		for _, c := range rule.columns {
			c.cells = slices.DeleteFunc(c.cells, c.isOverruled)
			if len(c.cells) == 0 || (c.match < chainlist.Sure && c.repeatsNodes()) {
				continue
			}
			holds, err := rule.holds(c.cells)
			if err != nil {
				return err
			}
			if !holds {
				continue
			}
			r.take(c)
			if rule.warning != "" {
				r.warn("%s %.40q is taken for the chains, because %s", c.kind, c.name, rule.warning)
			}
		}
	}
	return nil
}

func (r *reader) columnsOf(matches ...chainlist.Match) []*column {
	return slices.DeleteFunc(slices.Clone(r.columns), func(c *column) bool { return !slices.Contains(matches, c.match) })
}

// isOverruled reports whether a cell of c can no longer name the chain of its record.
// A row that fills only one of tenant and shard is for that chain, not for all.
func (c *column) isOverruled(x cell) bool {
	better := x.record.chainColumn
	if better == nil {
		return x.record.isDropped
	}
	return x.record.chain != "" || better.match != chainlist.Sure || c.match != chainlist.Sure
}

// repeatsNodes reports whether c has only the names of the nodes again. A chain may be named after a node.
func (c *column) repeatsNodes() bool {
	return !slices.ContainsFunc(c.cells, func(x cell) bool {
		return x.text != "" && !strings.EqualFold(x.text, x.record.node)
	})
}

// numbersRows reports whether c has a name such as id, and only counts the rows, from 0 or 1. If chains have numbers as
// ids, such cells name some of them by chance.
func (c *column) numbersRows() bool {
	if c.match != chainlist.Vague || len(c.cells) < 2 {
		return false
	}
	first := 1
	if c.cells[0].text == "0" {
		first = 0
	}
	for i, x := range c.cells {
		if x.text != strconv.Itoa(first+i) {
			return false
		}
	}
	return true
}

// isComment reports whether c has a vague heading and only free text, such as "cpu load". Beside a low score,
// the text may be a misspelt chain, and that score must not spread to all chains.
func (c *column) isComment() bool {
	isLow := func(x cell) bool {
		score, _ := parseScore(x.record.score) // a bad score is refused later
		return score < placement.DefaultConfig().ScoreFloor
	}
	return c.match == chainlist.Vague && !c.hasValidChain() && !slices.ContainsFunc(c.cells, isLow)
}

// mayDescribeNodes reports whether c could be something other than a list of chains that do not exist yet. A machine
// has a project or an account, but a column such as database rarely stands beside a score that is meant for all
// databases. As a label it may, because exporters name the database or bucket that they probe.
func (c *column) mayDescribeNodes() bool {
	noun := chainlist.NounOf(c.name)
	isResource := slices.Contains([]string{"bucket", "consumer", "database", "db"}, noun)
	isWork := noun == "customer" || (c.kind != "label" && (isResource || c.isSharedID()))
	mayCount := strings.HasSuffix(strings.ToLower(c.name), "s") // the databases of each node
	return !isWork || mayCount || !c.hasValidChain()
}

// isSharedID reports whether c is called id, and has one value for several nodes. That is not the id of a machine.
func (c *column) isSharedID() bool {
	if !strings.EqualFold(c.name, "id") {
		return false
	}
	targets := map[string]target{}
	for _, x := range c.cells {
		if other, ok := targets[x.text]; ok && x.text != "" && other != x.record.target {
			return true
		}
		targets[x.text] = x.record.target
	}
	return false
}

func (c *column) hasValidChain() bool {
	return slices.ContainsFunc(c.cells, func(x cell) bool {
		return x.text != "" && scoretable.CheckRow(placement.ScoreRow{Chain: x.text, Node: "any"}) == nil
	})
}

// byTexts turns a method of [Cluster] into a test of cells.
func byTexts(ask func([]string) (bool, error)) func([]cell) (bool, error) {
	return func(cells []cell) (bool, error) {
		texts := make([]string, len(cells))
		for i, x := range cells {
			texts[i] = x.text
		}
		slices.Sort(texts)
		return ask(slices.Compact(texts))
	}
}

// tellApart reports whether the records of one node or zone differ in these cells. A missing cell is empty.
// A * is enough too: it sets a row for all chains apart from the other rows.
func (r *reader) tellApart(cells []cell) (bool, error) {
	type value struct {
		target
		text string
	}
	counts := map[value]int{}
	for _, x := range cells {
		counts[value{x.record.target, x.text}]++
	}
	for v, count := range counts {
		if v.text == "*" || (v.text != "" && count < r.undecided[v.target]) {
			return true, nil
		}
	}
	return false, nil
}

// take makes c name the chains of its records. It also takes invalid cells, so that the cluster refuses them.
func (r *reader) take(c *column) {
	c.counts = true
	if c.position > 0 && r.records[0].chainColumn == nil { // a short row of a sheet has the column too
		for _, rec := range r.records {
			rec.chainColumn = c
		}
	}
	for _, x := range c.cells {
		if x.record.chainColumn == nil {
			r.undecided[x.record.target]--
		}
		x.record.chainColumn = c
		x.record.chain = x.text
	}
}

// warnOfLeftOut warns of the columns that do not count.
func (r *reader) warnOfLeftOut() {
	at := slices.IndexFunc(r.columns, func(c *column) bool { return c.counts })
	for _, c := range r.columns {
		switch {
		case c.counts:
		case at < 0:
			r.warn("%s %.40q is left out, so the rows count for all chains; if it names chains, call it chain",
				c.kind, c.name)
		case c.kind != "label" || c.match != chainlist.NoMatch:
			r.warn("%s %.40q is left out; %.40q names the chains", c.kind, c.name, r.columns[at].name)
		}
	}
}
