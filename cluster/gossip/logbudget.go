package gossip

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"time"
)

// At most warningsMax warnings are logged per warningsEvery.
const (
	warningsMax   = 10
	warningsEvery = 10 * time.Second
)

// logBudget limits warnings, because anyone who can send a packet can cause one, and must
// not be able to fill the disk.
type logBudget struct {
	mu     sync.Mutex
	since  time.Time
	logged int
}

// take reports whether another warning may be logged, and how many have been dropped
// since the last one.
func (b *logBudget) take() (ok bool, dropped int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now := time.Now(); now.Sub(b.since) >= warningsEvery {
		dropped = max(0, b.logged-warningsMax)
		b.since, b.logged = now, 0
	}
	b.logged++
	return b.logged <= warningsMax, dropped
}

// limitedLog forwards memberlist's log and limits its warnings.
type limitedLog struct {
	next   io.Writer
	budget logBudget
}

// Write writes or drops one line.
func (l *limitedLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("memberlist: Conflicting address")) {
		return len(line), nil // NotifyConflict reports it, unless the node has only moved
	}
	if !bytes.HasPrefix(line, []byte("[ERR]")) && !bytes.HasPrefix(line, []byte("[WARN]")) {
		return l.next.Write(line)
	}
	ok, dropped := l.budget.take()
	if dropped > 0 {
		fmt.Fprintf(l.next, "[WARN] memberlist: %d more warnings were dropped\n", dropped)
	}
	if !ok {
		return len(line), nil
	}
	return l.next.Write(line)
}
