package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
)

// successFact begins the facts about the status with which a route succeeds.
const successFact = "success "

// document and the types below are the parts of an OpenAPI document that clients depend on.
type document struct {
	Paths      map[string]map[string]operation
	Components struct {
		Schemas   map[string]*schema
		Responses map[string]body
	}
}

type operation struct {
	OperationID string
	Parameters  []struct {
		Name, In string
		Required bool
		Schema   *schema
	}
	RequestBody body
	Responses   map[string]body
}

type body struct {
	Ref     string `json:"$ref"`
	Content map[string]struct{ Schema *schema }
}

type schema struct {
	Ref                  string `json:"$ref"`
	Type                 any
	Enum                 []any
	AnyOf                []*schema
	Items                *schema
	Properties           map[string]*schema
	AdditionalProperties json.RawMessage // a schema or a boolean
}

// addRoutes adds the routes of a node, with their parameters and bodies.
func (f facts) addRoutes(ctx context.Context, n *node) error {
	for _, page := range []string{ // the document does not list these
		"/", "/ui/", "/debug/pprof/", "/debug/pprof/cmdline", "/debug/pprof/symbol",
		"/openapi.json", "/openapi.yaml", "/openapi-3.0.json", "/openapi-3.0.yaml",
	} {
		if _, err := n.send(ctx, http.MethodGet, page, ""); err == nil {
			f["route GET "+page] = ""
		} else if !errors.Is(err, errRefused) {
			return err
		}
	}
	text, err := n.send(ctx, http.MethodGet, "/openapi.json", "")
	if err != nil {
		return err
	}
	var d document
	if err := json.Unmarshal(text, &d); err != nil {
		return fmt.Errorf("/openapi.json: %w", err)
	}
	for url, methods := range d.Paths {
		for method, op := range methods {
			d.addOperation(f, strings.ToUpper(method)+" "+url, op)
		}
	}
	return nil
}

func (d *document) addOperation(f facts, route string, op operation) {
	f["route "+route] = op.OperationID
	var required []string
	for _, p := range op.Parameters {
		name := "parameter " + route + " " + p.In + " " + p.Name
		d.addSchema(f, name, p.Schema, nil)
		f[name] = "" // whatever its type is said to be, it is sent as a text
		// 0.1.0 requires Holdfast-Confirm too, but its document lists no headers.
		if p.Required && p.Name != "Holdfast-Confirm" {
			required = append(required, p.Name)
		}
	}
	slices.Sort(required)
	f["route "+route+" requires"] = strings.Join(required, ",")
	for _, c := range op.RequestBody.Content {
		d.addSchema(f, "json "+route+" request ", c.Schema, nil)
	}
	for status, response := range op.Responses {
		if response.Ref != "" {
			response = d.Components.Responses[path.Base(response.Ref)]
		}
		if strings.HasPrefix(status, "2") {
			f[successFact+route+" "+status] = ""
			status = "200" // the document of 0.1.0 knows no other success
		}
		for _, c := range response.Content {
			d.addSchema(f, "json "+route+" response "+status+" ", c.Schema, nil)
		}
	}
}

// addSchema adds the type of s and of everything in it. within are the references around s.
func (d *document) addSchema(f facts, name string, s *schema, within []string) {
	if s == nil || slices.Contains(within, s.Ref) {
		return
	}
	if s.Ref != "" {
		d.addSchema(f, name, d.Components.Schemas[path.Base(s.Ref)], append(slices.Clip(within), s.Ref))
		return
	}
	if s.AnyOf != nil { // a reference, or null
		d.addSchema(f, name, s.AnyOf[0], within)
		return
	}
	// The document of 0.1.0 is wrong about null, so addJSONTypes compares that.
	f[name] = fmt.Sprint(s.Type)
	if types, ok := s.Type.([]any); ok {
		f[name] = fmt.Sprint(slices.DeleteFunc(slices.Clone(types), func(t any) bool { return t == "null" })...)
	}
	for _, value := range s.Enum {
		f[fmt.Sprintf("%s = %v", name, value)] = ""
	}
	d.addSchema(f, name+"[]", s.Items, within)
	for field, of := range s.Properties {
		d.addSchema(f, name+"."+field, of, within)
	}
	if values := new(schema); json.Unmarshal(s.AdditionalProperties, values) == nil {
		d.addSchema(f, name+".*", values, within)
	}
}
