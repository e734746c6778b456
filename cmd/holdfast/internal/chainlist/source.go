package chainlist

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/yamlfile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// warningsMax is the number of warnings that a list gets at most.
const warningsMax = 20

// entry is one chain of the list, or the reason why it cannot be read.
type entry struct {
	item api.BatchItem
	line int
	err  error
}

// source is the text of a list, and what is known about its form.
type source struct {
	body   cursor // at the first chain
	table  *table // nil: ids and JSON
	header string // of a list of ids, if it has one
	ignore []string
	sheet  bool // the name of the file is that of a table

	frame   frame
	export  export
	items   []*yamlfile.Value // of a YAML list, which has no body
	columns map[string]bool   // see [List]

	keys     map[string]column // a cache of the keys of JSON objects
	warnings []string
	warned   []string // topics
}

func newSource(text string, opts *Options) (*source, error) {
	s := &source{body: cursor{text, 1}, keys: map[string]column{}}
	s.export = newExport()
	s.columns = map[string]bool{}
	ext := strings.ToLower(filepath.Ext(opts.Name))
	s.sheet = ext == ".csv" || ext == ".tsv"
	for _, name := range opts.Ignore {
		s.ignore = append(s.ignore, squeeze(name))
	}
	if s.isYAML(ext == ".yaml" || ext == ".yml") {
		err := s.readYAML()
		return s, err
	}
	if err := s.readFrame(); err != nil {
		return nil, err
	}
	err := s.findHeader()
	return s, err
}

// warnOnce adds a warning, unless there is one on that topic.
func (s *source) warnOnce(topic, format string, args ...any) {
	if len(s.warned) < warningsMax && !slices.Contains(s.warned, topic) {
		s.warned, s.warnings = append(s.warned, topic), append(s.warnings, fmt.Sprintf(format, args...))
	}
}

// entries yields every entry. It ends after an error that leaves the next one's start unknown.
func (s *source) entries(yield func(entry) bool) {
	if s.table != nil {
		s.table.entries(s.body, yield)
		return
	}
	for _, item := range s.items {
		if !yield(s.yamlEntry(item)) {
			return
		}
	}
	first := s.header == "" || idRank(s.header) == rankPlural // which may have been a title
	for c := s.body; c.skipComments(); {
		if isJSON(c.rest) {
			first = false
			if !s.jsonEntries(&c, yield) {
				return
			}
			continue
		}
		r, err := c.row(separators)
		if err != nil {
			yield(entry{line: r.line, err: err})
			return
		}
		filled := r.filled()
		if len(filled) == 0 || len(filled) == 1 && (filled[0] == s.header || isRule(filled[0])) {
			continue
		}
		e := entry{item: api.BatchItem{ID: filled[0]}, line: r.line}
		switch {
		case isScientific(r.text):
			e.item.ID = r.text
		case len(filled) > 1:
			e.err = fmt.Errorf("%.40q has several values: give one id a line, or begin with a header such as id,desired", r.text)
		case first && mayBeHeader(filled[0], c):
			s.warnOnce("first", "line %d: %s is taken for a chain; if it is a header, write id in its place",
				r.line, filled[0])
		case s.header == "" && r.line <= s.body.line+titleRowsMax && (endsInID(filled[0]) || strings.EqualFold(filled[0], "id")):
			s.warnOnce("header", "line %d: %s is taken for a chain; a header is the first line, and says id", r.line, filled[0])
		}
		first = false
		if !yield(e) {
			return
		}
	}
}

// checkComplete warns if the list itself says that it should have other chains than its n.
func (s *source) checkComplete(n int) {
	if f := s.frame; f.footer > 0 && f.rows != n {
		s.warnOnce("footer", "line %d counts %d rows, but the list has %d", f.footer, f.rows, n)
	}
	if s.export.next != "" {
		s.warnOnce("page", "the list is only one page of the chains; for the next page: "+
			"holdfast chain list -o json --after %s", argument(s.export.next, "CHAIN"))
	}
}

// checkID refuses an invalid id, and warns of one that a spreadsheet may have changed.
func (s *source) checkID(e *entry) error {
	const advice = "format the column as text, enter the ids again and save"
	id := e.item.ID
	_, err := placement.ParseChainID(id)
	switch {
	case id == "":
		return errors.New("the id is missing")
	case err != nil && isScientific(id):
		return fmt.Errorf("id %.40s is a number that a spreadsheet has rounded: %s", id, advice)
	case err != nil:
		return err
	case isScientific(id) && strings.Contains(id, "."):
		s.warnOnce("number", "line %d: id %s looks like a number that a spreadsheet has rounded; if so, %s", e.line, id, advice)
	case id == "NULL":
		s.warnOnce("null", "line %d: NULL is taken for the id of a chain", e.line)
	case isShortDate(id):
		s.warnOnce("date", "line %d: id %s looks like a date that a spreadsheet has made of it; if so, %s", e.line, id, advice)
	}
	return nil
}

// isScientific reports whether id is a number such as 1.23E+11 or 1,23E+11.
func isScientific(id string) bool {
	if len(id) < 3 || id[0] < '1' || id[0] > '9' || !strings.ContainsRune(".,eE", rune(id[1])) || !strings.ContainsAny(id, "eE") {
		return false
	}
	_, err := strconv.ParseFloat(strings.Replace(id, ",", ".", 1), 64)
	return err == nil
}

// isShortDate reports whether id is what a spreadsheet makes of 1-3 or mar1.
func isShortDate(id string) bool {
	if len(id) < len("2-Jan") || len(id) > len("02-Jan") || id[len(id)-4] != '-' {
		return false
	}
	t, err := time.Parse("2-Jan", id)
	return err == nil && strings.HasSuffix(id, t.Format("Jan"))
}

func checkFrom(node api.NullString) error {
	if node == "" {
		return nil
	}
	if _, err := placement.ParseNodeID(string(node)); err != nil {
		return fmt.Errorf("from: %w", err)
	}
	return nil
}
