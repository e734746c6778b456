package chainlist

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// Sheet is a table whose cells the caller interprets. It has no empty rows, comments or footer.
type Sheet struct {
	Rows     [][]Cell
	Notation units.Notation // of its numbers
}

// Cell is the text of a cell, without quotes or blanks, and its place in the file, from 1.
type Cell struct {
	Text        string
	Row, Column int32
}

// Errorf returns an error that begins with the place of the cell.
func (c Cell) Errorf(format string, args ...any) error {
	return fmt.Errorf("row %d, column %d: %w", c.Row, c.Column, fmt.Errorf(format, args...))
}

// IsNothing reports whether the cell is empty, or stands for no value, as NULL and NaN do.
func (c Cell) IsNothing() bool { return value{text: c.Text}.isNothing() }

// ReadSheet reads a table of at most cellsMax cells, with the encodings, separators and quotes of a list.
func ReadSheet(in io.Reader, cellsMax int) (*Sheet, error) {
	text, err := ReadText(in, cellsMax)
	if err != nil {
		return nil, err
	}
	text = strings.TrimSuffix(text, footerForm.FindString(text[max(len(text)-footerBytesMax, 0):]))
	src := &source{body: cursor{text, 1}}
	sep := separatorOf(text, src.readSeparator())
	isComment := func(line string) bool {
		first, _, _ := strings.Cut(line, sep)
		return !isSheetError(first) && isEmptyOrComment(line)
	}
	sheet, count := &Sheet{}, 0
	for src.body.skipLines(isComment) {
		r, err := src.body.row(sep)
		if err != nil {
			return nil, fmt.Errorf("row %d: %w", r.line, err)
		}
		count += len(r.cells)
		if count > cellsMax {
			return nil, errTooManyCells(r.line, cellsMax)
		}
		cells := make([]Cell, len(r.cells))
		for i, text := range r.cells {
			cells[i] = Cell{text, int32(r.line), int32(i + 1)}
		}
		sheet.Rows = append(sheet.Rows, cells)
	}
	sheet.Notation = notationOf(sheet.Rows, sep)
	return sheet, nil
}

// separatorOf returns the one of seps that splits the last row, which is neither a title nor a header.
// A comma counts only if nothing else but blanks does, because it may be a decimal comma.
func separatorOf(text string, seps []string) string {
	var last string
	for line := range strings.Lines(text) {
		if trim(line) != "" && !isEmptyOrComment(trim(line)) {
			last = line
		}
	}
	for _, sep := range []string{"\t", ";", "|", ",", aligned} {
		r, err := (&cursor{rest: last}).row(sep)
		if slices.Contains(seps, sep) && err == nil && len(r.cells) > 1 {
			return sep
		}
	}
	return seps[0]
}

// notationOf returns the notation that the numbers of a table show.
func notationOf(rows [][]Cell, sep string) units.Notation {
	shown := map[units.Notation]bool{}
	for _, row := range rows {
		for _, cell := range row {
			if strings.ContainsAny(cell.Text, ".,") {
				shown[units.NotationOf(cell.Text)] = true
			}
		}
	}
	points, commas := shown[units.DecimalPoint], shown[units.DecimalComma]
	switch {
	case commas && !points:
		return units.DecimalComma
	case !commas && (points || sep == ","):
		return units.DecimalPoint
	}
	return units.Unknown
}
