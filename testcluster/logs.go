package testcluster

import (
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// How many lines are kept. The cause of a failure is usually in the last ones.
const (
	logLinesDefault = 12
	warningsMax     = 6
	logLinesMax     = 4000
)

const logEnvVar = "HOLDFAST_TEST_LOG"

// libraryLogLine matches the log lines of the Raft and gossip libraries.
var libraryLogLine = regexp.MustCompile(` logger=(raft|raft-net|snapshot|gossip)\b`)

// warningLogLine matches the level and the message of a warning or an error.
var warningLogLine = regexp.MustCompile(` level=(WARN|ERROR) msg=("[^"]*"|\S*)`)

// logs keeps the last log lines of all nodes in one sequence.
type logs struct {
	verbose bool // see Options.FullLogs

	mu        sync.Mutex
	lines     []string // a ring buffer when it is full
	nextIndex int
	frozen    bool
	// warnings has the latest line for each distinct warning or error, oldest first. They are kept apart because a
	// long wait would push them out of the ring buffer.
	warnings []string
}

func newLogs(full bool) *logs { return &logs{verbose: full || os.Getenv(logEnvVar) != ""} }

// Write implements io.Writer. slog writes whole lines.
func (l *logs) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	most := logLinesDefault
	if l.verbose {
		most = logLinesMax
	}
	switch {
	case !l.verbose && (l.frozen || libraryLogLine.Match(line)):
	case !l.verbose && warningLogLine.Match(line):
		text, _, _ := strings.Cut(strings.TrimSpace(string(line)), " stack=") // checkScorer prints the stack
		message := warningLogLine.FindString(text)
		l.warnings = slices.DeleteFunc(l.warnings, func(old string) bool { return strings.Contains(old, message) })
		l.warnings = append(l.warnings[max(len(l.warnings)-warningsMax+1, 0):], text+"\n")
	case len(l.lines) < most:
		l.lines = append(l.lines, string(line))
	default:
		l.lines[l.nextIndex] = string(line)
		l.nextIndex = (l.nextIndex + 1) % most
	}
	return len(line), nil
}

// takeWarnings returns the warnings, and forgets them.
func (l *logs) takeWarnings() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	text := strings.Join(l.warnings, "")
	l.warnings = nil
	return text
}

// freeze is called when a check fails or the test ends. Unless full logs are on, later lines are discarded, so
// that they do not displace the lines that led to the failure.
func (l *logs) freeze() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.frozen = true
}

// String returns a heading and the lines, oldest first.
func (l *logs) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	heading := "the nodes' logs:\n"
	if !l.verbose {
		heading = "the nodes' last log lines (" + logEnvVar + "=info shows all, and those of raft and gossip):\n"
	}
	return heading + strings.Join(slices.Concat(l.lines[l.nextIndex:], l.lines[:l.nextIndex]), "")
}

// logger returns the logger of a node. HOLDFAST_TEST_LOG sets its level; default info.
func (l *logs) logger(node string) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(os.Getenv(logEnvVar))); err != nil {
		level = slog.LevelInfo
	}
	shorten := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime {
			return slog.String(a.Key, formatElapsed(a.Value.Time())) // the same format as in the journal
		}
		return a
	}
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: level, ReplaceAttr: shorten})).With("host", node)
}
