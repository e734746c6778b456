package openapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/holdfast-cluster/holdfast/api"
)

// Versions of the OpenAPI specification.
const (
	V31 = "3.1.0"
	V30 = "3.0.3"
)

// Media types of bodies.
const (
	JSON   = "application/json"
	Binary = "application/octet-stream"
	Text   = "text/plain"
	Events = "text/event-stream"
)

// API is all that the document says.
type API struct {
	Title, Version, Description string

	TokenRequired bool // false: a token is accepted, but not needed
	Operations    []Operation
	Events        map[string][]reflect.Type // the types that the data of each kind of event can have
	Problems      map[int]Problem           // by status; 0: any other
}

// Operation is a method and a path.
type Operation struct {
	Method, Path             string
	ID, Summary, Description string
	Tag                      string
	Open                     bool // it needs no token
	Parameters               []Value
	Request                  Body
	RequestRequired          bool
	Answer                   Body
	Statuses                 []int   // of success
	Headers                  []Value // of a successful answer
	Problems                 []int   // the statuses of errors that are listed beside the default
}

// Body is the body of a request or an answer. The zero value is none.
type Body struct {
	Media string
	Type  reflect.Type // of JSON
}

// Value is a parameter of a request, or a header of an answer.
type Value struct {
	Name        string
	In          string // of a parameter: path, query or header
	Type        string // "": string
	Enum        []string
	Required    bool
	Description string
}

// Problem describes the error answers with one status.
type Problem struct {
	Description string
	Headers     []Value
}

// object is a JSON object of the document.
type object = map[string]any

// JSON returns the document in a version of the specification. It fails if a type has no schema.
func (a *API) JSON(version string) ([]byte, error) {
	w, err := newWriter(a, version)
	if err != nil {
		return nil, err
	}
	paths := map[string]object{}
	for i := range a.Operations {
		op := &a.Operations[i]
		if paths[op.Path] == nil {
			paths[op.Path] = object{}
		}
		paths[op.Path][strings.ToLower(op.Method)] = w.operation(op)
	}
	security := []object{{"bearer": []string{}}}
	if !a.TokenRequired {
		security = append(security, object{})
	}
	doc := struct {
		OpenAPI    string            `json:"openapi"`
		Info       object            `json:"info"`
		Servers    []object          `json:"servers"`
		Security   []object          `json:"security"`
		Paths      map[string]object `json:"paths"`
		Components object            `json:"components"`
	}{
		version,
		object{"title": a.Title, "version": a.Version, "description": a.Description},
		[]object{{"url": ".", "description": "The node that serves this document."}}, // also below a proxy's path
		security,
		paths,
		object{
			"securitySchemes": object{"bearer": object{"type": "http", "scheme": "bearer"}},
			"responses":       w.problems(), "schemas": w.schemas, "headers": w.headers,
		},
	}
	if w.err != nil {
		return nil, w.err
	}
	return json.Marshal(doc)
}

// YAML converts a document from JSON.
func YAML(document []byte) ([]byte, error) {
	var root yaml.Node
	if err := yaml.Unmarshal(document, &root); err != nil {
		return nil, fmt.Errorf("read the OpenAPI document: %w", err)
	}
	blockStyle(&root)
	var out bytes.Buffer
	enc := yaml.NewEncoder(&out)
	enc.SetIndent(2)
	if err := enc.Encode(&root); err != nil {
		return nil, fmt.Errorf("write the OpenAPI document as YAML: %w", err)
	}
	err := enc.Close()
	return out.Bytes(), err
}

func blockStyle(n *yaml.Node) {
	n.Style = 0
	for _, child := range n.Content {
		blockStyle(child)
	}
}

func (w *writer) operation(op *Operation) object {
	answers := object{"default": ref("responses", problemName(0))}
	for _, status := range op.Problems {
		answers[strconv.Itoa(status)] = ref("responses", problemName(status))
	}
	for _, status := range op.Statuses {
		body := op.Answer
		if status == http.StatusNotModified {
			body = Body{}
		}
		answers[strconv.Itoa(status)] = w.answer(http.StatusText(status), op.Headers, body)
	}
	out := object{
		"operationId": op.ID, "summary": op.Summary, "description": op.Description, "tags": []string{op.Tag},
		"responses": answers,
	}
	if op.Open {
		out["security"] = []object{}
	}
	var parameters []object
	for _, v := range op.Parameters {
		p := v.object()
		p["name"], p["in"] = v.Name, v.In
		parameters = append(parameters, p)
	}
	if parameters != nil {
		out["parameters"] = parameters
	}
	if op.Request.Media != "" {
		out["requestBody"] = object{"required": op.RequestRequired, "content": w.content(op.Request)}
	}
	return out
}

func (w *writer) problems() object {
	out := object{}
	for status, p := range w.api.Problems {
		out[problemName(status)] = w.answer(p.Description, p.Headers, Body{api.ProblemType, reflect.TypeFor[api.Problem]()})
	}
	return out
}

// problemName returns the name of an error answer. It differs from those of all schemas, because some
// generators make a type of each.
func problemName(status int) string {
	return strings.ReplaceAll(http.StatusText(status), " ", "") + "Error"
}

func (w *writer) answer(description string, headers []Value, body Body) object {
	out, refs := object{"description": description}, object{}
	for _, h := range headers {
		if known, ok := w.headers[h.Name]; ok && !reflect.DeepEqual(known, h.object()) {
			refs[h.Name] = h.object() // it has another meaning here
			continue
		}
		w.headers[h.Name], refs[h.Name] = h.object(), ref("headers", h.Name)
	}
	if len(refs) > 0 {
		out["headers"] = refs
	}
	if body.Media != "" {
		out["content"] = w.content(body)
	}
	return out
}

func (w *writer) content(b Body) object {
	media := object{"schema": object{"type": "string"}}
	switch {
	case b.Type != nil:
		media["schema"] = w.schema(b.Type)
	case b.Media == Binary:
		media["schema"] = object{"type": "string", "format": "binary"} // generators know no other way, even for 3.1
	case b.Media == Events:
		events := object{} // OpenAPI has no place for them before 3.2
		for kind, types := range w.api.Events {
			var choices []object
			for _, t := range types {
				choices = append(choices, w.schema(t))
			}
			events[kind] = object{"anyOf": choices}
		}
		media["x-events"] = events
	}
	return object{b.Media: media}
}

func (v *Value) object() object {
	schema := object{"type": "string"}
	switch v.Type {
	case "":
	case "integer":
		schema = object{"type": v.Type, "format": "int64", "minimum": 0}
	default:
		schema["type"] = v.Type
	}
	if v.Enum != nil {
		schema["enum"] = v.Enum
	}
	out := object{"description": v.Description, "schema": schema}
	if v.Required {
		out["required"] = true
	}
	return out
}

func ref(section, name string) object { return object{"$ref": "#/components/" + section + "/" + name} }
