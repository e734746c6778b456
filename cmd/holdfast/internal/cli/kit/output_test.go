package kit

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
)

// The count of dropped lines must have the format of the log at any level, and the error must come last.
func TestQueuedOutputEndsWithTheError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unread, stderr := io.Pipe()
		p := &Program{Stdout: io.Discard, Stderr: stderr}
		p.QueueOutput(func(to io.Writer) slog.Handler {
			return slog.NewJSONHandler(to, &slog.HandlerOptions{Level: slog.LevelError})
		})
		for range 6 {
			fmt.Fprintln(p.Stderr, strings.Repeat("x", 1<<20))
		}
		go func() {
			p.Exit(errors.New("the disk has failed"))
			fmt.Fprintln(p.Stderr, "a stream was closed")
			stderr.Close()
		}()
		text, _ := io.ReadAll(unread)
		if !strings.HasSuffix(string(text), `"dropped":2}`+"\nholdfast: the disk has failed\n") {
			t.Errorf("it ends in %q", text[len(text)-200:])
		}
	})
}
