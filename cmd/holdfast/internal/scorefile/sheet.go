package scorefile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/chainlist"
	"github.com/holdfast-cluster/holdfast/internal/limits"
)

const (
	titleRowsMax = 10 // above the header
	cellsMax     = limits.ScoreFileCells
)

// readSheet reads a table with a header.
func (r *reader) readSheet(text string) error {
	sheet, err := chainlist.ReadSheet(strings.NewReader(text), cellsMax)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(sheet.Rows[:min(len(sheet.Rows), titleRowsMax+1)], r.isHeader)
	if at < 0 {
		first, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
		return fmt.Errorf("expected a header such as %s,score, or JSON, but it begins with %.60q",
			cmp.Or(r.nodeLabel, "node"), first)
	}
	header, line := textsOf(sheet.Rows[at]), sheet.Rows[at][0].Row
	fields, err := r.fieldsOf(header)
	if err != nil {
		return fmt.Errorf("line %d: %w", line, err)
	}
	for _, title := range sheet.Rows[:at] {
		r.warn("line %d is taken for a title; the header is line %d", title[0].Row, line)
	}
	score := slices.Index(fields, "score")
	for _, row := range sheet.Rows[at+1:] {
		place, cells := fmt.Sprint("line ", row[0].Row), textsOf(row)
		if len(cells) == 0 || slices.EqualFunc(cells, header, strings.EqualFold) { // as in files that were joined
			continue
		}
		// The row n1,0,9 must not give a score of 0, even if the 9 lands in a column that is left out.
		isSplit := len(row) > len(sheet.Rows[at]) && len(cells) > score+1 && cells[score] == "0"
		if len(cells) > len(header) || isSplit {
			return fmt.Errorf(`%s: %d values for %d columns; a value with a comma needs quotes, as in "0,9"`,
				place, len(row), len(header))
		}
		if len(r.records) == 0 { // makes all columns known, in order; to fill every short row would take much memory
			cells = append(cells, make([]string, len(header)-len(cells))...)
		}
		rec := &record{place: place}
		for i, text := range cells {
			rec.set(fields[i], text)
			if fields[i] == "" {
				r.addCell(rec, heading{"column", header[i], i + 1}, text)
			}
		}
		r.records = append(r.records, rec)
	}
	return nil
}

// isHeader reports whether a row names the columns that a table needs.
func (r *reader) isHeader(row []chainlist.Cell) bool {
	has := map[string]bool{}
	for _, cell := range row {
		has[r.fieldOf(cell.Text)] = true
	}
	return has["score"] && (has["node"] || has["zone"] && r.nodeLabel == "")
}

// textsOf returns the texts of a row, without the empty cells at its end.
func textsOf(row []chainlist.Cell) []string {
	var texts []string
	width := 0
	for i, cell := range row {
		texts = append(texts, cell.Text)
		if cell.Text != "" {
			width = i + 1
		}
	}
	return texts[:width]
}
