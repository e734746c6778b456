package chainlist

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// table is a list with a header of several columns.
type table struct {
	*candidate
	notation units.Notation
	printed  bool // by a database client, which quotes nothing
	exact    bool // some row has as many cells as the header
	counted  bool // the first column has no name, and the numbers of the rows
}

// newTable checks the header, and reads the rows once to learn how they write numbers.
func (s *source) newTable(h *candidate) (*table, error) {
	for i := range h.columns {
		col, name := &h.columns[i], h.cells[i]
		switch twin := slices.IndexFunc(h.columns[:i], func(c column) bool { return c.set != nil && c.key == col.key }); {
		case name == "":
		case name == "#", s.isIgnored(name):
			*col = column{ignored: true}
		case col.set == nil:
			return nil, unknownColumn("column", name)
		case col.rank > 0: // see below
		case twin >= 0:
			return nil, fmt.Errorf("the columns %.40q and %.40q are the same setting: keep one of them", h.cells[twin], name)
		}
	}
	if err := h.chooseID(); err != nil {
		return nil, err
	}
	for _, col := range h.columns {
		if col.set != nil && col.rank == 0 {
			key, _, _ := strings.Cut(col.key, ".")
			s.columns[key] = true
		}
	}
	t := &table{candidate: h, printed: s.frame.isPrinted()}
	t.survey(s.body)
	if t.counted {
		s.warnOnce("counted", "the first column has no name and only numbers; it is left out")
	}
	return t, nil
}

// chooseID finds the column with the ids among those that are not ignored.
func (h *candidate) chooseID() error {
	for i, col := range h.columns {
		if col.rank > h.columns[h.id].rank {
			h.id = i
		}
	}
	if h.columns[h.id].rank == 0 {
		return fmt.Errorf("column %.40q has the ids, and cannot be left out", h.cells[h.id])
	}
	for i, col := range h.columns {
		if col.rank > 0 && i != h.id {
			return fmt.Errorf("the columns %.40q and %.40q may both be the id: call one label:KEY to keep it as a label, "+
				"or leave it out, as in --ignore-column %s", h.cells[h.id], h.cells[i], argument(h.cells[i], "NAME"))
		}
	}
	return nil
}

// survey learns from all rows what a single one does not show.
func (t *table) survey(c cursor) {
	var points, commas, text bool
	_ = t.rows(c, func(r *row) bool { // entries reports the error
		t.exact = t.exact || len(r.cells) == len(t.cells)
		t.counted = t.counted || r.cells[0] != ""
		text = text || !isDigits(r.cells[0])
		for i, cell := range r.cells[:min(len(r.cells), len(t.columns))] {
			if t.columns[i].numeric && strings.ContainsAny(cell, ".,") {
				n := units.NotationOf(cell)
				points, commas = points || n == units.DecimalPoint, commas || n == units.DecimalComma
			}
		}
		return true
	})
	t.counted = t.counted && !text && t.cells[0] == ""
	switch {
	case (points || t.printed) && !commas:
		t.notation = units.DecimalPoint
	case commas && !points:
		t.notation = units.DecimalComma
	case commas || t.sep != ",": // where decimals have a comma, cells have another separator
		t.notation = units.Unknown
	}
}

func isDigits(s string) bool { return strings.Trim(s, "0123456789") == "" }

// rows visits the rows that have a chain. It returns the entry of a row that cannot be read.
func (t *table) rows(c cursor, visit func(*row) bool) (broken entry) {
	for c.skipLines(t.isComment) {
		r, err := c.row(t.sep)
		if err != nil {
			return entry{line: r.line, err: err}
		}
		isData := slices.ContainsFunc(r.cells, func(cell string) bool { return cell != "" && !isRule(cell) })
		if isData && !t.repeatsHeader(&r) && !visit(&r) {
			break
		}
	}
	return entry{}
}

// repeatsHeader reports whether a row is the header again, as in files that were joined.
func (t *table) repeatsHeader(r *row) bool {
	if len(t.cells) == 1 { // one result of a query, in which a chain may be named like its column
		return false
	}
	return slices.Equal(r.cells, t.cells) ||
		(slices.EqualFunc(r.cells, t.cells, strings.EqualFold) && len(t.filled()) > 1)
}

// isComment reports whether a line is a comment, and not a row whose first cell begins with #.
func (t *table) isComment(line string) bool {
	if line[0] != '#' {
		return false
	}
	first, _, isRow := strings.Cut(line, t.sep)
	isFormulaError := isSheetError(first) || len(first) > 2 && first == strings.ToUpper(first) && strings.ContainsAny(first[len(first)-1:], "!?")
	return !isFormulaError && (t.id == 0 || !isRow || strings.HasPrefix(line, "# ") || strings.HasPrefix(line, "#TYPE "))
}

func (t *table) entries(c cursor, yield func(entry) bool) {
	if broken := t.rows(c, func(r *row) bool { return yield(t.entry(r)) }); broken.err != nil {
		yield(broken)
	}
}

// entry reads the chain of a row.
func (t *table) entry(r *row) entry {
	e := entry{line: r.line, err: t.checkWidth(r)}
	for i := 0; i < len(r.cells) && e.err == nil; i++ {
		switch cell := r.cells[i]; {
		case cell == "", i == 0 && t.counted, t.printed && isPrintedNull(cell):
		case i >= len(t.cells) || t.cells[i] == "":
			e.err = fmt.Errorf("%.40q is in column %d, which has no name; a value with %q needs quotes", cell, i+1, t.sep)
		case t.columns[i].set != nil:
			if err := t.columns[i].read(&e.item, value{text: cell, notation: t.notation}); err != nil {
				e.err = fmt.Errorf("%s: %w", t.cells[i], err)
			}
		}
	}
	if slices.Contains([]string{"Total", "TOTAL", "Totals", "Sum", "SUM", "Summe", "Gesamt"}, e.item.ID) {
		e.err = fmt.Errorf("%s looks like a row of sums: delete it, or create that chain by itself", e.item.ID)
	}
	return e
}

// checkWidth refuses a row whose values may have moved to other columns.
func (t *table) checkWidth(r *row) error {
	if t.sep == aligned && len(r.filled()) != len(t.filled()) {
		return fmt.Errorf("%d values for %d columns: separate them with commas or tabs, not blanks", len(r.filled()), len(t.filled()))
	}
	if t.printed && t.sep == "|" && len(r.cells) > len(t.cells) {
		return errors.New(`a value has a "|", which also separates the columns: print CSV, as with psql --csv`)
	}
	if t.sep != "," || !t.exact || len(r.cells) <= len(t.cells) {
		return nil
	}
	for i, col := range t.columns {
		if a, b := r.cells[i], r.cells[i+1]; col.numeric && a != "" && isDigits(a) && b != "" && isDigits(b[:1]) {
			return fmt.Errorf("%d values for %d columns: if %.20s,%.20s is one number, it needs quotes", len(r.cells), len(t.cells), a, b)
		}
	}
	return nil
}
