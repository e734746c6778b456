package server

import (
	"context"
	"fmt"
	"net/http"
	"path"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

const ownsPath = "/v1/nodes/{id}/owns/{chain}"

// isOwns reports whether a request's path is that of the route at ownsPath.
func isOwns(requested string) bool {
	matches, _ := path.Match("/v1/nodes/*/owns/*", requested) // the pattern is valid
	return matches
}

type ownsCheck struct {
	IDParam
	Chain string `path:"chain"`
}

func (s *Server) addOwnsRoute() {
	handle(s, route{
		method: http.MethodGet, path: ownsPath, id: "get-owns", summary: "This node serves a chain as its owner now", kind: local,
		doc: routeDoc{text: "For the health checks of load balancers. Only the node itself answers 200, and only while its " +
			"lease is valid by its own clock. In all other cases the answer is 503, and says why. It never waits for another node."},
	}, s.getOwns)
}

// getOwns has one error status, because some load balancers read a meaning into others, such as 404.
// A node with a service answers 200 only once the program has been told that it owns the chain, and a
// database's primary must also accept clients. The check is not logged, and is answered under overload.
// It may be a GET, HEAD or OPTIONS, even in HTTP/1.0 without a host name.
func (s *Server) getOwns(_ context.Context, in *ownsCheck) (*api.OwnedChain, error) {
	status := s.cfg.Leadership.Status()
	if placement.NodeID(in.ID) != status.Node {
		return nil, api.NewProblem(api.NotReady, "this is node %s, not %.80q: each node answers only for itself", status.Node, in.ID)
	}
	chain, err := placement.ParseChainID(in.Chain)
	if err != nil {
		return nil, api.NewProblem(api.NotReady, "%v", err)
	}
	v := s.cfg.State.View()
	if s.cfg.Serves != nil && !status.Failed && v.Chain(chain) != nil {
		if token, ok := s.cfg.Serves(chain); ok {
			return &api.OwnedChain{Chain: in.Chain, Token: token}, nil
		}
	}
	return nil, api.NewProblem(api.NotReady, "node %s does not serve chain %s: %s", status.Node, chain, whyNotServed(&status, &v.View, chain))
}

// whyNotServed says why this node does not act for a chain, as far as it knows.
func whyNotServed(status *Status, v *placement.View, chain placement.ChainID) string {
	switch c, o := v.Chain(chain), v.Owner(chain); {
	case status.Failed:
		return "the node has failed and is stopping"
	case status.Leader == nil:
		return "the node knows no leader, which would renew its lease"
	case !status.Ready:
		return "the node is starting, or behind the leader"
	case c == nil:
		return "the chain does not exist"
	case o == nil:
		return "the chain needs no owner; to change that: holdfast chain update " + string(chain) + " --owned"
	case o.Vacant():
		return "the chain has no owner: " + v.WhyVacant(c)
	case o.Node != status.Node:
		return fmt.Sprintf("its owner is %s", o.Node)
	case o.Yielding != "":
		return "the node is giving it back"
	case c.Spec.Acks != nil:
		return "the node is its primary, but has no valid lease, or its copy does not let clients in"
	}
	return "the node is its owner, but has no valid lease, or its service has not been told"
}
