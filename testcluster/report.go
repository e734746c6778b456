package testcluster

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"
)

// age formats a fake time as the seconds since the bubble started, which is always at the start of the year 2000.
func age(at time.Time) string {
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

// note adds a line to the journal.
func (c *Cluster) note(format string, args ...any) {
	c.notes.mu.Lock()
	defer c.notes.mu.Unlock()
	fmt.Fprintf(&c.notes.lines, "%11s  %s\n", age(time.Now()), fmt.Sprintf(format, args...))
}

// role returns what the journal adds to the name of node i.
func (c *Cluster) role(i int) string {
	if c.Leader() == i {
		return ", the leader"
	}
	return ""
}

// failf fails the test, and lets it go on. Any goroutine may call it.
func (c *Cluster) failf(format string, args ...any) {
	c.t.Helper()
	c.logs.mark()
	c.t.Errorf("after %s: %s", age(time.Now()), fmt.Sprintf(format, args...))
}

// runPattern returns the argument of -run that selects exactly one test.
func runPattern(name string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^") + "$"
}
