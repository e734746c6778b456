package server

import (
	"context"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// kind says which node answers a route.
type kind int

const (
	local      kind = iota // the receiving node
	read                   // according to ?consistency=
	leaderOnly             // the leader
	write                  // the leader, with an idempotency key
)

// route is a method and path.
type route struct {
	method  string
	path    string
	id      string // name in the OpenAPI document
	summary string
	kind    kind
	stale   bool // the default consistency is stale
	nodes   bool // for nodes only
	long    bool // without a time limit
	body    any  // a value of the type of the JSON body; nil: none
	bodyMax int64
	level   int             // feature level from which every server has the route; 0: not checked
	wait    time.Duration   // default of ?wait=
	query   map[string]bool // known parameters; nil: not checked
	params  []param         // the same, in order
	doc     routeDoc
}

func (r *route) pattern() string { return r.method + " " + r.path }

// param is a query parameter of a route.
type param struct {
	name string
	doc  string // "": as in queryParameter
}

// handle adds a JSON route. The fields of the input are path and query parameters, as strings. The
// handlers parse them, so that errors have our texts and name the field.
func handle[I, O any](s *Server, rt route, h func(context.Context, *I) (*O, error)) {
	fields := reflect.VisibleFields(reflect.TypeFor[I]())
	for _, f := range fields {
		if name := f.Tag.Get("query"); name != "" {
			rt.params = append(rt.params, param{name, f.Tag.Get("doc")})
		}
	}
	rt.doc.answer = *new(O)
	s.plain(rt, nil, func(w http.ResponseWriter, r *http.Request) error {
		in := new(I)
		bind(reflect.ValueOf(in).Elem(), fields, r)
		out, err := h(r.Context(), in)
		if err != nil {
			return err
		}
		if status := exchangeOf(r.Context()).status; status == http.StatusNotModified {
			w.WriteHeader(status)
		} else {
			markStale(out, w.Header().Get(api.HeaderStale))
			writeJSON(w, status, "application/json", out)
		}
		return nil
	})
}

// bind sets the fields of an input to the parameters that their tags name.
func bind(in reflect.Value, fields []reflect.StructField, r *http.Request) {
	query := r.URL.Query()
	for _, f := range fields {
		if name := f.Tag.Get("path"); name != "" {
			in.FieldByIndex(f.Index).SetString(r.PathValue(name))
		} else if name := f.Tag.Get("query"); name != "" {
			value := query.Get(name)
			if value == "" && slices.Contains(strings.Split(r.URL.RawQuery, "&"), name) {
				value = "true" // as in ?vacant
			}
			in.FieldByIndex(f.Index).SetString(value)
		}
	}
}

// plain adds a route whose handler writes the answer itself.
func (s *Server) plain(rt route, params []string, h func(http.ResponseWriter, *http.Request) error) {
	for _, name := range params {
		rt.params = append(rt.params, param{name: name})
	}
	rt.query = map[string]bool{}
	for _, p := range rt.params {
		rt.query[p.name] = true
	}
	s.routes[rt.pattern()] = &rt
	s.mux.HandleFunc(rt.pattern(), func(w http.ResponseWriter, r *http.Request) {
		if err := h(w, r); err != nil {
			s.writeProblem(w, s.problem(r.Context(), err))
		}
	})
}

// ReadParams are the parameters of every read.
type ReadParams struct {
	Consistency string `query:"consistency" doc:"consistency of the read; default leader"`
	Revision    string `query:"revision" doc:"wait until the state is newer than this revision"`
	Wait        string `query:"wait" doc:"how long to wait at most, such as 30s"`
	Timeout     string `query:"timeout" doc:"how long to wait for a leader; default 5s"`
}

// WriteParams are the parameters of every write.
type WriteParams struct {
	Timeout string `query:"timeout" doc:"how long to wait for a leader and the commit; default 5s"`
	Reason  string `query:"reason" doc:"reason of the change, unless the body has one"`
}

// PageParams are the parameters of lists.
type PageParams struct {
	After string `query:"after" doc:"next of the previous page"`
	Limit string `query:"limit" doc:"1 to 1000, default 100"`
}

// IDParam is the id of a chain or node.
type IDParam struct {
	ID string `path:"id"`
}
