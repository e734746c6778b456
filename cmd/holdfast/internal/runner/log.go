package runner

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"
)

// journal writes lines that begin with the time.
type journal struct{ to io.Writer }

func (j *journal) printf(format string, args ...any) {
	fmt.Fprintln(j.to, time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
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
