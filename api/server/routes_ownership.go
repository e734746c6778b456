package server

import (
	"context"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// Program tells a program what this node owns.
type Program interface {
	// Ask answers at once if something has changed since the revision, and otherwise after
	// the given time.
	Ask(ctx context.Context, in *api.OwnershipRequest, revision uint64, wait time.Duration) (*api.Ownership, error)
}

type ownershipAsk struct {
	IDParam
	Revision string `query:"revision" doc:"revision of the last answer; wait until something has changed since"`
	Wait     string `query:"wait" doc:"how long to wait at most, such as 500ms"`
}

func (s *Server) addOwnershipRoute() {
	handle(s, route{method: http.MethodPost, path: "/v1/nodes/{id}/ownership", id: "post-ownership", summary: "What a program may act alone for, at its own node", kind: local, body: api.OwnershipRequest{}, bodyMax: api.ReportsBytesMax}, s.postOwnership)
}

func (s *Server) postOwnership(ctx context.Context, in *ownershipAsk) (*api.Ownership, error) {
	x := exchangeOf(ctx)
	id, err := s.thisNode(x, in.ID)
	if err != nil {
		return nil, err
	}
	if s.cfg.Program == nil {
		return nil, api.NewProblem(api.Forbidden, "node %s runs no program that could own chains: start the agent with --service", id)
	}
	var body api.OwnershipRequest
	if err := x.decode(&body, false); err != nil {
		return nil, err
	}
	if err := checkLoads(body.Load); err != nil {
		return nil, err
	}
	return s.cfg.Program.Ask(ctx, &body, x.revision, x.wait)
}
