package chainlist

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/text/yamlfile"
)

// yamlLine matches a line that begins with an item or a key.
var yamlLine = regexp.MustCompile(`^\s*(-|[\w."'-]+ ?:|%YAML)(\s|$)`)

// isYAML reports whether the body is YAML, and not a table with a title such as "Tenants:". named
// says whether the name of the file is that of YAML.
func (s *source) isYAML(named bool) bool {
	lines := slices.DeleteFunc(s.body.head(), func(line string) bool {
		return trim(line) == "---" || trim(line) == "..." || strings.HasPrefix(line, "--- #")
	})
	switch {
	case len(lines) == 0:
		return false
	case isJSON(lines[0]):
		if !named || len(s.body.rest) > yamlfile.BytesMax || json.Valid([]byte(s.body.rest)) {
			return false
		}
		_, err := yamlfile.Parse([]byte(s.body.rest))
		return err == nil
	case !yamlLine.MatchString(lines[0]):
		return false
	}
	for _, line := range lines {
		if !yamlLine.MatchString(line) &&
			bestReading(cursor{line, 1}, append(strings.Split(separators, ""), aligned), false).score > 0 {
			return false
		}
	}
	first := trim(lines[0])
	return len(lines) == 1 || first[0] == '-' || strings.Contains(first, ": [") || yamlLine.MatchString(lines[1])
}

// readYAML finds the chains: a list, a list under a key such as chains, or a single one.
func (s *source) readYAML() error {
	root, err := yamlfile.Parse([]byte(s.body.rest))
	if err != nil {
		return err
	}
	s.body.rest = ""
	s.items = root.Items
	if slices.ContainsFunc(root.Fields, func(f yamlfile.Field) bool {
		return idRank(f.Key) >= rankNoun && f.Value.Text != ""
	}) {
		s.items = []*yamlfile.Value{root}
		return nil
	}
	if root.Kind == yamlfile.Scalar && !root.Null() {
		return atLine(root.Line, errors.New(`expected a list of chains, such as "- id: web"`))
	}
	for _, f := range root.Fields {
		isList := f.Value.Kind == yamlfile.List || f.Value.Null()
		switch {
		case f.Key == "next" && !f.Value.Null():
			s.export.next = f.Value.Text
		case s.export.pageKeys[f.Key] && len(root.Fields) > 1, s.isIgnored(f.Key):
		case isList && s.items == nil && (idRank(f.Key) > 0 || len(root.Fields) == 1):
			s.items = f.Value.Items
		default:
			return atLine(f.Line, fmt.Errorf(`key %.40q: expected one list of chains, such as "- id: web"; `+
				"to leave the key out, add --ignore-column %s", f.Key, argument(f.Key, "NAME")))
		}
	}
	return nil
}

// yamlEntry reads an item as JSON, so that both formats have the same keys and values.
func (s *source) yamlEntry(item *yamlfile.Value) entry {
	e := entry{line: item.Line}
	s.readJSON(&e, string(appendJSON(nil, item)))
	return e
}

// appendJSON writes every scalar as a string, which keeps an id such as 007 as it was typed.
func appendJSON(out []byte, v *yamlfile.Value) []byte {
	switch {
	case v.Null():
		return append(out, "null"...)
	case v.Kind == yamlfile.Scalar:
		return appendString(out, v.Text)
	case v.Kind == yamlfile.List:
		out = append(out, '[')
		for i, item := range v.Items {
			if i > 0 {
				out = append(out, ',')
			}
			out = appendJSON(out, item)
		}
		return append(out, ']')
	}
	out = append(out, '{')
	for i, f := range v.Fields {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(appendString(out, f.Key), ':')
		out = appendJSON(out, f.Value)
	}
	return append(out, '}')
}

func appendString(out []byte, text string) []byte {
	quoted, _ := json.Marshal(text) //nolint:errchkjson // a string has no error
	return append(out, quoted...)
}
