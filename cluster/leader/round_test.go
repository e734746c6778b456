package leader

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
)

// stuckLog commits nothing, while its term goes on.
type stuckLog struct{ raftTerm }

func (stuckLog) Propose(ctx context.Context, _ consensus.Fence, _ ...fsm.Op) ([]fsm.Result, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// An entry of a round that times out must be logged. One that ends with its term must not.
func TestPassLogsTimeout(t *testing.T) {
	for lasts, want := range map[time.Duration]int{proposeTimeout / 2: 0, 2 * proposeTimeout: 1} {
		synctest.Test(t, func(t *testing.T) {
			var out bytes.Buffer
			term := &leadership{
				Config:   &Config{Logger: hclog.New(&hclog.LoggerOptions{Output: &out})},
				raft:     stuckLog{},
				clock:    newClock(func() time.Duration { return 0 }, 0),
				watchdog: new(watchdog),
			}
			term.reconciler = reconcile.New(reconcile.Config{Clock: term.clock.readWithLastPause})
			ctx, cancel := context.WithTimeout(t.Context(), lasts)
			defer cancel()
			term.commit(ctx, new(reconcile.Proposal))
			if got := strings.Count(out.String(), "a proposal of the leader failed"); got != want {
				t.Errorf("a term of %v has logged %d failures, want %d: %s", lasts, got, want, &out)
			}
		})
	}
}
