package server

import (
	"context"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// addControlRoutes adds the routes with which operators override the scheduler for a chain.
func (s *Server) addControlRoutes() {
	act := func(method, tail, id, summary string, body any, h func(context.Context, *chainWrite) (*api.Done, error)) {
		handle(s, route{method: method, path: "/v1/chains/{id}/" + tail, id: id, summary: summary, kind: write, body: body}, h)
	}
	act(http.MethodDelete, "move", "cancel-move", "Call off the open and queued moves", api.Act{},
		s.chainAct("cancelling a move", func(id placement.ChainID) fsm.Body { return &fsm.CancelMove{Chain: id} }))
	act(http.MethodPost, "retry", "retry-chain", "Forget failed attempts, and try again at once", api.Act{}, s.retryChain)
	act(http.MethodPost, "pin", "pin-chain", "Keep balance from moving a chain for a time", api.PinRequest{}, s.pin)
	act(http.MethodDelete, "pin", "unpin-chain", "End a pin before its time is over", api.Act{},
		s.chainAct("pinning a chain for a time", func(id placement.ChainID) fsm.Body { return &fsm.PinChain{Chain: id} }))
}

func (s *Server) retryChain(ctx context.Context, in *chainWrite) (*api.Done, error) {
	return s.chainAct("retrying a chain", func(id placement.ChainID) fsm.Body { return &fsm.RetryChain{Chain: id} })(ctx, in)
}

// chainAct returns a handler that commits an operation on a chain. The body of the request
// has only a reason.
func (s *Server) chainAct(what string, op func(placement.ChainID) fsm.Body) func(context.Context, *chainWrite) (*api.Done, error) {
	return func(ctx context.Context, in *chainWrite) (*api.Done, error) {
		var body api.Act
		if err := exchangeOf(ctx).decode(&body, true); err != nil {
			return nil, err
		}
		return s.control(ctx, in.ID, what, body.Reason, op)
	}
}

func (s *Server) pin(ctx context.Context, in *chainWrite) (*api.Done, error) {
	var body api.PinRequest
	if err := exchangeOf(ctx).decode(&body, false); err != nil {
		return nil, err
	}
	if body.For == nil || *body.For <= 0 || time.Duration(*body.For) > placement.DurationMax {
		return nil, api.InvalidField("for", "for: use a duration above 0s and at most %v", placement.DurationMax)
	}
	return s.control(ctx, in.ID, "pinning a chain for a time", body.Reason, func(id placement.ChainID) fsm.Body {
		return &fsm.PinChain{Chain: id, For: time.Duration(*body.For)}
	})
}

func (s *Server) control(ctx context.Context, chain, what string, why api.NullString, op func(placement.ChainID) fsm.Body) (*api.Done, error) {
	id, err := chainID("id", chain)
	if err != nil {
		return nil, err
	}
	reason, err := exchangeOf(ctx).reasonOf(why)
	if err != nil {
		return nil, err
	}
	if err := s.requireLevel(feature.Control, what); err != nil {
		return nil, err
	}
	return s.commit(ctx, reason, op(id))
}
