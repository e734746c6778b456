package server

import (
	"context"
	"net/http"

	"github.com/holdfast-cluster/holdfast/api"
)

const stepsPath = "/v1/nodes/{id}/steps"

// Adapter tells a program what the copies on this node must do (docs/reference/protocols.md#adapter).
type Adapter interface {
	// Ask takes the results of steps, and answers with the newest ones within half a second.
	Ask(ctx context.Context, in *api.AdapterRequest) (*api.Steps, error)
}

func (s *Server) addStepsRoute() {
	handle(s, route{
		method: http.MethodPost, path: stepsPath, id: "post-steps", summary: "What the copies of an adapter must do, at its own node",
		kind: local, body: api.AdapterRequest{}, bodyMax: api.ReportsBytesMax,
		doc: routeDoc{
			text:     "Ask again at once: the node delays its answer by up to 500 ms. After 409, a newer process has asked: exit.",
			problems: []int{http.StatusConflict},
		},
	}, s.postSteps)
}

func (s *Server) postSteps(ctx context.Context, in *IDParam) (*api.Steps, error) {
	x := exchangeOf(ctx)
	id, err := s.thisNode(x, in.ID)
	if err != nil {
		return nil, err
	}
	if s.cfg.Adapter == nil {
		return nil, api.NewProblem(api.Forbidden, "node %s runs no adapter: start the agent with --adapter", id)
	}
	var body api.AdapterRequest
	if err := x.decode(&body, false); err != nil {
		return nil, err
	}
	return s.cfg.Adapter.Ask(ctx, &body)
}
