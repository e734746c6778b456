package strictjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf16"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/near"
)

// Estimates of the memory that a body takes until its request is answered.
const (
	elementCopies = 3   // of an element of a list: the slice grows, and the handler converts it
	mapEntryCost  = 160 // of an entry of a map, or a value of any type, without its text
)

// scanner walks valid JSON beside the type that it is meant for, and builds none of its values.
// It refuses what is past a limit, and what encoding/json would silently misread: keys in another
// letter case, duplicate keys, null in a list or map, and half of a surrogate pair.
type scanner struct {
	text       []byte
	at         int
	fields     *Fields
	entriesMax int  // of a list or object
	blame      bool // also decode each value by itself, to find one that does not fit

	path []pathStep
	keys [][]byte // of the open objects
	cost int64

	out    []byte // text[:copied], with whole numbers written as integers
	copied int
}

// pathStep is a position in a list or object.
type pathStep struct {
	key   []byte
	index int // -1 in an object
	inMap bool
}

func newScanner(text []byte, into any, fields *Fields) *scanner {
	s := &scanner{text: text, fields: fields, entriesMax: limits.JSONEntries, cost: int64(len(text))}
	switch into.(type) {
	case *api.Reports, *api.OwnershipRequest, *api.AdapterRequest, *api.SyncRequest: // they list all chains of a node or worker
		s.entriesMax = math.MaxInt
	}
	return s
}

// rewritten returns the text to decode.
func (s *scanner) rewritten() []byte {
	if s.out == nil {
		return s.text
	}
	return append(s.out, s.text[s.copied:]...)
}

// refuse returns an error with the present position.
func (s *scanner) refuse(format string, args ...any) error {
	var at strings.Builder
	for i, step := range s.path {
		switch {
		case step.index >= 0:
			fmt.Fprintf(&at, "[%d]", step.index)
		case i > 0:
			fmt.Fprintf(&at, ".%.60s", step.key)
		default:
			fmt.Fprintf(&at, "%.60s", step.key)
		}
	}
	if len(s.path) == 0 {
		at.WriteString("body")
	}
	return api.InvalidField(at.String(), "%s: %s", at.String(), fmt.Sprintf(format, args...))
}

// next skips white space and separators, and returns the byte that follows.
func (s *scanner) next() byte {
	for s.text[s.at] <= ' ' || s.text[s.at] == ',' || s.text[s.at] == ':' {
		s.at++
	}
	return s.text[s.at]
}

// value checks the next value. t is its type, or nil if it is not decoded. element is true in a list
// or map.
func (s *scanner) value(t reflect.Type, element bool) (err error) {
	if len(s.path) > limits.JSONDepth {
		return s.refuse("%s", tooDeep())
	}
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	kind := reflect.Invalid
	if t != nil {
		kind = t.Kind()
	}
	if kind == reflect.Interface {
		s.cost += mapEntryCost
	}
	first := s.next()
	begin, entered := s.at, false
	switch first {
	case '[':
		err, entered = s.list(t, kind), kind == reflect.Slice
	case '{':
		err, entered = s.object(t, kind), kind == reflect.Struct || kind == reflect.Map
	case '"':
		_, err = s.quoted()
	default:
		s.at += bytes.IndexAny(s.text[s.at:], ",]} \t\r\n")
		if first == 'n' && element && t != nil && kind != reflect.Interface {
			return s.refuse("null is not allowed here: omit it")
		}
		if reflect.Int <= kind && kind <= reflect.Uint64 {
			s.rewriteWhole(t, begin)
		}
	}
	if err == nil && s.blame && t != nil && !entered {
		return s.try(t, s.text[begin:s.at])
	}
	return err
}

// try decodes one value. The keys of a map are no fields, so the error then names the map.
func (s *scanner) try(t reflect.Type, value []byte) error {
	err := json.Unmarshal(value, reflect.New(t).Interface())
	if err == nil {
		return nil
	}
	if last := len(s.path) - 1; last >= 0 && s.path[last].inMap {
		s.path = s.path[:last]
	}
	return s.refuse("%s", errorText(err))
}

// rewriteWhole replaces a whole number such as 2.0 or 1e9, which has just been read, by its digits.
// Many programs write numbers so, and JSON does not tell them from integers.
func (s *scanner) rewriteWhole(t reflect.Type, begin int) {
	number := s.text[begin:s.at]
	exponent := bytes.IndexAny(number, "eE")
	if !bytes.ContainsAny(number, ".eE") || len(number) > 64 || exponent >= 0 && len(number)-exponent > len("e+000") ||
		reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) {
		return
	}
	if n, ok := new(big.Rat).SetString(string(number)); ok && n.IsInt() && n.Num().BitLen() <= 64 {
		s.out, s.copied = n.Num().Append(append(s.out, s.text[s.copied:begin]...), 10), s.at
	}
}

// quoted reads a string, and returns it with its quotes.
func (s *scanner) quoted() ([]byte, error) {
	begin := s.at
	for s.at++; s.text[s.at] != '"'; s.at++ {
		if s.text[s.at] != '\\' {
			continue
		}
		r := s.escaped(s.at)
		switch {
		case !utf16.IsSurrogate(r):
			s.at++
		case utf16.DecodeRune(r, s.escaped(s.at+6)) == unicode.ReplacementChar:
			return nil, s.refuse(`\u%04x is half of a surrogate pair, so the text is not Unicode`, r)
		default:
			s.at += 11
		}
	}
	s.at++
	return s.text[begin:s.at], nil
}

// escaped returns the code of the escape \uXXXX at that position, or 0 if there is none.
func (s *scanner) escaped(at int) rune {
	if s.text[at] != '\\' || s.text[at+1] != 'u' {
		return 0
	}
	code, _ := strconv.ParseUint(string(s.text[at+2:at+6]), 16, 16) // the JSON is valid
	return rune(code)
}

func (s *scanner) list(t reflect.Type, kind reflect.Kind) error {
	var each int64
	switch kind {
	case reflect.Slice:
		t = t.Elem()
		each = elementCopies * int64(t.Size())
	case reflect.Interface:
	default:
		t = nil
	}
	depth, n := len(s.path), 0
	for s.at++; s.next() != ']'; n++ {
		if n == s.entriesMax {
			t = nil // the rest is only counted
		}
		s.path = append(s.path[:depth], pathStep{index: n})
		if err := s.value(t, true); err != nil {
			return err
		}
	}
	s.cost += int64(n) * each
	return s.leave(depth, n)
}

// leave ends a list or object of n entries.
func (s *scanner) leave(depth, n int) error {
	s.at, s.path = s.at+1, s.path[:depth]
	if n > s.entriesMax {
		return s.refuse("%d given, at most %d are allowed", n, s.entriesMax)
	}
	return nil
}

func (s *scanner) object(t reflect.Type, kind reflect.Kind) error {
	var fields map[string]reflect.Type
	switch kind {
	case reflect.Struct:
		fields = s.fields.Of(t)
	case reflect.Map:
		t = t.Elem()
	case reflect.Interface:
	default:
		t = nil
	}
	depth, first, n := len(s.path), len(s.keys), 0
	for s.at++; s.next() != '}'; n++ {
		s.path = s.path[:depth]
		key, err := s.key()
		if err != nil {
			return err
		}
		s.path = append(s.path, pathStep{key, -1, kind == reflect.Map})
		if n < limits.JSONEntries {
			s.keys = append(s.keys, key)
		}
		if kind != reflect.Struct {
			s.cost += mapEntryCost
		} else if t = fields[string(key)]; t == nil {
			return s.refuse("unknown field%s", near.Hint(string(key), slices.Collect(maps.Keys(fields))))
		}
		if err := s.value(t, kind == reflect.Map); err != nil {
			return err
		}
	}
	keys := s.keys[first:]
	s.keys = s.keys[:first]
	slices.SortFunc(keys, bytes.Compare)
	for i := 1; i < len(keys); i++ {
		if bytes.Equal(keys[i-1], keys[i]) {
			s.path[depth].key = keys[i]
			return s.refuse("duplicate field")
		}
	}
	return s.leave(depth, n)
}

// key reads the key of a field.
func (s *scanner) key() ([]byte, error) {
	quoted, err := s.quoted()
	if err != nil {
		return nil, err
	}
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1], nil
	}
	var key string
	_ = json.Unmarshal(quoted, &key) // the JSON is valid
	return []byte(key), nil
}

// Fields caches the JSON fields of types. The zero value is ready to use.
type Fields struct{ known sync.Map } // reflect.Type to map[string]reflect.Type

// Of returns the types of a struct's fields by their names in JSON. The caller must not change the result.
func (f *Fields) Of(t reflect.Type) map[string]reflect.Type {
	known, ok := f.known.Load(t)
	if !ok {
		known, _ = f.known.LoadOrStore(t, fieldsOf(t))
	}
	return known.(map[string]reflect.Type) //nolint:errcheck,forcetypeassert // it has no other values
}

func fieldsOf(t reflect.Type) map[string]reflect.Type {
	out := map[string]reflect.Type{}
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			out[name] = f.Type
		}
	}
	return out
}
