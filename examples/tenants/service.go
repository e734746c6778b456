package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/route"
)

// Times of a request.
const (
	requestMax   = 20 * time.Second // with the wait for an owner
	statementMax = 2 * time.Second
)

// service answers requests for all tenants, whichever node owns them.
type service struct {
	name    string // of this node
	node    *agent.Agent
	client  *client.Client // of this node
	dir     string         // of the open databases
	copies  int            // of each saved database
	sync    bool           // save each change before it is acknowledged
	handler http.Handler
	gate    holder.Gate
}

// start creates the handler of the HTTP API.
func (s *service) start(directory *route.Directory) {
	local := http.NewServeMux()
	local.HandleFunc("GET /t/{tenant}", s.serve(s.show))
	local.HandleFunc("POST /t/{tenant}/exec", s.serve(s.exec))
	local.HandleFunc("POST /t/{tenant}/query", s.serve(s.query))
	s.handler = http.NewCrossOriginProtection().Handler(s.create(directory.Forward(chainOf, local)))
}

// healthPath is where the other nodes check that this one answers.
const healthPath = "/healthz"

const chainPrefix = "tenant-"

var tenantPath = regexp.MustCompile(`^/t/([a-z0-9][a-z0-9-]{0,62})(/|$)`)

// chainOf returns the chain of a request, or "" if the path has no valid tenant.
func chainOf(r *http.Request) string {
	if m := tenantPath.FindStringSubmatch(r.URL.Path); m != nil {
		return chainPrefix + m[1]
	}
	return ""
}

// create creates the chain of a tenant at its first exec. It also answers the health check.
func (s *service) create(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == healthPath {
			s.gate.Enter(r.Context(), "") // it hangs if the lock does that all requests need
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), requestMax)
		defer cancel()
		r = r.WithContext(ctx)
		id := chainOf(r)
		if id == "" {
			http.Error(w, "use /t/NAME/exec, /t/NAME/query or /t/NAME; a name consists of a-z, 0-9 and -", http.StatusNotFound)
			return
		}
		if s.node.Node().View().Chain(placement.ChainID(id)) == nil && strings.HasSuffix(r.URL.Path, "/exec") {
			owned := true
			_, err := s.client.PutChain(r.Context(), id, api.Spec{Owned: &owned, Desired: &s.copies}, client.CreateOnly())
			if problem, ok := errors.AsType[*api.Problem](err); err != nil && (!ok || problem.Code != api.Exists) {
				http.Error(w, fmt.Sprintf("cannot create the tenant: %v", err), http.StatusServiceUnavailable)
				return
			}
		}
		if strings.HasSuffix(r.URL.Path, "/query") {
			r.Header[api.HeaderIdempotencyKey] = []string{} // it may be sent again, if its node hangs
		}
		next.ServeHTTP(w, r)
	})
}

// request is a request for a tenant that this node owns.
type request struct {
	SQL  string `json:"sql"`
	Args []any  `json:"args"`
	sync bool
}

// parse reads the body: either SQL, or JSON with SQL and its arguments.
func (s *service) parse(r *http.Request, body []byte) (in request, err error) {
	in.SQL, in.sync = string(body), s.sync || r.FormValue("sync") == "1"
	if !strings.HasPrefix(in.SQL, "{") {
		return in, nil
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	d.UseNumber()
	if err := d.Decode(&in); err != nil {
		return in, fmt.Errorf(`the body is neither SQL nor {"sql": "…", "args": […]}: %w`, err)
	}
	for i, arg := range in.Args {
		if n, ok := arg.(json.Number); ok {
			if in.Args[i], err = n.Int64(); err != nil {
				in.Args[i], err = n.Float64()
			}
		}
	}
	return in, err
}

// serve returns the handler for requests that do something with an open database.
func (s *service) serve(do func(context.Context, *tenant, request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx := r.Context()
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, valueMax))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		in, err := s.parse(r, body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		out, err := do(ctx, ctx.Value(tenantKey{}).(*tenant), in)
		answer(w, out, err)
	}
}

func answer(w http.ResponseWriter, out any, err error) {
	switch {
	case err == nil:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(out) // the client may be gone
	case errors.Is(err, errMoved), errors.Is(err, errBusy), errors.Is(err, errUnsaved):
		w.Header().Set("Retry-After", "1")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case errors.Is(err, errUnknown):
		http.Error(w, err.Error(), http.StatusBadGateway)
	case errors.Is(err, context.DeadlineExceeded):
		http.Error(w, fmt.Sprintf("the statement takes longer than %v", statementMax), http.StatusBadRequest)
	default:
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
}

func (s *service) exec(ctx context.Context, t *tenant, in request) (any, error) {
	var rows int64
	saved, err := t.change(ctx, in.sync, func(ctx context.Context) (err error) {
		rows, err = t.db.exec(ctx, in.SQL, in.Args)
		return err
	})
	return map[string]any{"changed": rows, "saved": saved, "token": t.token}, err
}

func (s *service) query(ctx context.Context, t *tenant, in request) (out any, err error) {
	err = t.use(ctx, func(ctx context.Context) error {
		out, err = t.db.query(ctx, in.SQL, in.Args)
		return err
	})
	return out, err
}

// show returns who owns the tenant, and whether all changes are saved.
func (s *service) show(ctx context.Context, t *tenant, _ request) (out any, err error) {
	err = t.use(ctx, func(context.Context) error {
		out = map[string]any{"owner": s.name, "token": t.token, "saved": t.isSaved()}
		return nil
	})
	return out, err
}
