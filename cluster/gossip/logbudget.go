package gossip

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"time"
)

// At most warningsMax warnings are logged per warningsWindow.
const (
	warningsMax    = 10
	warningsWindow = 10 * time.Second
)

// logBudget limits warnings, because anyone who can send a packet can cause one, and must
// not be able to fill the disk.
type logBudget struct {
	mu               sync.Mutex
	windowStart      time.Time
	warningsInWindow int
}

// allowWarning reports whether another warning may be logged, and how many have been dropped
// since the last one.
func (b *logBudget) allowWarning() (ok bool, dropped int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now := time.Now(); now.Sub(b.windowStart) >= warningsWindow {
		dropped = max(0, b.warningsInWindow-warningsMax)
		b.windowStart, b.warningsInWindow = now, 0
	}
	b.warningsInWindow++
	return b.warningsInWindow <= warningsMax, dropped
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
	ok, dropped := l.budget.allowWarning()
	if dropped > 0 {
		fmt.Fprintf(l.next, "[WARN] memberlist: %d more warnings were dropped\n", dropped)
	}
	if !ok {
		return len(line), nil
	}
	return l.next.Write(line)
}
