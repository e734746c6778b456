package chainlist

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/holdfast-cluster/holdfast/internal/limits"
)

const (
	separators = ",;\t|"
	aligned    = " " // as a separator: any number of blanks
)

var errTooLong = fmt.Errorf("longer than %d bytes, the limit for one chain", limits.ListLineBytes)

// cursor is a position in the text.
type cursor struct {
	rest string
	line int
}

func (c *cursor) advance(n int) {
	c.line += strings.Count(c.rest[:n], "\n")
	c.rest = c.rest[n:]
}

// isBlank reports whether r is invisible. Files that were joined have byte order marks inside.
func isBlank(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b' }

func trim(s string) string { return strings.TrimFunc(s, isBlank) }

// skipBlanks moves to the next visible character, and reports whether there is one.
func (c *cursor) skipBlanks() bool {
	c.advance(len(c.rest) - len(strings.TrimLeftFunc(c.rest, isBlank)))
	return c.rest != ""
}

// skipComments moves to the next visible character outside comments, and reports whether there is one.
func (c *cursor) skipComments() bool {
	for c.skipBlanks() && c.rest[0] == '#' {
		_, c.rest, _ = strings.Cut(c.rest, "\n")
		c.line++
	}
	return c.rest != ""
}

// skipLines moves past empty lines and those for which skip is true, and reports whether one remains.
func (c *cursor) skipLines(skip func(line string) bool) bool {
	for c.rest != "" {
		line, rest, _ := strings.Cut(c.rest, "\n")
		if line = trim(line); line != "" && !skip(line) {
			return true
		}
		c.rest, c.line = rest, c.line+1
	}
	return false
}

// row is one row of a table. Cells have neither quotes nor blanks around them.
type row struct {
	cells []string
	text  string
	line  int // on which it begins
}

func (r *row) filled() []string {
	if !slices.Contains(r.cells, "") {
		return r.cells
	}
	return slices.DeleteFunc(slices.Clone(r.cells), func(cell string) bool { return cell == "" })
}

// isRule reports whether a cell is part of the line below the header of a printed table.
func isRule(cell string) bool { return len(cell) > 1 && strings.Trim(cell, "-=:+") == "" }

// row reads a row whose cells end at any character of seps. Unlike encoding/csv it allows blanks
// around quotes, and it does not copy the text.
func (c *cursor) row(seps string) (row, error) {
	r := row{line: c.line}
	text := c.rest[:min(len(c.rest), limits.ListLineBytes+1)]
	blank := func(r rune) bool {
		return r != '\n' && isBlank(r) && (seps == aligned || !strings.ContainsRune(seps, r))
	}
	ends := seps + "\n"
	for rest := text; ; {
		rest = strings.TrimLeftFunc(rest, blank)
		var cell string
		if strings.HasPrefix(rest, `"`) || strings.HasPrefix(rest, `="`) {
			var closed bool
			if cell, rest, closed = cutQuoted(rest[strings.IndexByte(rest, '"')+1:]); !closed {
				return r, errors.New("a quote is not closed")
			}
			if seps != aligned {
				rest = strings.TrimLeftFunc(rest, blank)
			}
			if rest != "" && strings.IndexByte(ends, rest[0]) < 0 {
				return r, errors.New(`text follows a closing quote; inside quotes, write a quote as ""`)
			}
		} else if end := strings.IndexAny(rest, ends); end >= 0 {
			cell, rest = rest[:end], rest[end:]
		} else {
			cell, rest = rest, ""
		}
		if r.cells = append(r.cells, bare(cell)); rest != "" && rest[0] != '\n' {
			rest = rest[1:]
			continue
		}
		used := len(text) - len(rest)
		if used > limits.ListLineBytes {
			return r, errTooLong
		}
		r.text = trim(text[:used])
		c.advance(min(used+1, len(c.rest)))
		return r, nil
	}
}

// cutQuoted returns the text up to the closing quote, and what follows that quote.
func cutQuoted(s string) (cell, rest string, closed bool) {
	for at := 0; ; at += 2 {
		i := strings.IndexByte(s[at:], '"')
		if i < 0 {
			return "", "", false
		}
		if at += i; !strings.HasPrefix(s[at:], `""`) {
			return strings.ReplaceAll(s[:at], `""`, `"`), s[at+1:], true
		}
	}
}

// bare returns a cell without blanks, and without the marks that keep spreadsheets from reading it
// as a number: ="007", '007 and '007'.
func bare(cell string) string {
	cell = trim(cell)
	if inner, ok := strings.CutPrefix(cell, `="`); ok && strings.HasSuffix(inner, `"`) {
		return inner[:len(inner)-1]
	}
	if inner, ok := strings.CutPrefix(cell, "'"); ok {
		if inner = strings.TrimSuffix(inner, "'"); !strings.Contains(inner, "'") {
			return inner
		}
	}
	return cell
}
