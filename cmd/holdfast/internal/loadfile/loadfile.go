package loadfile

import (
	"errors"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/chainlist"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Trace is the loads of some chains over time.
type Trace struct {
	Chains []placement.ChainID
	ByName bool            // the file names them; otherwise they are matched by order
	Loads  [][]float64     // by step, then as in Chains; NaN for a gap
	Times  []time.Duration // when each step begins, from 0, and then when the last one ends

	Tiny    int     // loads that the rounding to thousandths changes by more than a tenth
	TinyMax float64 // the largest of them
}

// Length returns the time that the trace covers.
func (t *Trace) Length() time.Duration { return t.Times[len(t.Times)-1] }

type cell = chainlist.Cell

// table is a file of any layout, turned so that it has a row for each chain.
type table struct {
	names  []cell // of the chains; nil if the file has none
	stamps []cell // of the steps; nil if the file has none
	loads  [][]cell

	// sparse is nil unless the file has a row for each sample. Then loads has no cells for missing samples, which
	// may be nearly all, and sparse has the index in a chain's loads, by chain and step.
	sparse []map[int]int
}

// Read reads a file of loads for some or all of chains. every is the length of a step, or 0 if the
// file must have times. An error about a cell names its row and column.
func Read(in io.Reader, chains []placement.ChainID, every time.Duration) (*Trace, error) {
	sheet, err := chainlist.ReadSheet(in, limits.ScenarioLoadCells)
	if err != nil {
		return nil, err
	}
	rows, err := rectangle(sheet.Rows)
	if err != nil {
		return nil, err
	}
	known := newIDs(chains)
	t, err := layOut(rows, known)
	if err != nil {
		return nil, err
	}
	hasLoad := func(c cell) bool { return !isGap(c) }
	if !slices.ContainsFunc(t.loads, func(row []cell) bool { return slices.ContainsFunc(row, hasLoad) }) {
		return nil, errNoLoads
	}
	for i, id := range known.idsIn(t.names) {
		t.names[i].Text = id
	}
	trace := &Trace{ByName: slices.ContainsFunc(t.names, known.has)}
	if trace.Loads, err = t.numbers(sheet.Notation); err != nil {
		return nil, err
	}
	if trace.Chains, err = t.match(chains, known, trace.ByName); err != nil {
		return nil, err
	}
	if trace.Times, err = times(t.stamps, len(trace.Loads), every); err != nil {
		return nil, err
	}
	trace.countTiny()
	return trace, nil
}

// countTiny sets Tiny and TinyMax.
func (t *Trace) countTiny() {
	for _, step := range t.Loads {
		for _, load := range step {
			rounded, ok := placement.LoadOf(load)
			if ok && math.Abs(float64(rounded)/1000-load) > load/10 {
				t.Tiny++
				t.TinyMax = max(t.TinyMax, load)
			}
		}
	}
}

var errNoLoads = errors.New("the file has no loads")

// rectangle returns rows of one length, without titles above them or empty columns after them.
func rectangle(rows [][]cell) ([][]cell, error) {
	for len(rows) > 0 && strings.Contains(rows[0][0].Text, " ") && isWord(rows[0][0]) && filled(rows[0]) == 1 {
		rows = rows[1:]
	}
	width := 0
	for _, row := range rows {
		width = max(width, filled(row))
	}
	if width == 0 {
		return nil, errNoLoads
	}
	for _, row := range rows {
		if len(row) < min(len(rows[0]), width) || filled(row) > len(rows[0]) {
			return nil, row[len(row)-1].Errorf("the row ends here, but row %d has %s; begin a comment with #",
				rows[0][0].Row, plural.Of(len(rows[0]), "cell"))
		}
	}
	for i, row := range rows {
		rows[i] = row[:width]
	}
	return rows, nil
}

// filled returns the length of a row without the empty cells at its end.
func filled(row []cell) int {
	n := len(row)
	for n > 0 && row[n-1].Text == "" {
		n--
	}
	return n
}

// isGap reports whether a cell stands for a missing load. Python writes None, and Grafana undefined.
func isGap(c cell) bool { return c.IsNothing() || c.Text == "None" || c.Text == "undefined" }

// isWord reports whether a cell is neither a gap nor meant as a number.
func isWord(c cell) bool {
	_, invalid := units.DecimalPoint.ParseFraction(c.Text)
	_, notFloat := strconv.ParseFloat(c.Text, 64)
	return !isGap(c) && invalid != nil && notFloat != nil
}

func isNumber(c cell) bool { return !isGap(c) && !isWord(c) }

// allWords reports whether there are words, and no numbers.
func allWords(cells []cell) bool {
	return slices.ContainsFunc(cells, isWord) && !slices.ContainsFunc(cells, isNumber)
}

// layOut finds the names, the times and the loads among the rows.
func layOut(rows [][]cell, known *ids) (*table, error) {
	if s := findSamples(rows, known); s != nil {
		return s.table()
	}
	isName := known.isName
	isChain := func(c cell) bool { return known.has(c) || isName(c) }
	at := slices.IndexFunc(rows[0], func(c cell) bool { return isTimeColumn(c.Text) && !isChain(c) })
	if at > 0 && isChain(rows[0][0]) { // the times stand among the chains
		for _, row := range rows {
			row[0], row[at] = row[at], row[0]
		}
	}
	corner, top, left := rows[0][0], rows[0][1:], column(rows[1:], 0)
	idsBelow := !isChain(corner) && chainlist.MatchOf(corner.Text) != chainlist.NoMatch
	timesBelow := isTimeColumn(corner.Text) && !isChain(corner) || len(left) > 0 && isTime(left[0])
	if !slices.ContainsFunc(left, isName) && (timesBelow || slices.ContainsFunc(top, isName)) {
		if isChain(corner) || isTime(corner) {
			return nil, corner.Errorf("with a row for each time, begin with a header such as time,c1,c2")
		}
		t := &table{names: top, stamps: left}
		for i := range top {
			t.loads = append(t.loads, column(rows[1:], i+1))
		}
		return t, nil
	}

	t := &table{loads: rows}
	if idsBelow || !isChain(corner) && (allWords(top) || corner.Text == "" && allWords(left)) {
		t.stamps = rows[0]
		t.loads = rows[1:]
	}
	first := column(t.loads, 0)
	switch {
	case idsBelow, slices.ContainsFunc(first, isName), allWords(first), t.stamps != nil && corner.Text == "":
		t.names = first
		if t.stamps != nil {
			t.stamps = top
		}
		for i, row := range t.loads {
			t.loads[i] = row[1:]
		}
	case len(first) > 0 && isChain(first[0]):
		return nil, first[0].Errorf("%s may be a chain or a load; give the ids a column with the header id", first[0].Text)
	}
	if len(t.stamps) > 0 && isWord(t.stamps[0]) && !isTime(t.stamps[0]) {
		t.stamps = nil // labels such as step1
	}
	return t, nil
}

func column(rows [][]cell, i int) []cell {
	cells := make([]cell, len(rows))
	for j, row := range rows {
		cells[j] = row[i]
	}
	return cells
}

// load returns the cell of a chain in a step.
func (t *table) load(chain, step int) cell {
	if t.sparse == nil {
		return t.loads[chain][step]
	}
	if i, ok := t.sparse[chain][step]; ok {
		return t.loads[chain][i]
	}
	return cell{}
}

// numbers returns the loads by step.
func (t *table) numbers(notation units.Notation) ([][]float64, error) {
	steps := make([][]float64, max(len(t.stamps), len(t.loads[0])))
	for i := range steps {
		steps[i] = make([]float64, len(t.loads))
		for j := range t.loads {
			c := t.load(j, i)
			if isGap(c) {
				steps[i][j] = math.NaN()
				continue
			}
			load, err := notation.ParseFraction(c.Text)
			if err != nil {
				return nil, c.Errorf("%w", err)
			}
			if _, ok := placement.LoadOf(load); !ok {
				return nil, c.Errorf("the load %.40s is not within 0..%d", c.Text, int64(placement.LoadMax/1000))
			}
			steps[i][j] = load
		}
	}
	return steps, nil
}

// match returns the chain of each row.
func (t *table) match(chains []placement.ChainID, known *ids, byName bool) ([]placement.ChainID, error) {
	var named []placement.ChainID
	seen := map[string]cell{}
	for _, c := range t.names {
		similar := known.folded[strings.ToLower(c.Text)]
		before, repeated := seen[c.Text]
		switch {
		case c.Text == "":
			return nil, c.Errorf("the name of the chain is missing")
		case repeated:
			return nil, c.Errorf("chain %.40q is also in row %d, column %d", c.Text, before.Row, before.Column)
		case similar != "" && !known.has(c): // matching by order would swap chains
			return nil, c.Errorf("unknown chain %q; letter case counts, so write %s", c.Text, similar)
		case byName && !known.has(c):
			return nil, c.Errorf("unknown chain %.40q; the file names other chains that exist at the start", c.Text)
		}
		seen[c.Text] = c
		named = append(named, placement.ChainID(c.Text))
	}
	switch {
	case byName:
		return named, nil
	case len(t.loads) != len(chains):
		return nil, t.loads[len(t.loads)-1][0].Errorf("the file has loads for %s, but the scenario has %d; "+
			"make the counts equal, or name the chains by their ids", plural.Of(len(t.loads), "chain"), len(chains))
	}
	return chains, nil
}
