package consensus

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// instantFuture is the future of an entry that is committed at once.
type instantFuture struct {
	raft.ApplyFuture
	results []fsm.Result
}

func (instantFuture) Error() error    { return nil }
func (f instantFuture) Response() any { return f.results }

// BenchmarkPropose measures the cost of the proposer itself, without log and state
// machine: sixteen callers propose a hundred decisions at a time.
func BenchmarkPropose(b *testing.B) {
	const callers, size = 16, 100
	ops := 0
	p := &proposer{
		onCommit:    func() {},
		apply:       func([]byte, time.Duration) raft.ApplyFuture { return instantFuture{results: make([]fsm.Result, ops)} },
		clusterTime: func() placement.Time { return 1 }, featureLevel: func() int { return 1 },
		notLeaderError: func() error { return ErrStopped },
		wallClock:      time.Now,
		countEntry:     func(n int) { ops = n }, queue: make(chan *proposal, proposalsMax), closed: make(chan struct{}),
	}
	ctx, cancel := context.WithCancel(b.Context())
	var all, running sync.WaitGroup
	running.Go(func() { p.run(ctx) })
	var batch []fsm.Op
	for i := range size {
		batch = append(batch, fsm.Op{Actor: "scheduler", Reason: "first-copy: 0 of 1 copies are there", Body: fsm.NewDecide(placement.Decision{
			Kind: placement.KindAssign, Cause: placement.CauseRepair, Chain: placement.ChainID(fmt.Sprintf("chain-%07d", i)), ChainRevision: 123456, To: "node-0001",
			Mode: placement.PlaceFirst, Reason: placement.Reason{Name: placement.ReasonFirstCopy, Detail: "0 of 1 copies are there"},
		})})
	}
	calls := make(chan struct{})
	for range callers {
		all.Go(func() {
			for range calls {
				if results, err := p.propose(ctx, Fence{}, batch...); err != nil || len(results) != size {
					b.Error(len(results), err)
				}
			}
		})
	}
	b.ReportAllocs()
	for b.Loop() {
		calls <- struct{}{}
	}
	close(calls)
	all.Wait()
	b.ReportMetric(float64(size)*float64(b.N)/b.Elapsed().Seconds(), "operations/s")
	cancel()
	running.Wait()
}
