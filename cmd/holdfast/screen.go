package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
)

// screenTries limits how often a command reads the cluster for one screen.
const screenTries = 4

// show is [access.run] for a command that changes nothing, and builds its output from several reads.
func (a *access) show(
	do func(s *session, cmd *cobra.Command, args []string) error,
) func(*cobra.Command, []string) error {
	return a.run(func(s *session, cmd *cobra.Command, args []string) error {
		return s.oneRevision(cmd.Context(), func() error { return do(s, cmd, args) })
	})
}

// oneRevision calls draw, which reads the cluster and prints, until the output describes one state of the
// cluster. Only the output and the error of the last call count.
//
// The output describes one state if all answers had the same revision. A busy cluster may never allow that, but
// most of its changes concern other objects. So an output also counts if draw has found its subject unchanged
// ([session.acceptIf]), or if it equals the output before: all that it shows was then true between the two calls.
// If none of this happens, the last output is printed with a warning.
func (s *session) oneRevision(ctx context.Context, draw func() error) error {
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
		if failed := drawn.print(s.p); failed != nil {
			return failed
		}
		if !settled {
			s.hint("Warning: this kept changing while it was read, so some lines are newer than others.")
		}
		return err
	}
}

// drawHidden calls draw, and returns what draw has printed. mixed reports whether its answers were of several
// revisions.
func (s *session) drawHidden(draw func() error) (drawn screen, mixed bool, err error) {
	visible, hidden := s.p, *s.p
	hidden.stdout = screenWriter{screen: &drawn, columns: columns(visible.stdout)}
	hidden.stderr = screenWriter{screen: &drawn, columns: columns(visible.stderr), stderr: true}
	s.p = &hidden
	defer func() { s.p = visible }()

	s.saidStale = false
	s.answer.revision.Store(nil)
	s.answer.mixed.Store(false)
	err = draw()
	return drawn, s.answer.mixed.Load(), err
}

// acceptIf lets the answers so far count as one state, although their revisions differ, if they still fit together.
// A screen needs it if it shows ages or positions: these change by themselves, so two outputs may never be equal.
func (s *session) acceptIf(fit func() bool) {
	if s.answer.mixed.Load() && fit() {
		s.answer.mixed.Store(false)
	}
}

// chainUnchanged reads a chain again, and reports whether its record, its copies and its owner are the same.
// The revision of the chain is not enough, because a copy stops being live when only its node changes.
func (s *session) chainUnchanged(ctx context.Context, c *api.Chain) bool {
	again, err := s.Chain(ctx, c.ID, s.asBefore()...)
	return err == nil && again.Revision == c.Revision && again.Health == c.Health &&
		cmp.Or(again.Stale, s.stale()) == c.Stale &&
		reflect.DeepEqual(again.Holders, c.Holders) && reflect.DeepEqual(again.Owner, c.Owner)
}

// poolUnchanged reads a pool again, and reports whether all is the same that a list of workers could contradict.
func (s *session) poolUnchanged(ctx context.Context, p *api.Pool) bool {
	again, err := s.Pool(ctx, p.ID, s.asBefore()...)
	return err == nil && again.Workers == p.Workers && again.Chains == p.Chains && again.Vacant == p.Vacant &&
		again.Deleted == p.Deleted && cmp.Or(again.Stale, s.stale()) == p.Stale &&
		reflect.DeepEqual(again.Settings, p.Settings)
}

// noteRevision records whether an answer is of another state than the answer before.
func (r *recorder) noteRevision(h http.Header) {
	if h.Get(api.HeaderRevision) == "" {
		return
	}
	revision := h.Get(api.HeaderLineage) + " " + h.Get(api.HeaderRevision) + " " + staleOf(h)
	before := r.revision.Swap(&revision)
	if before != nil && *before != revision {
		r.mixed.Store(true)
	}
}

// clockRead is the key of a context whose requests only ask for the time. The [recorder] ignores their answers,
// because the screen shows nothing of their state.
type clockRead struct{}

// screen is output that is not printed yet, in the order in which it was written.
type screen []screenPart

type screenPart struct {
	text   string
	stderr bool
}

func (s screen) print(p *program) error {
	for _, part := range s {
		if part.stderr {
			fmt.Fprint(p.stderr, part.text)
		} else if _, err := io.WriteString(p.stdout, part.text); err != nil {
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
