package worker

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
)

// errRequiresTLS is a server's answer to a request without TLS.
var errRequiresTLS = errors.New("the server requires TLS")

// says reports whether Holdfast itself has answered with one of the statuses. A gateway in front of the servers may
// send any status, and knows nothing of the token or the session.
func (r *reply) says(statuses ...int) bool {
	p, ok := errors.AsType[*api.Problem](r.err)
	return ok && p.Detail != "" && api.Status(p.Code) == r.status && slices.Contains(statuses, r.status)
}

// noteFailure records what a failed request to the present server says about the worker's credentials.
func (s *servers) noteFailure(r *reply) {
	denied := r.says(http.StatusUnauthorized, http.StatusForbidden)
	mismatch := trust.IsMismatch(r.err) || errors.Is(r.err, errRequiresTLS)
	switch {
	case !denied && !mismatch && r.status != 0:
		s.refusals.Accepted()
	case s.at >= s.configured: // a fallback is not asked regularly, so its refusal would stay on record
	case denied:
		s.refusals.Denied(s.at, r.err)
	case mismatch:
		s.refusals.Failed(s.at, r.err)
	default:
		s.refusals.Failed(s.at, nil)
	}
}

// checkRefused records a failed request, and returns an error if the worker must end because it stays refused. It
// keeps its chains for as long as its lease lasts, since the files may still be put right.
func (s *session) checkRefused(r *reply) error {
	s.servers.noteFailure(r)
	err := s.servers.refusals.Err(0)
	if err == nil {
		return nil
	}
	chains, _ := s.holdings()
	outlasts := s.continues && chains > 0 // a restart would end chains that may run without the servers
	text := "the credentials no longer work: ending soon unless that changes"
	if outlasts {
		text = "the credentials no longer work: keeping the chains, and trying again"
	}
	if text != s.retry.refusal {
		s.retry.refusal = text
		go s.log.Error(text, "error", err)
	}
	if err := s.servers.refusals.Err(trust.Patience); err != nil && !outlasts && s.clock.Now() >= s.end {
		return fmt.Errorf("worker: pool %s: %w", s.pool, err)
	}
	return nil
}
