package chainlist

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file reads what database clients print around a table: borders, a rule below the header, and
// a footer that counts the rows.

const (
	boxBars  = "│║┃"
	boxRules = "─━═┌┬┐├┼┤└┴┘╔╦╗╠╬╣╚╩╝╒╤╕╞╪╡╘╧╛╓╥╖╟╫╢╙╨╜╭╮╰╯"

	footerBytesMax = 512 // with what follows it
)

// footerForm matches "(2 rows)" in any language and "2 rows in set", with a time or prompt after it.
var footerForm = regexp.MustCompile(
	`\n[ \t]*(?:\((\d+) ?[\pL ]+\)|(\d+) rows? in set.*)(?:\s*\n(?:\pL+ ?: [\d.,]+ ms.*|\S+[#>]))*\s*$`)

// frame is what a database client has printed around the rows.
type frame struct {
	ruled  bool // there is a rule in the first lines
	boxed  bool // a rule has corners or crossings
	footer int  // its line, or 0
	rows   int  // according to the footer
}

func (f *frame) isPrinted() bool { return f.boxed || f.footer > 0 }

// head returns the first lines that are neither empty nor comments.
func (c *cursor) head() []string {
	var lines []string
	for line := range strings.Lines(c.rest) {
		if text := trim(line); text != "" && text[0] != '#' {
			lines = append(lines, strings.TrimSuffix(line, "\n"))
		}
		if len(lines) > titleRowsMax+1 {
			break
		}
	}
	return lines
}

// isRuleLine reports whether a line is a horizontal border.
func isRuleLine(line string) bool {
	return strings.Trim(line, "-=:+| \t\n"+boxRules) == "" &&
		(strings.Contains(line, "--") || strings.Contains(line, "==") || strings.ContainsAny(line, boxRules))
}

// readFrame cuts the footer off the body, and redraws borders in ASCII. Lines keep their numbers.
func (s *source) readFrame() error {
	drawn := false
	for _, line := range s.body.head() {
		if strings.HasPrefix(strings.TrimLeft(line, "+-* "+boxRules), "[ RECORD 1 ]") ||
			strings.Contains(line, "*** 1. row ***") {
			return errors.New(`this table has a line for each value: print it without -x, \x or \G`)
		}
		if isRuleLine(line) {
			drawn = drawn || strings.ContainsAny(line, boxRules)
			s.frame.ruled = true
			s.frame.boxed = s.frame.boxed || drawn || strings.Contains(line, "+")
		}
	}
	if drawn {
		s.body.rest = redraw(s.body.rest)
	}
	text := s.body.rest
	if m := footerForm.FindStringSubmatch(text[max(len(text)-footerBytesMax, 0):]); m != nil {
		s.body.rest = text[:len(text)-len(m[0])+1]
		s.frame.footer = strings.Count(s.body.rest, "\n") + 1
		s.frame.rows, _ = strconv.Atoi(m[1] + m[2]) // too large a number gets the warning of a wrong one
	}
	return nil
}

func redraw(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if isRuleLine(line) {
			line = "+--+\n"
		}
		for _, bar := range boxBars {
			line = strings.ReplaceAll(line, string(bar), "|")
		}
		out.WriteString(line)
	}
	return out.String()
}

// marksHeader reports whether the frame shows that the line at c is the header, whatever its words.
// first says that no line above it can be a chain.
func (f *frame) marksHeader(c cursor, first bool) bool {
	lines := c.head()
	if len(lines) == 0 || (!first && f.footer == 0) {
		return false
	}
	name := trim(lines[0])
	if !f.ruled { // psql -A
		isMessage := strings.HasSuffix(name, ".") || strings.HasSuffix(name, ";") || name == "SET"
		below := f.footer - c.line - 1
		return f.footer > 0 && !isMessage && (below == f.rows || (first && below+1 != f.rows))
	}
	if len(lines) < 2 || !isRuleLine(lines[1]) {
		return false
	}
	rule := trim(lines[1])
	if rule[0] == '+' && name[0] != '|' && len(lines) > 2 && trim(lines[2])[0] == '|' { // above a box
		return false
	}
	// A rule that does not fit the line above it may only divide a list of ids.
	fits := len(rule) == len(name) || len(rule) == len(lines[0])
	centered := lines[0][0] == ' ' && lines[1][0] == '-'
	return f.isPrinted() || fits || centered || strings.Contains(name, "|")
}

// markedHeader reads a row that is known to be the header. If no name stands for the ids, the
// first unknown one has them.
func (s *source) markedHeader(at cursor, seps []string) candidate {
	line, _, _ := strings.Cut(at.rest, "\n")
	if h := bestReading(at, seps, true); h.score > 0 {
		return h
	}
	h := candidate{sep: "|", after: at, guessed: true}
	if i := strings.IndexAny(line, separators); i >= 0 && !strings.Contains(line, "|") {
		h.sep = line[i : i+1]
	} else if lines := at.head(); i < 0 && len(lines) > 1 && strings.Contains(lines[1], "- ") {
		h.sep = aligned
	}
	var err error
	h.row, err = h.after.row(h.sep)
	if err != nil || len(h.cells) > namesMax {
		return candidate{}
	}
	for i, name := range h.cells {
		col := columnOf(name)
		isFree := col.set == nil || len(h.filled()) == 1
		if h.score == 0 && isFree && squeeze(name) != "" && !s.isIgnored(name) {
			col = columnOf("id")
			h.id = i
			h.score = rankGuess
		}
		h.columns = append(h.columns, col)
	}
	return h
}

// isPrintedNull reports whether a cell is one of the usual values of psql's \pset null.
func isPrintedNull(cell string) bool {
	return slices.Contains([]string{"(null)", "[null]", "<null>", "∅", "ø", "¤", "␀"}, strings.ToLower(cell))
}

// arrayItems returns the items of an array of PostgreSQL, such as {zone=a,"cores >= 8"}.
func arrayItems(text string) (items []string, ok bool) {
	if !strings.HasPrefix(text, "{") || !strings.HasSuffix(text, "}") || strings.ContainsAny(text, "\\\n") {
		return nil, false
	}
	c := cursor{rest: text[1 : len(text)-1]}
	r, err := c.row(",")
	return r.filled(), err == nil
}
