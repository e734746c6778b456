package server

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/pools/dispatch"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Workers answers what needs the leader's word about workers, at any node.
type Workers interface {
	// Sync answers a worker's request.
	Sync(ctx context.Context, pool placement.PoolID, in *api.SyncRequest) (*api.SyncAnswer, error)
	// Use creates the chain of a key on demand, and waits for its owner until ctx ends.
	Use(ctx context.Context, pool placement.PoolID, key string) (*api.Lookup, error)
}

const (
	syncPath   = "/v1/pools/{pool}/sync"
	lookupPath = "/v1/pools/{pool}/lookup"
)

type lookupInput struct {
	Pool string `path:"pool"`
	Key  string `query:"key" doc:"the key whose chain is wanted; required"`
	ReadParams
}

type useInput struct {
	Pool    string `path:"pool"`
	Key     string `query:"key" doc:"the key whose chain is wanted; required"`
	Timeout string `query:"timeout" doc:"how long to wait for an owner; default 5s"`
}

func (s *Server) addWorkerRoutes() {
	s.plain(route{
		method: http.MethodPost, path: syncPath, id: "sync-worker", summary: "Join a pool, renew the lease, and learn what to own",
		kind: local, body: api.SyncRequest{}, bodyMax: limits.SyncBytes,
		doc: routeDoc{
			text:   "Any node answers, once the leader has confirmed the request. Repeating it does no harm.",
			answer: api.SyncAnswer{}, problems: []int{http.StatusConflict, http.StatusGone},
		},
	}, nil, s.postSync)
	handle(s, route{
		method: http.MethodGet, path: lookupPath, id: "lookup-key", summary: "The chain of a key, and its owner", kind: read,
		doc: routeDoc{text: "It creates nothing."},
	}, s.getLookup)
	handle(s, route{
		method: http.MethodPost, path: lookupPath, id: "use-key", summary: "The owner of a key, once there is one", kind: local,
		doc: routeDoc{text: "In a pool with chains on demand, it creates the chain.", problems: []int{http.StatusConflict}},
	}, s.postLookup)
}

func (s *Server) postSync(w http.ResponseWriter, r *http.Request) error {
	var in api.SyncRequest
	if err := exchangeOf(r.Context()).decode(&in, false); err != nil {
		return err
	}
	pool, err := s.servedPool(r.PathValue("pool"))
	if err != nil {
		return err
	}
	out, err := s.cfg.Workers.Sync(r.Context(), pool, &in)
	if err == nil {
		writeJSON(w, http.StatusOK, "application/json", out)
	} else if many, ok := errors.AsType[*dispatch.TooManyJoins](err); ok {
		w.Header().Set("Retry-After", strconv.Itoa(max(int(many.RetryAfter.Seconds()), 1)))
	}
	return err
}

func (s *Server) getLookup(ctx context.Context, in *lookupInput) (*api.Lookup, error) {
	pool, err := placement.ParsePoolID(in.Pool)
	if err != nil {
		return nil, api.InvalidField("pool", "%v", err)
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	return dispatch.Lookup(v, pool, exchangeOf(ctx).key())
}

func (s *Server) postLookup(ctx context.Context, in *useInput) (*api.Lookup, error) {
	pool, err := s.servedPool(in.Pool)
	if err != nil {
		return nil, err
	}
	x := exchangeOf(ctx)
	ctx, cancel := context.WithTimeout(ctx, max(x.timeout, attemptMin))
	defer cancel()
	out, err := s.cfg.Workers.Use(ctx, pool, x.key())
	if err == nil {
		s.stamp(x, s.cfg.State.View())
	}
	return out, err
}

// key returns the key of a lookup. [bind] would take "?key" for the key "true".
func (x *exchange) key() string { return x.r.URL.Query().Get("key") }

// servedPool parses the name of a pool for a route that needs [Config.Workers].
func (s *Server) servedPool(name string) (placement.PoolID, error) {
	pool, err := placement.ParsePoolID(name)
	switch {
	case err != nil:
		return "", api.InvalidField("pool", "%v", err)
	case s.cfg.Workers == nil:
		return "", api.NewProblem(api.Unsupported, "this node serves no workers: ask another one")
	}
	return pool, nil
}
