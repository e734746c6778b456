package chainlist

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/near"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	titleRowsMax = 10  // above the header
	namesMax     = 256 // in a header; a spec has fewer settings and labels
)

// candidate is a row that may be the header.
type candidate struct {
	row
	sep     string
	columns []column
	id      int    // index of the column with the ids
	score   int    // 0: it is no header
	after   cursor // at the next row
	guessed bool   // no name stands for the ids
}

// findHeader looks for a header in the first rows, and moves the body past it. The header is the
// row with the most known names, so that a title such as "Tenants" is not taken for it.
func (s *source) findHeader() error {
	seps := s.readSeparator()
	var best candidate
	var above, titles []cursor
	onlyTitles := true // no row so far can be a chain of a list of ids
	for c := s.body; len(above) <= titleRowsMax && c.skipLines(isEmptyOrComment) && !isJSON(c.rest); {
		h := bestReading(c, seps, s.sheet && len(above) == 0)
		if best.score <= rankPlural && s.frame.marksHeader(c, onlyTitles) {
			h = s.markedHeader(c, seps)
			if h.score > 0 && s.frame.isPrinted() {
				best = h
				titles = above
				break
			}
		}
		if h.score > best.score && (len(h.filled()) > 1 || onlyTitles) {
			best, titles = h, above
		}
		if len(best.filled()) > 1 && best.score > 2*rankBest {
			break
		}
		above = append(above, c)
		text, rest, _ := strings.Cut(c.rest, "\n")
		_, err := placement.ParseChainID(bare(strings.Trim(text, separators+`" `)))
		onlyTitles = onlyTitles && (err != nil || h.score > 0)
		c = cursor{rest, c.line + 1}
	}
	if best.score == 0 {
		return nil
	}
	s.body = best.after
	if best.guessed {
		s.warnOnce("header", "line %d is taken for a header, and its column %.40q for the ids",
			best.line, best.cells[best.id])
	}
	if len(best.filled()) > 1 || best.id > 0 || s.frame.footer > 0 {
		var err error
		if s.table, err = s.newTable(&best); err != nil {
			return atLine(best.line, err)
		}
	} else if s.header = best.cells[0]; !endsInID(s.header) && squeeze(s.header) != "id" || s.sheet && best.score == rankGuess {
		s.warnOnce("header", `line %d: %s is taken for a header; if it is a chain, write {"id":%[2]q}`, best.line, s.header)
	}
	return s.skipTitles(titles, best.line)
}

// mayBeHeader reports whether the first id of a list may be the name of its column. Any word may,
// unless it is numbered like the line after it, or is a hash or UUID.
func mayBeHeader(id string, after cursor) bool {
	const digits = "0123456789"
	if len(id) >= 16 && strings.Trim(id, digits+"abcdefABCDEF-") == "" {
		return false
	}
	stem := strings.TrimRight(id, digits)
	if stem == id || id == "0" || !after.skipComments() { // pandas calls a column 0
		return true
	}
	next, err := after.row(separators)
	return err != nil || strings.TrimRight(next.cells[0], digits) != stem
}

// readSeparator returns the possible separators, and moves past a line such as sep=; that names one.
func (s *source) readSeparator() []string {
	if s.body.skipLines(isEmptyOrComment) {
		line, rest, _ := strings.Cut(s.body.rest, "\n")
		line = strings.TrimLeft(line, `" `)
		if n := len("sep="); len(line) > n && strings.EqualFold(line[:n], "sep=") && strings.Trim(line[n+1:], separators+`" `) == "" {
			s.body = cursor{rest, s.body.line + 1}
			return []string{line[n : n+1]}
		}
	}
	return append(strings.Split(separators, ""), aligned)
}

func isEmptyOrComment(line string) bool {
	if isRuleLine(line) {
		return true
	}
	return line[0] == '#' && !isNumberedHeader(line) || strings.Trim(line, separators+`" `) == ""
}

// isNumberedHeader reports whether a line is a header whose first column, #, counts the rows.
func isNumberedHeader(line string) bool {
	if strings.IndexAny(strings.TrimLeft(line[1:], " "), separators) != 0 {
		return false
	}
	return bestReading(cursor{line, 1}, strings.Split(separators, ""), false).score > 0
}

// bestReading reads a row with each separator, and returns the reading that is most like a header.
// If one is expected, a single word such as customer will do.
func bestReading(at cursor, seps []string, expected bool) (best candidate) {
	for _, sep := range seps {
		h := candidate{sep: sep, after: at}
		var err error
		if h.row, err = h.after.row(sep); err != nil || len(h.filled()) > namesMax {
			continue
		}
		known := 0
		for i, name := range h.cells {
			col := columnOf(name)
			if h.columns = append(h.columns, col); col.rank > h.columns[h.id].rank {
				h.id = i
			}
			if col.rank == 0 && col.set != nil {
				known++
			}
		}
		rank, width := h.columns[h.id].rank, len(h.filled())
		_, invalid := placement.ParseChainID(h.cells[h.id])
		switch {
		case rank == 0:
		case sep == aligned && (known == 0 || 2*known < width-1): // words of a title
		case width == 1 && rank == rankGuess && invalid == nil && !expected: // it may as well be a chain
		default:
			if h.score = 2*rankBest*known + rank; h.score > best.score {
				best = h
			}
		}
	}
	return best
}

// skipTitles warns that the rows above the header are left out, and refuses one that is a chain.
func (s *source) skipTitles(titles []cursor, header int) error {
	for _, c := range titles {
		text, _, _ := strings.Cut(c.rest, "\n")
		s.warnOnce("title", "line %d: %.40q is taken for a title; the header is line %d", c.line, strings.Trim(text, separators), header)
		if s.table == nil {
			continue
		}
		r, err := c.row(s.table.sep)
		if err != nil || len(r.filled()) < 2 {
			continue
		}
		e := s.table.entry(&r)
		if _, err := placement.ParseChainID(e.item.ID); err == nil && e.err == nil {
			return atLine(r.line, fmt.Errorf("this chain stands above the header in line %d: move it, or begin it with #", header))
		}
	}
	return nil
}

// isIgnored reports whether a column or key is left out, and warns if the user has not asked for it.
func (s *source) isIgnored(name string) bool {
	switch key := squeeze(name); {
	case slices.Contains(s.ignore, key):
		return true
	case slices.Contains([]string{"comment", "comments", "note", "notes", "remark", "remarks", "description"}, key):
		s.warnOnce("column "+key, "column %.40q is left out", name)
		return true
	}
	return false
}

// unknownColumn returns the error for a column or key that names no setting.
func unknownColumn(kind, name string) error {
	return fmt.Errorf("unknown %s %.40q: name it after a flag of this command, or label:KEY to keep it as a label, "+
		"or leave it out with --ignore-column %s%s", kind, name, argument(name, "NAME"),
		near.Hint(name, append(near.Keys[api.Spec](), "id", "spec", "from")))
}

// argument returns text of the list as the value of a flag. Text that would flood the message becomes
// the placeholder, since a part of it would be a wrong value.
func argument(text, placeholder string) string {
	const textMax = 200
	if len(text) > textMax {
		return placeholder
	}
	return shell.Word(text)
}
