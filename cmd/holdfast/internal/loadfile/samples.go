package loadfile

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/chainlist"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// probeRows is the number of rows that show what a column holds.
const probeRows = 1000

// samples is a file with a row for each sample: a time, a chain and a load, in any order.
type samples struct {
	header      []cell // without texts if the file has none
	rows        [][]cell
	time, chain int // columns
}

// findSamples returns nil unless one column has times and another has chains.
func findSamples(rows [][]cell, known *ids) *samples {
	s := &samples{header: rows[0], rows: rows[1:], chain: -1}
	if slices.ContainsFunc(s.header, known.isName) {
		if !slices.ContainsFunc(s.header, isTime) {
			return nil
		}
		s.header = make([]cell, len(rows[0]))
		s.rows = rows
	}
	if len(s.rows) == 0 || len(s.header) < 3 {
		return nil
	}
	s.time = slices.IndexFunc(s.rows[0], func(c cell) bool { return isTime(c) && !known.has(c) })
	if s.time < 0 {
		s.time = slices.IndexFunc(s.header, func(c cell) bool {
			return isTimeColumn(c.Text) && !strings.ContainsAny(c.Text, "0123456789") // "step 1" heads loads
		})
	}
	best := 0
	for i, name := range s.header {
		cells, match := s.probe(i), chainlist.MatchOf(name.Text)
		rank := 1 + int(match)
		switch {
		case i == s.time:
			continue
		case slices.ContainsFunc(cells, known.isName), match != chainlist.NoMatch && known.has(cells[0]):
			rank += 1 + int(chainlist.Exact) // known ids beat any name
		case match < chainlist.Sure && !allWords(cells):
			continue
		}
		if rank > best {
			best = rank
			s.chain = i
		}
	}
	if s.chain < 0 {
		return nil
	}
	// Loads may be as large as Unix times, but with a row for each chain, no chain would repeat.
	names := s.probe(s.chain)
	if s.time < 0 && slices.ContainsFunc(names[1:], func(c cell) bool { return c.Text == names[0].Text }) {
		s.time = slices.IndexFunc(s.rows[0], func(c cell) bool { return isNumber(c) && !isCount(c) })
	}
	if s.time < 0 || s.time == s.chain {
		return nil
	}
	return s
}

// probe returns the first cells of a column.
func (s *samples) probe(i int) []cell { return column(s.rows[:min(len(s.rows), probeRows)], i) }

// loadColumn returns the only other column, the only other one with numbers, or the one called load or value.
func (s *samples) loadColumn() (int, error) {
	var others, numeric, named []int
	for i, name := range s.header {
		if i == s.time || i == s.chain {
			continue
		}
		others = append(others, i)
		isIndex := chainlist.MatchOf(name.Text) != chainlist.NoMatch || (i == 0 && name.Text == "" && name.Row > 0)
		if !isIndex && slices.ContainsFunc(s.probe(i), isNumber) {
			numeric = append(numeric, i)
		}
		if slices.Contains([]string{"load", "value"}, strings.Trim(strings.ToLower(name.Text), "_")) {
			named = append(named, i)
		}
	}
	for _, columns := range [][]int{others, named, numeric} {
		if len(columns) == 1 {
			return columns[0], nil
		}
	}
	return 0, s.rows[0][others[0]].Errorf("this or another column may have the loads; give one the header load")
}

// table sorts the samples by time. A chain that has no sample at some time has a gap there.
func (s *samples) table() (*table, error) {
	load, err := s.loadColumn()
	if err != nil {
		return nil, err
	}
	t := &table{}
	chains := map[string]int{} // the index in t.names
	stamps := map[int64]cell{}
	keys := make([]int64, len(s.rows))
	for i, row := range s.rows {
		key, stamp, err := stepOf(row[s.time])
		if err != nil {
			return nil, err
		}
		keys[i] = key
		stamps[key] = stamp
		if _, seen := chains[row[s.chain].Text]; !seen {
			chains[row[s.chain].Text] = len(t.names)
			t.names = append(t.names, row[s.chain])
		}
	}
	if len(stamps)*len(chains) > limits.ScenarioLoadCells {
		return nil, s.rows[0][s.time].Errorf("%d times for %d chains make more than %s loads; round the times",
			len(stamps), len(chains), units.FormatInt(limits.ScenarioLoadCells))
	}
	steps := slices.Sorted(maps.Keys(stamps))
	for _, key := range steps {
		t.stamps = append(t.stamps, stamps[key])
	}
	t.loads = make([][]cell, len(t.names))
	for range t.names {
		t.sparse = append(t.sparse, map[int]int{})
	}
	for i, row := range s.rows {
		step, _ := slices.BinarySearch(steps, keys[i])
		chain := chains[row[s.chain].Text]
		if _, seen := t.sparse[chain][step]; !seen {
			t.sparse[chain][step] = len(t.loads[chain])
			t.loads[chain] = append(t.loads[chain], cell{})
		}
		switch at := &t.loads[chain][t.sparse[chain][step]]; {
		case isGap(*at):
			*at = row[load]
		case !isGap(row[load]) && at.Text != row[load].Text:
			return nil, row[load].Errorf("chain %.40q has another load for this time in row %d; add them up",
				row[s.chain].Text, at.Row)
		}
	}
	return t, nil
}

// stepOf returns a number that orders the step of a sample, and the time of that step. Samples of the same
// second are one step.
func stepOf(c cell) (int64, cell, error) {
	if isCount(c) {
		n, err := units.ParseNumber(c.Text)
		return int64(n * 1000), c, err
	}
	at, err := timeOf(c.Text)
	if err != nil {
		return 0, c, c.Errorf("%w", err)
	}
	if at.Nanosecond() != 0 {
		c.Text = at.Format(time.RFC3339)
	}
	return at.Unix(), c, nil
}
