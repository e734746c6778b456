package cluster

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Limits on repeated log messages.
const (
	logRepeatInterval    = time.Minute
	throttledMessagesMax = 256 // messages remembered; when full, new ones are not logged
)

// throttle allows each message once a minute, so that a persistent problem does not fill the log. The zero
// value is ready to use and safe for concurrent use.
type throttle struct {
	mu       sync.Mutex
	loggedAt map[string]time.Time
}

// allows reports whether the message may be logged now.
func (t *throttle) allows(text string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if at, ok := t.loggedAt[text]; ok && now.Sub(at) < logRepeatInterval {
		return false
	}
	if len(t.loggedAt) >= throttledMessagesMax {
		for old, at := range t.loggedAt {
			if now.Sub(at) >= logRepeatInterval {
				delete(t.loggedAt, old)
			}
		}
		if len(t.loggedAt) >= throttledMessagesMax {
			return false
		}
	}
	if t.loggedAt == nil {
		t.loggedAt = map[string]time.Time{}
	}
	t.loggedAt[text] = now
	return true
}

// raftLogger filters raft's log. Messages that raft repeats about one peer, such as
// failed heartbeats, pass once a minute; the repetitions are logged at debug level. While
// the cluster is forming, warnings are logged at info level.
type raftLogger struct {
	hclog.Logger
	mayLog           func(text string) bool
	isClusterForming func() bool
}

// Warn implements hclog.Logger.
func (l raftLogger) Warn(msg string, args ...any) {
	switch {
	case l.isRepeated(msg, args):
		l.Debug(msg, args...)
	case l.isClusterForming():
		l.Info(msg, args...)
	default:
		l.Logger.Warn(msg, args...)
	}
}

// Error implements hclog.Logger.
func (l raftLogger) Error(msg string, args ...any) {
	if slices.ContainsFunc(args, isClosedConnError) || l.isRepeated(msg, args) {
		l.Debug(msg, args...)
		return
	}
	l.Logger.Error(msg, args...)
}

// isClosedConnError reports whether a logged value is the error of a connection that this node has closed,
// as it does when it stops or changes its heartbeat timeout.
func isClosedConnError(value any) bool {
	err, _ := value.(error)
	return errors.Is(err, net.ErrClosed)
}

// isRepeated reports whether the same message about the same peer was logged within the last
// minute.
func (l raftLogger) isRepeated(msg string, args []any) bool {
	for i := 0; i+1 < len(args); i += 2 {
		switch args[i] {
		case "peer", "server-id", "target", "candidate":
			return !l.mayLog(fmt.Sprint(msg, " ", args[i+1]))
		}
	}
	return false
}
