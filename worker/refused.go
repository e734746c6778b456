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
	denied := r.status == http.StatusUnauthorized || r.status == http.StatusForbidden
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
	text := "the credentials no longer work: ending soon unless that changes"
	if s.outlasts(err) {
		text = "TLS with the servers fails: keeping the chains, and trying again"
	}
	if text != s.retry.refusal {
		s.retry.refusal = text
		go s.log.Error(text, "error", err)
	}
	if err := s.servers.refusals.Err(trust.Patience); err != nil && !s.outlasts(err) && s.clock.Now() >= s.end {
		return fmt.Errorf("worker: pool %s: %w", s.pool, err)
	}
	return nil
}

// outlasts reports whether the worker goes on despite a refusal. A restart cures no failure of TLS, and would end
// the chains that the pool lets it run without the servers.
func (s *session) outlasts(refusal error) bool {
	if !s.continues || errors.Is(refusal, trust.ErrDenied) {
		return false
	}
	chains, _ := s.holdings()
	return chains > 0
}
