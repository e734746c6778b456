package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// Decode checks and decodes a body that needs little memory, whatever it contains.
func Decode(text []byte, into any, emptyAllowed bool, fields *Fields) error {
	body, err := Check(text, into, emptyAllowed, fields)
	if err != nil {
		return err
	}
	return body.Decode(into, fields)
}

// Body is a JSON object that has only known fields and is within the limits.
type Body struct {
	text []byte // nil: the request has no body
	Cost int64  // estimated bytes of memory that its handler needs
}

// Check checks a body for the type of into without decoding it. Decoding can take hundreds of
// times the size of the text: each {} in a list becomes a whole struct.
func Check(text []byte, into any, emptyAllowed bool, fields *Fields) (Body, error) {
	text = bytes.TrimSpace(text)
	switch {
	case len(text) == 0 && emptyAllowed:
		return Body{}, nil
	case len(text) == 0:
		return Body{}, api.InvalidField("body", "a JSON object is required as the body")
	case text[0] != '{':
		return Body{}, api.InvalidField("body", "the body must be a JSON object")
	case !json.Valid(text):
		return Body{}, syntaxProblem(text)
	}
	s := newScanner(text, into, fields)
	if err := s.value(reflect.TypeOf(into), false); err != nil {
		return Body{}, err
	}
	if s.cost > limits.DecodedBytes {
		return Body{}, api.NewProblem(api.TooLarge,
			"the body would take %s of memory, at most %s are allowed: split it",
			units.FormatSize(s.cost), units.FormatSize(limits.DecodedBytes))
	}
	return Body{s.rewritten(), s.cost}, nil
}

// syntaxProblem says why text is not valid JSON.
func syntaxProblem(text []byte) *api.Problem {
	why := json.Unmarshal(text, new(struct{})).Error()
	switch {
	case strings.HasSuffix(why, "exceeded max depth"):
		return api.InvalidField("body", "body: %s", tooDeep())
	case strings.HasSuffix(why, "after top-level value"):
		why = "unexpected data after the object"
	}
	return api.InvalidField("body", "the body is not valid JSON: %s", why)
}

func tooDeep() string {
	return fmt.Sprintf("nested too deeply: at most %d levels are allowed", limits.JSONDepth)
}

// Decode decodes the body. Its error names the first value that does not fit its field.
func (b Body) Decode(into any, fields *Fields) error {
	if b.text == nil {
		return nil
	}
	err := json.Unmarshal(b.text, into)
	if err == nil {
		return nil
	}
	s := newScanner(b.text, into, fields)
	s.blame = true
	if named := s.value(reflect.TypeOf(into), false); named != nil {
		return named
	}
	return api.InvalidField("body", "body: %s", errorText(err))
}

// errorText returns a readable text for an error of encoding/json.
func errorText(err error) string {
	if kind, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Sprintf("expected %s, got a JSON %.60s", kindName(kind.Type), kind.Value)
	}
	return strings.TrimPrefix(err.Error(), "json: ")
}

func kindName(t reflect.Type) string {
	if t == reflect.TypeFor[json.Number]() {
		return "a number"
	}
	switch t.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice:
		return "a list"
	case reflect.Struct, reflect.Map:
		return "an object"
	case reflect.Float64:
		return "a number"
	case reflect.Uint64:
		return "a non-negative integer"
	default:
		return "an integer"
	}
}
