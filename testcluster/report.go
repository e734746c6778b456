package testcluster

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"
)

// formatElapsed formats a fake time as the seconds since the bubble started, which is always at the start of
// the year 2000.
func formatElapsed(at time.Time) string {
	return fmt.Sprintf("%.3fs", at.Sub(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).Seconds())
}

// journal lists what the test has done to the cluster. It is safe for concurrent use.
type journal struct {
	mu    sync.Mutex
	lines strings.Builder
}

// String returns the list with its heading.
func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.lines.Len() == 0 {
		return "the test has caused no faults\n"
	}
	return "the test's faults:\n" + j.lines.String()
}

// journalf adds a line to the journal.
func (c *Cluster) journalf(format string, args ...any) {
	c.journal.mu.Lock()
	defer c.journal.mu.Unlock()
	fmt.Fprintf(&c.journal.lines, "%11s  %s\n", formatElapsed(time.Now()), fmt.Sprintf(format, args...))
}

// leaderSuffix returns ", the leader" if node i leads, and otherwise "".
func (c *Cluster) leaderSuffix(i int) string {
	if c.Leader() == i {
		return ", the leader"
	}
	return ""
}

// failf marks the test as failed without stopping it. Any goroutine may call it.
func (c *Cluster) failf(format string, args ...any) {
	c.t.Helper()
	c.logs.freeze()
	c.t.Errorf("after %s: %s", formatElapsed(time.Now()), fmt.Sprintf(format, args...))
}

// runPattern returns the argument of -run that selects exactly one test.
func runPattern(name string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^") + "$"
}
