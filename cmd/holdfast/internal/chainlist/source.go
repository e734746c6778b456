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

	keys     map[string]column // a cache of the keys of JSON objects
	warnings []string
	warned   []string // topics
}

func newSource(text string, opts *Options) (*source, error) {
	s := &source{body: cursor{text, 1}, keys: map[string]column{}}
	s.sheet = slices.Contains([]string{".csv", ".tsv"}, strings.ToLower(filepath.Ext(opts.Name)))
	for _, name := range opts.Ignore {
		s.ignore = append(s.ignore, squeeze(name))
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
	for c := s.body; c.skipComments(); {
		if isJSON(c.rest) {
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
		case s.header == "" && r.line == s.body.line && idRank(filled[0]) > 0,
			s.header == "" && r.line <= s.body.line+titleRowsMax && (endsInID(filled[0]) || strings.EqualFold(filled[0], "id")):
			s.warnOnce("header", "line %d: %s is taken for a chain; a header is the first line, and says id", r.line, filled[0])
		}
		if !yield(e) {
			return
		}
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
