package kit

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
)

// screenTries limits how often a command reads the cluster for one screen.
const screenTries = 4

// Show is [Access.Run] for a command that changes nothing, and builds its output from several reads.
func (a *Access) Show(
	do func(s *Session, cmd *cobra.Command, args []string) error,
) func(*cobra.Command, []string) error {
	return a.Run(func(s *Session, cmd *cobra.Command, args []string) error {
		return s.OneRevision(cmd.Context(), func() error { return do(s, cmd, args) })
	})
}

// OneRevision calls draw, which reads the cluster and prints, until the output describes one state of the
// cluster. Only the output and the error of the last call count.
//
// The output describes one state if all answers had the same revision. A busy cluster may never allow that, but
// most of its changes concern other objects. So an output also counts if draw has found its subject unchanged
// ([Session.AcceptIf]), or if it equals the output before: all that it shows was then true between the two calls.
// If none of this happens, the last output is printed with a warning.
func (s *Session) OneRevision(ctx context.Context, draw func() error) error {
	var before screen
	var beforeErr error
	for try := 1; ; try++ {
		drawn, mixed, err := s.drawHidden(draw)
		settled := !mixed || try > 1 && slices.Equal(drawn, before)
		if err != nil && len(drawn) == 0 && len(before) > 0 {
			// The cluster has stopped answering, and a mixed screen is better than none.
			drawn, err = before, beforeErr
			settled = false
		} else if !settled && try < screenTries && ctx.Err() == nil {
			before, beforeErr = drawn, err
			continue
		}
		if failed := drawn.print(s.Program); failed != nil {
			return failed
		}
		if !settled {
			s.Hint("Warning: this kept changing while it was read, so some lines are newer than others.")
		}
		return err
	}
}

// drawHidden calls draw, and returns what draw has printed. mixed reports whether its answers were of several
// revisions.
func (s *Session) drawHidden(draw func() error) (drawn screen, mixed bool, err error) {
	visible, hidden := s.Program, *s.Program
	hidden.Stdout = screenWriter{screen: &drawn, columns: Columns(visible.Stdout)}
	hidden.Stderr = screenWriter{screen: &drawn, columns: Columns(visible.Stderr), stderr: true}
	s.Program = &hidden
	defer func() { s.Program = visible }()

	s.saidStale = false
	s.Answer.revision.Store(nil)
	s.Answer.mixed.Store(false)
	err = draw()
	return drawn, s.Answer.mixed.Load(), err
}

// AcceptIf lets the answers so far count as one state, although their revisions differ, if they still fit together.
// A screen needs it if it shows ages or positions: these change by themselves, so two outputs may never be equal.
func (s *Session) AcceptIf(fit func() bool) {
	if s.Answer.mixed.Load() && fit() {
		s.Answer.mixed.Store(false)
	}
}

// noteRevision records whether an answer is of another state than the answer before.
func (r *Recorder) noteRevision(h http.Header) {
	if h.Get(api.HeaderRevision) == "" {
		return
	}
	revision := h.Get(api.HeaderLineage) + " " + h.Get(api.HeaderRevision) + " " + staleOf(h)
	before := r.revision.Swap(&revision)
	if before != nil && *before != revision {
		r.mixed.Store(true)
	}
}

// clockRead is the key of a context whose requests only ask for the time. The [Recorder] ignores their answers,
// because the screen shows nothing of their state.
type clockRead struct{}

// screen is output that is not printed yet, in the order in which it was written.
type screen []screenPart

type screenPart struct {
	text   string
	stderr bool
}

func (s screen) print(p *Program) error {
	for _, part := range s {
		if part.stderr {
			fmt.Fprint(p.Stderr, part.text)
		} else if _, err := io.WriteString(p.Stdout, part.text); err != nil {
			return err
		}
	}
	return nil
}

// screenWriter adds to a screen, in place of standard output or standard error.
type screenWriter struct {
	screen  *screen
	columns int // of the stream that it stands for
	stderr  bool
}

func (w screenWriter) Write(text []byte) (int, error) {
	*w.screen = append(*w.screen, screenPart{string(text), w.stderr})
	return len(text), nil
}
