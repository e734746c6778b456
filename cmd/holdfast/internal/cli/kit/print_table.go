package kit

import (
	"io"
	"os"
	"slices"
	"strings"

	"github.com/clipperhouse/displaywidth"
	"golang.org/x/term"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/logqueue"
	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Widths of tables, in columns.
const (
	WidthPiped = 100 // columns where there is no terminal
	CellGap    = 2
	lastMin    = 30 // least width of the last cell of a row
	cellMin    = 12 // least width of a cell that is shortened
)

// Columns returns the width of a terminal, or 0 if w is not a terminal.
func Columns(w io.Writer) int {
	if hidden, ok := w.(screenWriter); ok {
		return hidden.columns
	}
	if q, ok := w.(*logqueue.Queue); ok {
		return Columns(q.To)
	}
	if f, ok := plaintext.Raw(w).(*os.File); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil {
			return width
		}
	}
	return 0
}

// Layout aligns cells that tabs separate. An empty line ends a table. Where a row
// is wider than width, its last cell continues on the next line; with shorten, the
// widest of the others is cut if that is not enough. A width of 0 is unlimited.
func Layout(text string, width int, shorten bool) string {
	var out strings.Builder
	if text == "" {
		return ""
	}
	for i, table := range strings.Split(strings.TrimRight(text, "\n"), "\n\n") {
		if i > 0 {
			out.WriteByte('\n')
		}
		var rows [][]string
		for line := range strings.SplitSeq(table, "\n") {
			rows = append(rows, strings.Split(line, "\t"))
		}
		widths := cellWidths(rows, width, shorten)
		for _, cells := range rows {
			writeRow(&out, cells, widths, width)
		}
	}
	return out.String()
}

// Narrow removes the spare columns of a table, in that order, until [Layout] fits it into width
// without shortening the column keep, which is not the last. It returns the titles of those removed.
func Narrow(table string, width int, keep string, spare ...string) (text string, removed []string) {
	var rows [][]string
	for line := range strings.Lines(table) {
		rows = append(rows, strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
	}
	tooWide := func(line string) bool { return displaywidth.String(line) > width }
	for _, title := range spare {
		k, column := slices.Index(rows[0], keep), slices.Index(rows[0], title)
		whole := cellWidths(rows, width, true)[k] == cellWidths(rows, 0, false)[k]
		if column < 0 || whole && !slices.ContainsFunc(strings.Split(Layout(table, width, true), "\n"), tooWide) {
			continue
		}
		lines := make([]string, len(rows))
		for i := range rows {
			rows[i] = slices.Delete(rows[i], column, column+1)
			lines[i] = strings.Join(rows[i], "\t") + "\n"
		}
		table, removed = strings.Join(lines, ""), append(removed, title)
	}
	return table, removed
}

// cellWidths returns the width of each column except the last one.
func cellWidths(rows [][]string, width int, shorten bool) []int {
	var widths []int
	for _, cells := range rows {
		for i, cell := range cells[:len(cells)-1] {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], displaywidth.String(cell))
		}
	}
	if width == 0 || !shorten || len(widths) == 0 {
		return widths
	}
	last := 0
	for _, cells := range rows {
		last = max(last, displaywidth.String(cells[len(cells)-1]))
	}
	widest, total := 0, min(last, lastMin)
	for i, w := range widths {
		total += w + CellGap
		if w > widths[widest] {
			widest = i
		}
	}
	if total > width {
		widths[widest] = min(widths[widest], max(cellMin, widths[widest]-(total-width)))
	}
	return widths
}

func writeRow(out *strings.Builder, cells []string, widths []int, width int) {
	row := ""
	for i, cell := range cells[:len(cells)-1] {
		cell = Clip(cell, widths[i])
		row += cell + strings.Repeat(" ", widths[i]+CellGap-displaywidth.String(cell))
	}
	start := displaywidth.String(row)
	if width > 0 {
		width = max(width-start, lastMin)
	}
	for _, line := range Fold(cells[len(cells)-1], width) {
		out.WriteString(strings.TrimRight(row+line, " ") + "\n")
		row = strings.Repeat(" ", start)
	}
}

// Clip shortens a text that is longer than width. The ids of workers differ at their end, so that stays.
func Clip(text string, width int) string {
	if displaywidth.String(text) <= width {
		return text
	}
	end := ""
	if _, _, worker := placement.ParseWorkerNode(placement.NodeID(text)); worker {
		end = text
		for g := displaywidth.StringGraphemes(text); displaywidth.String(end) > width/2 && g.Next(); {
			end = end[len(g.Value()):]
		}
	}
	return displaywidth.TruncateString(text, width, "…"+end)
}

// Fold breaks a text into lines of at most width, if its words allow that. All lines have the
// indentation of the text. A command is never broken, so that it can be pasted.
func Fold(text string, width int) []string {
	if width <= 0 || displaywidth.String(text) <= width {
		return []string{text}
	}
	rest := strings.TrimLeft(text, " ")
	indent := text[:len(text)-len(rest)]
	pieces := shell.Split(rest)
	var lines []string
	line := indent + pieces[0]
	for _, piece := range pieces[1:] {
		if piece == "" || displaywidth.String(line+" "+piece) <= width {
			line += " " + piece
			continue
		}
		lines = append(lines, strings.TrimRight(line, " "))
		line = indent + piece
	}
	return append(lines, line)
}
