package server

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/internal/sys/backlog"
)

// reasonOf returns the reason of a write from the body or the query.
func (x *exchange) reasonOf(body api.NullString) (string, error) {
	reason := string(body)
	if reason == "" {
		reason = x.reason
	}
	if p := checkText("reason", reason, api.ReasonBytesMax); p != nil {
		return "", p
	}
	return reason, nil
}

// decodeWithReason decodes the body of a write, and returns its reason. field points to that of the body.
func (x *exchange) decodeWithReason(body any, field *api.NullString, emptyAllowed bool) (string, error) {
	if err := x.decode(body, emptyAllowed); err != nil {
		return "", err
	}
	return x.reasonOf(*field)
}

// requiredReason is reasonOf for operations that require a reason.
func (x *exchange) requiredReason(body api.NullString, act string) (string, error) {
	reason, err := x.reasonOf(body)
	if err == nil && reason == "" {
		return "", api.InvalidField("reason", "reason: %s requires a reason", act)
	}
	return reason, err
}

// lossReason is reasonOf for operations with allow_data_loss, which requires a reason and the role admin.
func (x *exchange) lossReason(body api.NullString, allowLoss bool) (string, error) {
	if !allowLoss {
		return x.reasonOf(body)
	}
	if p := x.require(api.RoleAdmin, "allow_data_loss"); p != nil {
		return "", p
	}
	return x.requiredReason(body, "allow_data_loss")
}

// refuseQueued refuses a write that may have waited during a long pause of this node. Its caller may have finished it
// elsewhere, so long ago that the key has expired (docs/internals/rules.md#s20). A caller that still waits retries.
func (s *Server) refuseQueued(x *exchange) *api.Problem {
	uploads := x.route.long && x.route.method != http.MethodGet
	usesKey := x.route.path == lookupPath && x.route.method == http.MethodPost
	writes := x.route.kind == write || uploads || usesKey
	if !writes || !backlog.Queued(x.r.Context()) {
		return nil
	}
	if status := s.cfg.Leadership.Status(); status.IsLeader && len(status.Voters) == 1 {
		return nil // nothing was committed while the only voter was paused
	}
	code := api.NotReady
	if x.forwarded {
		code = api.NoLeader // the other node then retries by itself
	}
	return api.NewProblem(code, "this node was paused, and the write may be outdated: send it again if it is not")
}

// propose commits an operation with the request's idempotency key. A refusal is an error.
func (s *Server) propose(ctx context.Context, reason string, body fsm.Body) (fsm.Result, error) {
	r, err := s.submit(ctx, reason, exchangeOf(ctx).request, body)
	if err != nil {
		return r, err
	}
	return r, refused(r)
}

// submit commits an operation with the given idempotency key.
func (s *Server) submit(ctx context.Context, reason string, req fsm.Request, body fsm.Body) (fsm.Result, error) {
	items := 1
	if batch, ok := body.(*fsm.PutChains); ok {
		items = len(batch.Items)
	}
	defer s.pacer.admit(ctx, items, s.gate.slows())()
	op := fsm.Op{Actor: actor(ctx), Reason: reason, Request: req, Body: body}
	results, err := s.cfg.Writer.Propose(ctx, op)
	if err != nil {
		return fsm.Result{}, err
	}
	s.stampWrite(exchangeOf(ctx), results[0])
	return results[0], nil
}

// actor returns the name of the caller, truncated if necessary.
func actor(ctx context.Context) string {
	name := exchangeOf(ctx).caller.Name
	return strings.ToValidUTF8(name[:min(len(name), fsm.ActorMax)], "")
}

// stampWrite sets the headers of a write. Their revision includes it.
func (s *Server) stampWrite(x *exchange, r fsm.Result) {
	v := s.cfg.State.View()
	s.stamp(x, v)
	x.w.Header().Set(api.HeaderRevision, strconv.FormatUint(uint64(r.Revision), 10))
}

// requireLevel returns an error if the cluster's feature level is too low.
func (s *Server) requireLevel(level int, what string) error {
	if v := s.cfg.State.View(); v.FeatureLevel < level {
		return api.NewProblem(api.Unsupported, "%s requires feature level %d, but the cluster is at %d: %s",
			what, level, v.FeatureLevel, levelcap.Advice(&v.View, level))
	}
	return nil
}

// levelWait is how long a request waits for the feature level that it needs. A new cluster reaches
// it as soon as its servers have joined.
const levelWait = 5 * time.Second

// awaitLevel is requireLevel for what users set up first in a new cluster.
func (s *Server) awaitLevel(ctx context.Context, level int, what string) error {
	ctx, cancel := context.WithTimeout(ctx, levelWait)
	defer cancel()
	for v := s.cfg.State.View(); v.FeatureLevel < level && ctx.Err() == nil; v = s.cfg.State.View() {
		if len(levelcap.Below(&v.View, level)) > 0 {
			break
		}
		select {
		case <-v.Next():
		case <-ctx.Done():
		}
	}
	return s.requireLevel(level, what)
}

// commit is propose for a write that returns only its revision.
func (s *Server) commit(ctx context.Context, reason string, body fsm.Body) (*api.Done, error) {
	r, err := s.propose(ctx, reason, body)
	if err != nil {
		return nil, err
	}
	return &api.Done{Revision: uint64(r.Revision)}, nil
}
