package worker

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
)

// errRequiresTLS is a server's answer to a request without TLS.
var errRequiresTLS = errors.New("the server requires TLS")

// noteFailure records what a failed request to the present server says about the worker's credentials.
func (s *servers) noteFailure(r *reply) {
	refused := r.status == http.StatusUnauthorized || r.status == http.StatusForbidden ||
		trust.IsMismatch(r.err) || errors.Is(r.err, errRequiresTLS)
	switch {
	case !refused && r.status != 0:
		s.refusals.Accepted()
	case s.at >= s.configured: // a fallback is not asked regularly, so its refusal would stay on record
	case refused:
		s.refusals.Failed(s.at, r.err)
	default:
		s.refusals.Failed(s.at, nil)
	}
}

// checkRefused records a failed request, and returns an error if the worker must end because it stays refused. It
// keeps its chains for as long as its lease lasts, since the files may still be put right.
func (s *session) checkRefused(r *reply) error {
	s.servers.noteFailure(r)
	if err := s.servers.refusals.Err(0); err != nil && !s.retry.refused {
		s.retry.refused = true
		go s.log.Error("the credentials no longer work: ending soon unless that changes", "error", err)
	}
	if err := s.servers.refusals.Err(trust.Patience); err != nil && s.clock.Now() >= s.end {
		return fmt.Errorf("worker: pool %s: %w", s.pool, err)
	}
	return nil
}
