package leader

import (
	"context"
	"errors"

	"github.com/holdfast-cluster/holdfast/internal/sessions"
)

// Sync answers a server's batch of requests of workers. After an error, the server sends it again.
func (l *Loop) Sync(context.Context, sessions.Batch) (sessions.Answer, error) {
	return sessions.Answer{}, errors.ErrUnsupported
}
