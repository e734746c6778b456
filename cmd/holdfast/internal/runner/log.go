package runner

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"
)

// Limits of the log.
const (
	linesMax     = 4096        // that wait for the reader
	flushTimeout = time.Second // for the last lines
)

// journal writes lines without ever waiting for their reader. If that one is too slow, it drops some.
type journal struct {
	lines   chan string
	dropped atomic.Int64
	done    chan struct{}
}

func newJournal() *journal {
	return &journal{lines: make(chan string, linesMax), done: make(chan struct{})}
}

// write writes the lines until the journal is closed.
func (j *journal) write(to io.Writer) {
	defer close(j.done)
	for line := <-j.lines; line != ""; line = <-j.lines {
		if n := j.dropped.Swap(0); n > 0 {
			line += fmt.Sprintf("%d lines are missing, because nobody read them\n", n)
		}
		_, _ = io.WriteString(to, line) // there is no other place to complain
	}
}

func (j *journal) printf(format string, args ...any) {
	select {
	case j.lines <- time.Now().Format("15:04:05.000 ") + fmt.Sprintf(format, args...) + "\n":
	default:
		j.dropped.Add(1)
	}
}

// close waits a moment for the lines to be written.
func (j *journal) close() {
	late := time.NewTimer(flushTimeout)
	defer late.Stop()
	for lines := j.lines; ; lines = nil {
		select {
		case lines <- "":
		case <-j.done:
			return
		case <-late.C:
			return
		}
	}
}

// handler is a [slog.Handler] that writes the worker's messages to a journal.
type handler struct{ journal *journal }

// Enabled implements slog.Handler.
func (h handler) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

// WithGroup implements slog.Handler.
func (h handler) WithGroup(string) slog.Handler { return h }

// WithAttrs implements slog.Handler. It drops them: they would repeat the command line.
func (h handler) WithAttrs([]slog.Attr) slog.Handler { return h }

// Handle implements slog.Handler.
func (h handler) Handle(_ context.Context, r slog.Record) error {
	var details []string
	for a := range r.Attrs {
		if _, ok := a.Value.Any().(gaveUp); ok {
			return nil // the service has written its own line
		}
		details = append(details, a.Key+" "+a.Value.String())
	}
	if details != nil {
		r.Message += " (" + strings.Join(details, ", ") + ")"
	}
	h.journal.printf("%s", r.Message)
	return nil
}
