package scorefile

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/chainlist"
)

// object is a JSON object whose members are not decoded yet.
type object map[string]json.RawMessage

// readJSON reads one JSON value or, as in JSON lines, several.
func (r *reader) readJSON(text string) error {
	line, passed := 1, 0
	for values := json.NewDecoder(strings.NewReader(text)); ; {
		var value json.RawMessage
		err := values.Decode(&value)
		syntax, isSyntax := errors.AsType[*json.SyntaxError](err)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case isSyntax:
			return fmt.Errorf("line %d: invalid JSON: %w", 1+strings.Count(text[:syntax.Offset-1], "\n"), err)
		case err != nil:
			return errors.New("invalid JSON: the text is cut short")
		}
		items, err := r.itemsOf(value)
		if err != nil {
			return err
		}
		for _, item := range items {
			// The decoder tells no positions, but each item is a piece of the text, after the one before it.
			start := passed + max(strings.Index(text[passed:], string(item)), 0)
			line += strings.Count(text[passed:start], "\n")
			passed = start
			if err := r.readItem(fmt.Sprint("line ", line), item); err != nil {
				return err
			}
		}
	}
}

// itemsOf returns the rows or series of a list, of an answer of Holdfast or Prometheus, or of a single row.
func (r *reader) itemsOf(value json.RawMessage) ([]json.RawMessage, error) {
	var members object
	if json.Unmarshal(value, &members) != nil {
		return listOf(value)
	}
	switch {
	case members["tables"] != nil: // of scores show
		tables, err := listOf(members["tables"])
		if err != nil || len(tables) != 1 {
			return nil, fmt.Errorf(`it has %d tables; save one with "holdfast scores show --source NAME -o json"`,
				len(tables))
		}
		return r.itemsOf(tables[0])
	case members["rows"] != nil:
		return listOf(members["rows"])
	case members["data"] != nil, members["status"] != nil && members["error"] != nil:
		return r.seriesOf(value)
	}
	return []json.RawMessage{value}, nil
}

func listOf(value json.RawMessage) (items []json.RawMessage, err error) {
	if value[0] != '[' || json.Unmarshal(value, &items) != nil {
		return nil, fmt.Errorf("expected a list of rows, not %.40s", value)
	}
	return items, nil
}

// readItem reads a row or a series.
func (r *reader) readItem(place string, item json.RawMessage) error {
	var members object
	if json.Unmarshal(item, &members) != nil {
		return fmt.Errorf(`%s: expected a row such as {"node":"n1","score":0.9}, or a series, not %.40s`, place, item)
	}
	if members["metric"] != nil && members["score"] == nil {
		return r.readSeries(item)
	}
	names := slices.Sorted(maps.Keys(members))
	fields, err := r.fieldsOf(names)
	if err != nil {
		return fmt.Errorf("%s: %w", place, err)
	}
	if !slices.Contains(fields, "score") {
		return fmt.Errorf(`%s: expected a row such as {%q:"n1","score":0.9}, not %.60s`,
			place, cmp.Or(r.nodeLabel, "node"), item)
	}
	rec := &record{place: place}
	for i, name := range names {
		value := members[name]
		isRead := fields[i] != "" || chainlist.MatchOf(name) >= chainlist.Sure
		if isRead && (value[0] == '{' || value[0] == '[') {
			return fmt.Errorf("%s: %s: expected one value, not a list or an object", place, name)
		}
		var text string
		if json.Unmarshal(value, &text) != nil { // a number, which may also be an id
			text = string(value)
		}
		text = strings.TrimSpace(text)
		rec.set(fields[i], text)
		if fields[i] == "" {
			r.addCell(rec, heading{kind: "column", name: name}, text)
		}
	}
	r.records = append(r.records, rec)
	return nil
}
