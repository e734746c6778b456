package openapi

import (
	"cmp"
	_ "embed"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// commentsJSON has the comments of package api, by "Type" and "Type.Field".
//
//go:embed comments.json
var commentsJSON string

// writer collects the components of one document.
type writer struct {
	api      *API
	version  string
	comments map[string]string
	sent     map[reflect.Type]bool // types that occur in requests
	answered map[reflect.Type]bool // types that occur in answers
	types    map[string]reflect.Type
	schemas  object
	headers  object
	err      error // the first type without a schema
}

func newWriter(a *API, version string) (*writer, error) {
	w := &writer{
		api: a, version: version, sent: map[reflect.Type]bool{}, answered: map[reflect.Type]bool{},
		types: map[string]reflect.Type{}, schemas: object{}, headers: object{},
	}
	if err := json.Unmarshal([]byte(commentsJSON), &w.comments); err != nil {
		return nil, fmt.Errorf("read comments.json: %w", err)
	}
	for i := range a.Operations {
		mark(w.sent, a.Operations[i].Request.Type)
		mark(w.answered, a.Operations[i].Answer.Type)
	}
	return w, nil
}

// mark adds t, which may be nil, and all types in it to a set.
func mark(set map[reflect.Type]bool, t reflect.Type) {
	if t == nil || set[t] {
		return
	}
	set[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		mark(set, t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			mark(set, f.Type)
		}
	default:
	}
}

// scalar returns the schema of a type that encodes itself, or nil. null reports whether its zero value
// is null.
func scalar(t reflect.Type) (schema object, null bool) {
	switch t {
	case reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}, false
	case reflect.TypeFor[api.ClusterTime]():
		return object{"type": "number", "format": "double", "description": "In seconds since the cluster was founded."}, true
	case reflect.TypeFor[api.Seconds]():
		return object{"type": "number", "format": "double", "description": "In seconds."}, false
	case reflect.TypeFor[api.Duration](): // the format "duration" would mean ISO 8601
		return object{"type": "string", "description": "A duration such as 1m30s."}, false
	case reflect.TypeFor[json.Number]():
		return object{"type": "number"}, false
	case reflect.TypeFor[json.RawMessage]():
		return object{"type": "object"}, true
	case reflect.TypeFor[api.NullString]():
		return object{"type": "string"}, true
	case reflect.TypeFor[api.Names]():
		return object{"type": "array", "items": object{"type": "string"}}, true
	}
	return nil, false
}

// schema returns the schema of the values of t other than null. The caller may change it.
func (w *writer) schema(t reflect.Type) object {
	if s, _ := scalar(t); s != nil {
		return s
	}
	if p := reflect.PointerTo(t); p.Implements(reflect.TypeFor[json.Marshaler]()) || p.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		return w.fail("%v encodes itself: add it to the function scalar", t)
	}
	switch t.Kind() {
	case reflect.Pointer:
		return w.schema(t.Elem())
	case reflect.String:
		return object{"type": "string"}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Int, reflect.Int64:
		return object{"type": "integer", "format": "int64"}
	case reflect.Uint64:
		return object{"type": "integer", "format": "int64", "minimum": 0}
	case reflect.Float64:
		return object{"type": "number", "format": "double"}
	case reflect.Slice:
		return object{"type": "array", "items": w.schema(t.Elem())}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": w.schema(t.Elem())}
	case reflect.Interface:
		return object{}
	case reflect.Struct:
		return w.component(t)
	default:
		return w.fail("%v has no schema", t)
	}
}

func (w *writer) fail(format string, args ...any) object {
	w.err = cmp.Or(w.err, fmt.Errorf("write the OpenAPI document: "+format, args...))
	return object{}
}

// component adds the schema of a struct to the components, and returns a reference to it.
func (w *writer) component(t reflect.Type) object {
	if t.Name() == "" {
		return w.fail("%v has no name", t)
	}
	name := strings.ToUpper(t.Name()[:1]) + t.Name()[1:]
	if known := w.types[name]; known == t {
		return ref("schemas", name)
	} else if known != nil {
		return w.fail("%v and %v have the same name", known, t)
	}
	w.types[name] = t
	properties, required := object{}, []string(nil)
	for _, f := range reflect.VisibleFields(t) {
		key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if key == "-" || key == "" && (f.Anonymous || !f.IsExported()) {
			continue
		}
		key = cmp.Or(key, f.Name)
		s, optional := w.field(t, f)
		if properties[key] = s; !optional {
			required = append(required, key)
		}
	}
	out := object{"type": "object", "properties": properties}
	if required != nil {
		out["required"] = required
	}
	if w.sent[t] && !w.answered[t] {
		out["additionalProperties"] = false
	}
	if text := w.comments[name]; text != "" {
		out["description"] = text
	}
	w.schemas[name] = out
	return ref("schemas", name)
}

// field returns the schema of a field of the struct t, by the rules in the package's documentation.
func (w *writer) field(t reflect.Type, f reflect.StructField) (s object, optional bool) {
	s = w.schema(f.Type)
	if f.Type == reflect.TypeFor[api.Quota]() && w.sent[t] { // a request may also give a number of bytes
		s = object{"anyOf": []object{s, w.schema(reflect.TypeFor[uint64]())}}
	}
	for key, value := range map[string]string{"minimum": f.Tag.Get("minimum"), "maximum": f.Tag.Get("maximum")} {
		if value != "" {
			s[key] = json.Number(value)
		}
	}
	omitted := isOmitted(f)
	optional = omitted || w.sent[t] && mayBeAbsent(f)
	_, null := scalar(f.Type)
	null = null || f.Type.Kind() == reflect.Pointer || f.Tag.Get("nullable") == "true"
	if inAnswer := w.answered[t] || !w.sent[t]; w.sent[t] && optional || inAnswer && null && !omitted {
		s = w.nullable(s)
	}
	declarer := t
	if len(f.Index) > 1 { // the field of an embedded struct
		declarer = t.FieldByIndex(f.Index[:len(f.Index)-1]).Type
	}
	return w.describe(s, cmp.Or(f.Tag.Get("doc"), w.comments[declarer.Name()+"."+f.Name])), optional
}

// nullable returns a schema that also allows null.
func (w *writer) nullable(s object) object {
	switch choices, _ := s["anyOf"].([]object); {
	case choices != nil:
		choices[0] = w.nullable(choices[0])
	case w.version == V30 && s["$ref"] != nil:
		return object{"type": "object", "allOf": []object{s}, "nullable": true}
	case w.version == V30 && s["type"] != nil:
		s["nullable"] = true
	case s["$ref"] != nil:
		return object{"anyOf": []object{s, {"type": "null"}}}
	case s["type"] != nil:
		s["type"] = []any{s["type"], "null"}
	}
	return s
}

// valueList matches a comment that begins with a list of values.
var valueList = regexp.MustCompile(`^([a-z-]+(?:[,;] [a-z-]+)*, [a-z-]+)(?:$|: )`)

// describe adds the comment of a field to its schema.
func (w *writer) describe(s object, comment string) object {
	if comment == "" {
		return s
	}
	if s["$ref"] != nil && w.version == V30 { // it would be ignored beside a reference
		s = object{"allOf": []object{s}}
	}
	if m := valueList.FindStringSubmatch(comment); m != nil {
		of := s
		if items, ok := s["items"].(object); ok {
			of = items
		}
		of["x-extensible-enum"] = strings.Split(strings.ReplaceAll(m[1], ";", ","), ", ")
	}
	if unit, ok := s["description"].(string); ok {
		comment = strings.TrimSuffix(comment, ".") + ". " + unit
	}
	s["description"] = comment
	return s
}

// HasRequired reports whether a request of the struct type t has a required field.
func HasRequired(t reflect.Type) bool {
	return slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return f.Tag.Get("json") != "" && !mayBeAbsent(f)
	})
}

// mayBeAbsent reports whether a request may lack the field.
func mayBeAbsent(f reflect.StructField) bool {
	return isOmitted(f) || f.Tag.Get("required") == "false" || f.Type.Kind() == reflect.Interface
}

// isOmitted reports whether encoding/json leaves the field out if it is empty.
func isOmitted(f reflect.StructField) bool { return strings.Contains(f.Tag.Get("json"), ",omit") }
