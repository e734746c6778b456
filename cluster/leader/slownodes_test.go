package leader

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/verdict"
)

// stuckTerm commits nothing, and records when the lead is handed over.
type stuckTerm struct {
	stuckLog
	handedOver time.Time
}

func (*stuckTerm) Servers() []raft.Server { return nil }

func (s *stuckTerm) TransferAmong(context.Context, []raft.Server) error {
	s.handedOver = time.Now()
	return nil
}

// A leader whose round stalls while it waits for the commit of conditions must hand over as soon as that wait ends.
// The next verdict would first wait for the same commit again.
func TestHandOverFollowsSlowCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck := new(stuckTerm)
		term := &leadership{Config: &Config{Logger: hclog.NewNullLogger()}, raft: stuck, watchdog: new(watchdog)}
		term.slowDetector = verdict.NewExaminer(verdict.Config{
			Now:     time.Now,
			Servers: func() []verdict.Server { return nil },
			Guessed: new(time.Time),
		})
		time.AfterFunc(proposeTimeout/2, func() { term.watchdog.mainLoop.addElapsed(stallAfter) })
		want := time.Now().Add(proposeTimeout)
		view := fsm.New().View()
		var calls sync.WaitGroup
		term.actOnSlowNodes(t.Context(), view, verdict.Verdict{Ops: []fsm.Op{{Body: new(fsm.SetCondition)}}}, &calls)
		calls.Wait()
		if !stuck.handedOver.Equal(want) {
			t.Errorf("the lead was handed over at %v, want %v", stuck.handedOver, want)
		}
	})
}
