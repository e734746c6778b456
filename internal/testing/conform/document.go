package conform

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// document and the types below are the parts of an OpenAPI document that are checked.
type document struct {
	Paths      map[string]map[string]*operation
	Components struct {
		Schemas   json.RawMessage
		Responses map[string]*response
		Headers   map[string]*value
	}
}

type operation struct {
	OperationID string
	Parameters  []*value
	RequestBody *struct {
		Required bool
		Content  map[string]media
	}
	Responses map[string]*response
}

type response struct {
	Ref     string `json:"$ref"`
	Headers map[string]*value
	Content map[string]media
}

type media struct {
	Schema json.RawMessage
	Events map[string]json.RawMessage `json:"x-events"`
}

// value is a parameter or a header.
type value struct {
	Ref      string `json:"$ref"`
	Name, In string
	Required bool
	Schema   json.RawMessage
}

// load reads a document.
func (c *Checker) load(text []byte) error {
	if err := json.Unmarshal(text, &c.doc); err != nil {
		return fmt.Errorf("read the OpenAPI document: %w", err)
	}
	for at, methods := range c.doc.Paths {
		for method, op := range methods {
			pattern := strings.ToUpper(method) + " " + at
			c.mux.Handle(pattern, http.NotFoundHandler())
			c.operations[pattern] = op
		}
	}
	schemas, err := jsonschema.UnmarshalJSON(bytes.NewReader(c.doc.Components.Schemas))
	if err != nil {
		return fmt.Errorf("read the schemas: %w", err)
	}
	tighten(schemas)
	c.compiler.DefaultDraft(jsonschema.Draft2020)
	c.compiler.AssertFormat()
	return c.compiler.AddResource(schemasURL, map[string]any{"$defs": schemas})
}

// schemasURL names the schemas of the document for the compiler. Nothing is loaded from it.
const schemasURL = "mem:schemas"

// tighten forbids what schemas do not declare, and points their references to schemasURL.
func tighten(schemas any) {
	switch s := schemas.(type) {
	case []any:
		for _, item := range s {
			tighten(item)
		}
	case map[string]any:
		if ref, ok := s["$ref"].(string); ok {
			s["$ref"] = schemasURL + "#/$defs/" + path.Base(ref)
		}
		if s["type"] == "object" && s["properties"] != nil && s["additionalProperties"] == nil {
			s["additionalProperties"] = false
		}
		if values, ok := s["x-extensible-enum"].([]any); ok {
			s["enum"] = append(values, nil, "") // the type says whether null is allowed
		}
		for _, child := range s {
			tighten(child)
		}
	}
}

// validate checks a JSON text against a schema of the document.
func (c *Checker) validate(schema json.RawMessage, text []byte) error {
	compiled, err := c.compile(schema)
	if err != nil {
		return err
	}
	instance, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return fmt.Errorf("%.100q is not JSON: %w", text, err)
	}
	return compiled.Validate(instance)
}

func (c *Checker) compile(schema json.RawMessage) (*jsonschema.Schema, error) {
	if known := c.compiled[string(schema)]; known != nil {
		return known, nil
	}
	parsed, err := jsonschema.UnmarshalJSON(bytes.NewReader(schema))
	if err != nil {
		return nil, fmt.Errorf("read the schema %q: %w", schema, err)
	}
	tighten(parsed)
	url := "mem:" + strconv.Itoa(len(c.compiled))
	if err := c.compiler.AddResource(url, parsed); err != nil {
		return nil, err
	}
	compiled, err := c.compiler.Compile(url)
	c.compiled[string(schema)] = compiled
	return compiled, err
}

// validateText checks a parameter or header: as a text, or as the number or boolean
// that it spells.
func (c *Checker) validateText(v *value, text string) error {
	if !bytes.Contains(v.Schema, []byte(`"string"`)) {
		return c.validate(v.Schema, []byte(text))
	}
	quoted, err := json.Marshal(text)
	if err != nil {
		return err
	}
	return c.validate(v.Schema, quoted)
}

// response returns the answer that an operation declares for a status, or nil.
func (c *Checker) response(op *operation, status int) *response {
	r := op.Responses[strconv.Itoa(status)]
	if r == nil && status >= http.StatusBadRequest {
		r = op.Responses["default"]
	}
	if r != nil && r.Ref != "" {
		return c.doc.Components.Responses[path.Base(r.Ref)]
	}
	return r
}
