package chainlist

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// Package encoding/json checks the syntax and decodes escapes. The text is walked here, to know the
// line of each chain, to see a key that is given twice, and to keep numbers as they were written.

// keysCached is the number of different keys whose column is remembered.
const keysCached = 1000

var errNull = errors.New("null is not possible here: leave it out")

func isJSON(text string) bool {
	text = strings.TrimLeftFunc(text, isBlank)
	return text != "" && (text[0] == '{' || text[0] == '[')
}

// take moves past the given words if they come next, and reports whether they do.
func (c *cursor) take(words ...string) bool {
	at := *c
	for _, word := range words {
		if at.skipBlanks(); !strings.HasPrefix(at.rest, word) {
			return false
		}
		at.advance(len(word))
	}
	*c = at
	return true
}

// jsonEntries yields the chain of an object, or those of an array or of {"chains": [...]}. It
// reports whether reading can go on.
func (s *source) jsonEntries(c *cursor, yield func(entry) bool) bool {
	c.skipBlanks()
	began := c.line
	wrapped := s.export.openPage(c)
	if !wrapped && !c.take("[") {
		return s.jsonEntry(c, yield)
	}
	for c.skipComments() {
		switch {
		case !c.take("]"):
			if !s.jsonEntry(c, yield) {
				return false
			}
		case !wrapped:
			return true
		default:
			err := s.export.closePage(c)
			if err != nil {
				yield(entry{line: c.line, err: err})
			}
			return err == nil
		}
	}
	yield(entry{line: began, err: errors.New("the list that begins here has no ]: the file is cut short")})
	return false
}

// jsonEntry yields the chain of the next value, and reports whether reading can go on.
func (s *source) jsonEntry(c *cursor, yield func(entry) bool) bool {
	c.skipBlanks()
	e := entry{line: c.line}
	text := c.rest[:valueEnd(c.rest[:min(len(c.rest), limits.ListLineBytes+1)])]
	if e.err = checkJSON(text); e.err != nil {
		if syntax, ok := errors.AsType[*json.SyntaxError](e.err); ok && int(syntax.Offset) < len(text) {
			e.line += strings.Count(text[:max(syntax.Offset-1, 0)], "\n")
		} else if len(text) > limits.ListLineBytes {
			e.err = errTooLong
		}
		yield(e)
		return false
	}
	c.advance(len(text))
	line, _, _ := strings.Cut(c.rest[:min(len(c.rest), 80)], "\n")
	if next := trim(line); next != "" && !strings.ContainsRune(",]{", rune(next[0])) {
		yield(entry{line: c.line, err: fmt.Errorf("%.20q follows the chain; one line holds one chain", next)})
		return false
	}
	c.take(",")
	s.readJSON(&e, text)
	return yield(e)
}

// readJSON reads the chain of a valid JSON value.
func (s *source) readJSON(e *entry, text string) {
	var v value
	if text[0] == '{' {
		e.err = s.readObject(&e.item, text, new([]string), true)
	} else if v, e.err = valueOf(text); e.err == nil {
		e.err = v.setText(&e.item.ID)
	}
}

func checkJSON(text string) error {
	if json.Valid([]byte(text)) {
		return nil
	}
	return fmt.Errorf("invalid JSON: %w", json.Unmarshal([]byte(text), new(json.RawMessage)))
}

// readObject sets the settings that an object has, as its own members or in "spec". given has the
// keys that are set already.
func (s *source) readObject(item *api.BatchItem, text string, given *[]string, top bool) error {
	exported := top && isExported(text)
	if exported {
		defer quoteConditions(&item.Spec)
	}
	if exported && len(s.columns) == 0 {
		s.columns = keysOf[api.Spec]()
	}
	return eachMember(text, func(name, member string) error {
		col := s.columnOfKey(name)
		switch {
		case exported && s.export.stateKeys[name]:
			return nil
		case col.ignored:
			delete(s.columns, col.key)
			return nil
		case top && strings.EqualFold(name, "spec"):
			if member[0] == '{' {
				return s.readObject(item, member, given, false)
			} else if member != "null" {
				return errors.New("spec: expected an object")
			}
			return nil
		case col.set == nil:
			return unknownColumn("field", name)
		case slices.Contains(*given, col.key):
			return fmt.Errorf("%.40q gives %s a second time: remove one, or use --ignore-column", name, col.key)
		}
		*given = append(*given, col.key)
		if member == "null" || member == `""` {
			return nil
		}
		v, err := valueOf(member)
		if err == nil {
			err = col.read(item, v)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	})
}

func (s *source) columnOfKey(name string) column {
	col, ok := s.keys[name]
	if !ok {
		col = columnOf(name)
		if col.ignored = s.isIgnored(name); len(s.keys) < keysCached {
			s.keys[name] = col
		}
	}
	return col
}

// valueOf returns the value of valid JSON.
func valueOf(text string) (value, error) {
	switch text[0] {
	case '{', '[':
		return value{text: text, nested: true}, nil
	case '"':
		s, err := unquote(text)
		return value{text: s}, err
	case 'n':
		return value{}, errNull
	}
	return value{text: text, notation: units.DecimalPoint}, nil
}

// unquote decodes a valid JSON string.
func unquote(text string) (s string, err error) {
	if !strings.Contains(text, `\`) {
		return text[1 : len(text)-1], nil
	}
	err = json.Unmarshal([]byte(text), &s)
	if strings.Count(s, "\ufffd") > strings.Count(text, "\ufffd")+strings.Count(strings.ToLower(text), `\ufffd`) {
		err = fmt.Errorf("%.40s has half of a surrogate pair, which is no character", text)
	}
	return s, err
}

// eachValue is like eachMember, with decoded values.
func eachValue(text string, visit func(key string, v value) error) error {
	return eachMember(text, func(key, member string) error {
		v, err := valueOf(member)
		switch {
		case err == nil:
			return visit(key, v)
		case key != "":
			return fmt.Errorf("%.40s: %w", key, err)
		}
		return err
	})
}

// eachMember visits the members of a valid JSON object, or those of an array with an empty key.
func eachMember(text string, visit func(key, member string) error) error {
	next := func() string {
		text = strings.TrimLeft(text, " \t\n,:")
		member := text[:valueEnd(text)]
		text = text[len(member):]
		return member
	}
	isObject := text[0] == '{'
	text = text[1:]
	for member := next(); member != "]" && member != "}"; member = next() {
		var key string
		var err error
		if isObject {
			key, err = unquote(member)
			member = next()
		}
		if err == nil {
			err = visit(key, member)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// valueEnd returns the length of the value with which text begins, if that is valid JSON, and else
// some length above 0 unless text is empty.
func valueEnd(text string) int {
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			if quoted = !quoted; !quoted && depth == 0 {
				return i + 1
			}
		case quoted:
		case depth == 0 && i > 0 && strings.IndexByte(" \t\n,]}", c) >= 0:
			return i
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			if depth--; depth <= 0 {
				return i + 1
			}
		}
	}
	return len(text)
}
