package server

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Caller is the author of a request.
type Caller struct {
	Name string // actor of the operations
	Role api.Role
	Pool placement.PoolID // the only one that [api.RoleWorker] may use
}

// anonymous is the caller's name if no token is required.
const anonymous = "anonymous"

// requiredRole returns the role that a route requires, or open if it requires none. Routes that
// are not listed require read for GET, and operate for other methods.
func (r *route) requiredRole() (role api.Role, open bool) {
	switch r.pattern() {
	case "GET /{$}", "GET /ui/":
		return "", true // the page asks for a token itself
	case "GET /livez", "GET /readyz", "GET /metrics",
		"GET /openapi.json", "GET /openapi.yaml", "GET /openapi-3.0.json", "GET /openapi-3.0.yaml":
		return "", true // probes and monitoring have no token; the documents are public
	case "POST /v1/plan":
		return api.RoleRead, false // it changes nothing
	case "PUT " + unreachablePath, "DELETE " + unreachablePath:
		return api.RoleRead, false // a proxy may have no more, and its report moves nothing
	case "GET /v1/snapshot", "PUT /v1/snapshot", "POST /v1/snapshot/release", "POST /v1/raft/transfer",
		"DELETE /v1/nodes/{id}/orphans/{chain}":
		return api.RoleAdmin, false // also DELETE /v1/nodes/{id} with allow_data_loss: see removeNode
	}
	switch {
	case strings.HasPrefix(r.path, "/debug/"):
		return api.RoleAdmin, false // profiles show memory
	case r.method == http.MethodGet:
		return api.RoleRead, false
	}
	return api.RoleOperate, false
}

type peerKey struct{}

// Peers returns the handler for the node port. It trusts the headers that name the caller of a
// forwarded request; on other ports they are ignored.
func (s *Server) Peers() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), peerKey{}, true)))
	})
}

func fromPeer(r *http.Request) bool { return r.Context().Value(peerKey{}) != nil }

// authorize identifies the caller and checks the required role.
func (s *Server) authorize(x *exchange) *api.Problem {
	role, open := x.route.requiredRole()
	if open {
		x.caller.Name = anonymous
		return nil
	}
	if p := s.crossSite(x); p != nil {
		return p
	}
	if p := s.identify(x); p != nil {
		return p
	}
	if x.caller.Role == api.RoleWorker {
		return x.requireOwnPool()
	}
	if p := x.require(role, x.route.pattern()); p != nil {
		if x.route.path == syncPath {
			p.Detail += "; the role worker for this pool is enough"
		}
		return p
	}
	if x.route.nodes && !fromPeer(x.r) {
		return api.NewProblem(api.Forbidden, "%s is for nodes only", x.route.pattern())
	}
	return nil
}

// identify sets the caller: the one named by a forwarding node, or the owner of the token.
func (s *Server) identify(x *exchange) *api.Problem {
	if role := api.Role(x.r.Header.Get(api.HeaderRole)); fromPeer(x.r) && role.Covers(api.RoleRead) {
		x.caller = Caller{Name: x.r.Header.Get(api.HeaderActor), Role: role}
		return nil
	}
	if s.cfg.Authenticate == nil {
		x.caller = Caller{Name: anonymous, Role: api.RoleAdmin}
		return nil
	}
	header := x.r.Header.Get("Authorization")
	if header == "" {
		return api.NewProblem(api.Unauthorized, "a token is required: send it as Authorization: Bearer TOKEN (HOLDFAST_TOKEN on the command line)")
	}
	scheme, token, _ := strings.Cut(header, " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return api.NewProblem(api.Unauthorized, "the Authorization header must have the form Bearer TOKEN")
	}
	caller, known := s.cfg.Authenticate(strings.TrimSpace(token))
	if !known {
		return api.NewProblem(api.Unauthorized, "node %s does not know this token: check whether it is complete, or was revoked", s.cfg.Leadership.Status().Node)
	}
	x.caller = caller
	return nil
}

// require refuses a caller without the given role.
func (x *exchange) require(role api.Role, what string) *api.Problem {
	if x.caller.Role.Covers(role) {
		return nil
	}
	return api.NewProblem(api.Forbidden, "%s requires the role %s; %s has %s", what, role, x.caller.Name, x.caller.Role)
}

// workerScope says where a route names the pool for which [api.RoleWorker] may use it.
type workerScope int

const (
	noWorkers workerScope = iota
	poolInPath
	poolInQuery
)

func (r *route) workerScope() workerScope {
	switch r.path {
	case syncPath, lookupPath, unreachablePath:
		return poolInPath
	case "/v1/pools/{pool}":
		if r.method == http.MethodGet {
			return poolInPath
		}
	case "/v1/chains", "/v1/events":
		if r.method == http.MethodGet {
			return poolInQuery
		}
	}
	return noWorkers
}

// requireOwnPool refuses all that a worker's token does not need (docs/internals/rules.md#w8).
func (x *exchange) requireOwnPool() *api.Problem {
	name, own := x.caller.Name, string(x.caller.Pool)
	switch x.route.workerScope() {
	case poolInPath:
		if pool, _, _ := strings.Cut(strings.TrimPrefix(x.r.URL.EscapedPath(), "/v1/pools/"), "/"); pool == own {
			return nil
		}
		return api.NewProblem(api.Forbidden, "%s has the role worker, only for pool %s", name, own)
	case poolInQuery:
		if q := x.r.URL.Query(); own != "" && slices.Equal(q["pool"], []string{own}) && !q.Has("at") {
			return nil
		}
		return api.NewProblem(api.Forbidden, "%s has the role worker, which allows %s only with ?pool=%s, and not for the past",
			name, x.route.pattern(), own)
	default:
		role, _ := x.route.requiredRole()
		return x.require(role, x.route.pattern())
	}
}

// setCaller sets the headers of a forwarded request that name its caller. A node that requires
// no tokens forwards the client's token instead, for the leader to check.
func (s *Server) setCaller(h http.Header, x *exchange, self placement.NodeID) {
	h.Set(api.HeaderForwarded, string(self))
	h.Del(api.HeaderActor)
	h.Del(api.HeaderRole)
	if s.cfg.Authenticate == nil {
		if token := x.r.Header.Get("Authorization"); token != "" {
			h.Set("Authorization", token)
		}
		return
	}
	h.Del("Authorization")
	h.Set(api.HeaderActor, x.caller.Name)
	h.Set(api.HeaderRole, string(x.caller.Role))
	if x.caller.Role == api.RoleWorker { // what is forwarded needs no more, and this node has allowed it
		h.Set(api.HeaderRole, string(api.RoleRead))
	}
}
