package kit

import (
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/logqueue"
)

// QueueOutput puts a queue before each output, so that a command which runs for long never waits for their
// readers. [Program.Exit] closes the queues. format is that of the command's log, or nil for plain text.
// The command also outlives those readers.
func (p *Program) QueueOutput(format func(io.Writer) slog.Handler) {
	if p.CatchBrokenPipe != nil {
		p.CatchBrokenPipe()
	}
	notice := func(dropped int) string {
		if format == nil {
			return fmt.Sprintf("%d lines are missing, because nobody read them\n", dropped)
		}
		var line strings.Builder
		// It is an error, so that no --log-level hides it.
		slog.New(format(&line)).Error("log lines are missing, because nobody read them", "dropped", dropped)
		return line.String()
	}
	p.Stdout = logqueue.New(p.Stdout, notice)
	p.Stderr = logqueue.New(p.Stderr, notice)
}

// TextLog is the usual format of a log.
func TextLog(to io.Writer) slog.Handler { return slog.NewTextHandler(to, nil) }

// endOutput writes the last text, which may be "", and closes w if it is a queue.
func (p *Program) endOutput(w io.Writer, last string) {
	if q, ok := w.(*logqueue.Queue); ok {
		q.Close(p.Now, last)
	} else if last != "" {
		fmt.Fprint(w, last)
	}
}
