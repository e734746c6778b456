package server

import (
	"cmp"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/openapi"
	"github.com/holdfast-cluster/holdfast/internal/source"
)

// routeDoc is what the OpenAPI document says of a route, beyond what follows from its other fields.
type routeDoc struct {
	text      string // for the description
	needsBody bool   // although the body has no required field
	upload    bool   // the body is bytes
	media     string // of the answer of a plain route
	answer    any    // a value of the type of the JSON answer, or of each of its lines
	statuses  []int  // of success; nil: 200
	problems  []int  // statuses of errors that are special to the route
	takes     []openapi.Value
	gives     []openapi.Value // headers
}

const apiDescription = `The HTTP API of a Holdfast node. Any node answers, and asks the leader if it must.

Later versions may add fields to answers, and values to those listed under x-extensible-enum. In a request, an unknown field or query parameter is refused, and null means the same as an absent field unless the operation says otherwise.

Every error is an application/problem+json with a code. Every GET route also answers HEAD.`

// addDocuments adds the OpenAPI documents. Each is written when it is first requested.
func (s *Server) addDocuments() {
	add := func(path, media string, write func() ([]byte, error)) {
		rt := &route{method: http.MethodGet, path: path}
		s.routes[rt.pattern()] = rt
		s.mux.HandleFunc(rt.pattern(), func(w http.ResponseWriter, r *http.Request) {
			text, err := write()
			if err != nil {
				s.writeProblem(w, s.describe(r.Context(), err))
				return
			}
			w.Header().Set("Content-Type", media)
			w.Header().Set("Content-Length", strconv.Itoa(len(text)))
			_, _ = w.Write(text) // the client is gone if this fails
		})
	}
	for name, version := range map[string]string{"/openapi": openapi.V31, "/openapi-3.0": openapi.V30} {
		document := sync.OnceValues(func() ([]byte, error) { return s.description().JSON(version) })
		add(name+".json", "application/openapi+json", document)
		add(name+".yaml", "application/openapi+yaml", sync.OnceValues(func() ([]byte, error) {
			text, err := document()
			if err != nil {
				return nil, err
			}
			return openapi.YAML(text)
		}))
	}
}

// description describes the routes that have an id.
func (s *Server) description() *openapi.API {
	gone := reflect.TypeFor[api.Change]()
	out := &openapi.API{
		Title: "Holdfast", Version: cmp.Or(s.cfg.Version, source.Version), Description: apiDescription,
		TokenRequired: s.cfg.Authenticate != nil, Problems: problemDocs(),
		Events: map[string][]reflect.Type{
			api.EventChain:    {reflect.TypeFor[api.Chain](), gone},
			api.EventNode:     {reflect.TypeFor[api.Node](), gone},
			api.EventMove:     {reflect.TypeFor[api.Move](), gone},
			api.EventPool:     {reflect.TypeFor[api.Pool](), gone},
			api.EventWorker:   {reflect.TypeFor[api.Worker](), gone},
			api.EventDecision: {reflect.TypeFor[api.Decision]()},
			api.EventConfig:   {reflect.TypeFor[api.Config]()},
			api.EventReset:    {reflect.TypeFor[api.Reset]()},
		},
	}
	for _, pattern := range sortedNames(s.routes) {
		if rt := s.routes[pattern]; rt.id != "" {
			out.Operations = append(out.Operations, rt.operation())
		}
	}
	return out
}

// operation returns the route as an operation of the document.
func (r *route) operation() openapi.Operation {
	role, open := r.requiredRole()
	op := openapi.Operation{
		Method: r.method, Path: r.path, ID: r.id, Summary: r.summary, Description: "Needs no token.", Tag: r.tag(),
		Open: open, Parameters: r.parameters(), Answer: openapi.Body{Media: r.doc.media},
		Statuses: r.doc.statuses, Headers: append(cacheHeaders(), r.doc.gives...), Problems: r.problems(),
	}
	if !open {
		op.Description = "Requires the role " + string(role) + "."
		if r.workerScope() != noWorkers {
			op.Description = "Requires the role " + string(role) + ", or worker for its own pool."
		}
		op.Headers = append(op.Headers, stateHeaders()...)
	}
	op.Description = strings.TrimSpace(r.doc.text + " " + op.Description)
	if op.Statuses == nil {
		op.Statuses = []int{http.StatusOK}
	}
	if r.doc.answer != nil {
		op.Answer = openapi.Body{Media: cmp.Or(r.doc.media, openapi.JSON), Type: reflect.TypeOf(r.doc.answer)}
	}
	switch {
	case r.doc.upload:
		op.Request, op.RequestRequired = openapi.Body{Media: openapi.Binary}, true
	case r.body != nil:
		op.Request = openapi.Body{Media: openapi.JSON, Type: reflect.TypeOf(r.body)}
		op.RequestRequired = r.doc.needsBody || openapi.HasRequired(op.Request.Type)
	}
	return op
}

// tag returns the group of the route. Many generators make a class or package of each.
func (r *route) tag() string {
	switch {
	case strings.HasPrefix(r.path, "/v1/chains"), r.path == "/v1/deleted":
		return "chains"
	case strings.HasPrefix(r.path, "/v1/nodes"):
		return "nodes"
	case strings.HasPrefix(r.path, "/v1/"):
		return "cluster"
	}
	return "monitoring"
}

// parameters returns the parameters in the path and the query, and the headers of the request.
func (r *route) parameters() []openapi.Value {
	var out []openapi.Value
	for element := range strings.SplitSeq(r.path, "/") {
		if name, ok := strings.CutPrefix(strings.TrimSuffix(element, "}"), "{"); ok {
			text := "id of the chain"
			if name == "id" && r.tag() == "nodes" {
				text = "id of the node"
			}
			out = append(out, openapi.Value{Name: name, In: "path", Required: true, Description: text})
		}
	}
	for _, p := range r.params {
		v := queryParameter(p.name)
		v.Description = cmp.Or(p.doc, v.Description)
		out = append(out, v)
	}
	if r.kind == write {
		out = append(out, idempotencyKey())
	}
	if r.query["revision"] {
		out = append(out, header(api.HeaderLineage, "lineage of the given revision; a read does not wait if the cluster has another one"))
	}
	if r.tagged() {
		out = append(out, r.conditionHeaders()...)
	}
	return append(out, r.doc.takes...)
}

// problems returns the statuses of the errors that a client of the route should expect.
func (r *route) problems() []int {
	out := slices.Clone(r.doc.problems)
	if _, open := r.requiredRole(); open {
		return out
	}
	out = append(out, http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden,
		http.StatusTooManyRequests, http.StatusServiceUnavailable)
	if strings.Contains(r.path, "{") {
		out = append(out, http.StatusNotFound)
	}
	if r.kind == write {
		out = append(out, http.StatusConflict, http.StatusUnprocessableEntity)
	}
	if r.body != nil || r.doc.upload {
		out = append(out, http.StatusRequestEntityTooLarge)
	}
	if r.kind == local && r.tag() == "nodes" {
		out = append(out, http.StatusMisdirectedRequest)
	}
	if r.tagged() {
		out = append(out, http.StatusPreconditionFailed)
	}
	return out
}
