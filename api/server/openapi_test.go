package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"go.yaml.in/yaml/v3"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/strictjson"
)

// bareServer returns a server that can only describe itself.
func bareServer() *Server {
	s := &Server{cfg: Config{Metrics: prometheus.NewRegistry()}, mux: http.NewServeMux(), routes: map[string]*route{}}
	s.addRoutes()
	return s
}

// The document has every route but the pages, with a unique id, and describes every parameter.
// TestMain compares it with the answers.
func TestOpenAPI(t *testing.T) {
	s := bareServer()
	ids := map[string]bool{}
	for _, op := range s.description().Operations {
		if ids[op.ID] || op.Summary == "" || op.Answer.Media == "" {
			t.Errorf("%s %s: the id %q is not unique, or the summary or the answer is missing", op.Method, op.Path, op.ID)
		}
		ids[op.ID] = true
		names := map[string]bool{}
		for _, p := range op.Parameters {
			if names[p.In+p.Name] || p.Description == "" {
				t.Errorf("%s: the parameter %s is repeated or not described", op.ID, p.Name)
			}
			names[p.In+p.Name] = true
		}
		for _, status := range op.Problems {
			if problemDocs()[status].Description == "" {
				t.Errorf("%s: the status %d is not described", op.ID, status)
			}
		}
	}
	for pattern, rt := range s.routes {
		if strings.HasPrefix(rt.path, "/v1/") && !ids[rt.id] {
			t.Errorf("%s is not in the document", pattern)
		}
	}
}

// The YAML documents equal the JSON ones. That of version 3.0 has no type null, and a node that requires
// tokens says so.
func TestOpenAPIFormats(t *testing.T) {
	b := newBackend(t)
	n, open := b.serve("n1")
	for _, c := range []struct {
		server   *Server
		path     string
		hasNull  bool
		security string
	}{
		{open, "/openapi", true, `"security":[{"bearer":[]},{}]`},
		{b.guarded(n), "/openapi-3.0", false, `"security":[{"bearer":[]}]`},
	} {
		w := ask(t, c.server, http.MethodGet, c.path+".json", "")
		if text := w.Body.String(); strings.Contains(text, `"null"`) != c.hasNull || !strings.Contains(text, c.security) {
			t.Errorf("%s.json: want the type null: %t, and %s", c.path, c.hasNull, c.security)
		}
		var fromYAML, again any
		if err := yaml.Unmarshal(ask(t, c.server, http.MethodGet, c.path+".yaml", "").Body.Bytes(), &fromYAML); err != nil {
			t.Fatal(err)
		}
		text, err := json.Marshal(fromYAML)
		if err != nil || json.Unmarshal(text, &again) != nil {
			t.Fatalf("%s.yaml is not JSON: %v", c.path, err)
		}
		if want := into[any](t, w, http.StatusOK); !reflect.DeepEqual(want, again) {
			t.Errorf("%s.yaml differs from the JSON:\n%s", c.path, cmp.Diff(want, again))
		}
	}
}

type noProgram struct{ Program }

type noAdapter struct{ Adapter }

// A request without a body is refused for that exactly if the document requires one.
func TestOpenAPIRequiredBodies(t *testing.T) {
	_, s := newBackend(t).serve("n1", func(c *Config) { c.Program, c.Adapter = noProgram{}, noAdapter{} })
	for _, op := range s.description().Operations {
		if op.Request.Type == nil {
			continue
		}
		path := strings.NewReplacer("{id}", "n1", "{chain}", "c", "{source}", "s").Replace(op.Path)
		var p api.Problem
		w := ask(t, s.Peers(), op.Method, path, "")
		if w.Code == http.StatusBadRequest {
			p = into[api.Problem](t, w, w.Code)
		}
		if refused := p.Field == "body"; refused != op.RequestRequired {
			t.Errorf("%s: the body is required: %t, but without one the answer is %d %s", op.ID, op.RequestRequired, w.Code, w.Body)
		}
	}
}

// The body of a PUT may have every field of the chain that a GET returns.
func TestChainPutTakesChain(t *testing.T) {
	accepted := sortedNames(new(strictjson.Fields).Of(reflect.TypeFor[chainPut]()))
	for name := range new(strictjson.Fields).Of(reflect.TypeFor[api.Chain]()) {
		if !slices.Contains(accepted, name) {
			t.Errorf("chainPut lacks the field %s", name)
		}
	}
}

// The ranges that the document states for a spec are those that the server accepts.
func TestOpenAPIRangesOfSpec(t *testing.T) {
	_, s := newPools(t).serve("n1")
	for f := range reflect.TypeFor[api.Spec]().Fields() {
		for tag, beyond := range map[string]int64{"minimum": -1, "maximum": 1} {
			limit, err := strconv.ParseInt(f.Tag.Get(tag), 10, 64)
			if err != nil {
				continue
			}
			for value, refused := range map[int64]bool{limit: false, limit + beyond: true} {
				spec := map[string]int64{"desired": 9}
				spec[strings.TrimSuffix(f.Tag.Get("json"), ",omitempty")] = value
				body, _ := json.Marshal(map[string]any{"spec": spec})
				path := fmt.Sprintf("/v1/chains/%s%d", f.Name, value) // a new chain, because acks never changes
				if spec["desired"] < 1 {
					path = "/v1/chains/rooms-0"
				}
				if w := ask(t, s, http.MethodPut, path, string(body)); (w.Code == http.StatusBadRequest) != refused {
					t.Errorf("%s: status %d, %s", body, w.Code, w.Body)
				}
			}
		}
	}
}
