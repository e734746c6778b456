package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// slowLog simulates raft for a proposer: each entry is applied to a state machine after a
// delay, or fails.
type slowLog struct {
	mu      sync.Mutex
	machine *fsm.Machine
	entries []int // number of operations in each entry
	largest int   // bytes
	fail    error
}

type slowFuture struct {
	raft.ApplyFuture
	log      *slowLog
	index    int
	data     []byte
	err      error
	response any
}

func (l *slowLog) apply(data []byte, _ time.Duration) raft.ApplyFuture {
	l.mu.Lock()
	defer l.mu.Unlock()
	batch, err := fsm.DecodeBatch(data)
	if err != nil {
		panic(err)
	}
	l.entries = append(l.entries, len(batch.Ops))
	l.largest = max(l.largest, len(data))
	f := &slowFuture{log: l, data: data, err: l.fail, index: len(l.entries)}
	if f.err == nil {
		f.response, _ = l.machine.Apply(uint64(f.index), 1, data)
	}
	return f
}

func (f *slowFuture) Error() error {
	time.Sleep(10 * time.Millisecond)
	return f.err
}

func (f *slowFuture) Response() any { return f.response }

// proposing runs a proposer over a slowLog in a bubble.
func proposing(t *testing.T, scenario func(*proposer, *slowLog, context.CancelFunc)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{machine: fsm.New()}
		p := &proposer{
			onCommit: func() {},
			apply:    log.apply, clusterTime: func() placement.Time { return 1 }, wallClock: time.Now,
			featureLevel:   func() int { return 1 },
			notLeaderError: func() error { return &rpc.NotLeaderError{} }, countEntry: func(int) {},
			queue: make(chan *proposal, proposalsMax), closed: make(chan struct{}),
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); p.run(ctx) }()
		if _, err := p.propose(ctx, Fence{}, fsm.Op{Body: &fsm.Genesis{ClusterID: "c", Name: "n", Lineage: "l"}}); err != nil {
			t.Fatal(err)
		}
		scenario(p, log, cancel)
		cancel()
		<-done
	})
}

func put(id string) fsm.Op {
	return fsm.Op{Actor: "test", Body: fsm.NewPutChain(placement.ChainID(id), placement.Spec{Desired: 1, Weight: 1e6, Policy: placement.PolicyEager})}
}

// Operations proposed concurrently must share entries within the limits, and each caller
// must get the results of its own operations.
func TestCoalescing(t *testing.T) {
	proposing(t, func(p *proposer, log *slowLog, _ context.CancelFunc) {
		var callers sync.WaitGroup
		for i := range 2000 {
			callers.Go(func() {
				id := fmt.Sprintf("c%04d", i)
				results, err := p.propose(context.Background(), Fence{}, put(id), put(id))
				if err != nil || len(results) != 2 || results[0].Chain == nil || string(results[0].Chain.ID) != id || !results[0].Created || results[1].Created {
					t.Errorf("caller %d: got %v, %v", i, results, err)
				}
			})
		}
		callers.Wait()
		if len(log.entries) > 40 {
			t.Errorf("4000 operations took %d entries", len(log.entries))
		}
		for _, ops := range log.entries {
			if ops > fsm.BatchOpsMax {
				t.Errorf("an entry has %d operations", ops)
			}
		}
		if log.largest > fsm.BatchBytesMax {
			t.Errorf("an entry has %d bytes", log.largest)
		}
	})
}

// A batch with a fence must have its own entry. A batch that is too large must be refused
// before it is proposed.
func TestFenceAndLimits(t *testing.T) {
	proposing(t, func(p *proposer, log *slowLog, _ context.CancelFunc) {
		var callers sync.WaitGroup
		for i := range 50 {
			callers.Go(func() {
				f := Fence{}
				if i%5 == 0 {
					f = Fence{Term: 1}
				}
				if _, err := p.propose(context.Background(), f, put(fmt.Sprintf("c%d", i)), put("x"), put("y")); err != nil {
					t.Error(err)
				}
			})
		}
		callers.Wait()
		alone := 0
		for _, ops := range log.entries {
			if ops == 3 {
				alone++
			}
		}
		if alone < 10 {
			t.Errorf("only %d of 10 fenced batches are alone in their entry: %v", alone, log.entries)
		}
		before := len(log.entries)
		_, err := p.propose(context.Background(), Fence{}, make([]fsm.Op, 0)...)
		if err != nil || len(log.entries) != before+1 {
			t.Errorf("a tick: %v, %d entries more", err, len(log.entries)-before)
		}
		var large []fsm.Op
		for i := range fsm.BatchOpsMax + 1 {
			large = append(large, put(strconv.Itoa(i)))
		}
		_, err = p.propose(context.Background(), Fence{}, large...)
		if refused, ok := errors.AsType[*rpc.RefusedError](err); !ok || refused.Code != placement.Invalid {
			t.Errorf("513 operations: got %v", err)
		}
	})
}

// For every error of raft, the caller must learn correctly whether its operations may
// have been applied.
func TestErrorsOfRaft(t *testing.T) {
	for _, c := range []struct {
		raft error
		want string
	}{
		{raft.ErrNotLeader, "no"},
		{raft.ErrLeadershipTransferInProgress, "no"},
		{raft.ErrEnqueueTimeout, "no"},
		{raft.ErrAbortedByRestore, "aborted"},
		{raft.ErrLeadershipLost, "unknown"},
		{raft.ErrRaftShutdown, "unknown"},
		{errors.New("anything else"), "unknown"},
	} {
		t.Run(c.raft.Error(), func(t *testing.T) {
			proposing(t, func(p *proposer, log *slowLog, _ context.CancelFunc) {
				log.mu.Lock()
				log.fail = c.raft
				log.mu.Unlock()
				_, err := p.propose(context.Background(), Fence{}, put("a"))
				got := "no"
				if _, not := errors.AsType[*rpc.NotLeaderError](err); !not {
					got = "other"
				}
				if errors.Is(err, ErrOutcomeUnknown) {
					got = "unknown"
				}
				if errors.Is(err, ErrAborted) {
					got = "aborted"
				}
				if got != c.want {
					t.Errorf("got %s (%v), want %s", got, err, c.want)
				}
			})
		})
	}
}

// When a term ends, no caller may be left waiting: operations in flight get their
// results, and all others are refused.
func TestProposerEnds(t *testing.T) {
	proposing(t, func(p *proposer, log *slowLog, end context.CancelFunc) {
		var callers sync.WaitGroup
		var mu sync.Mutex
		applied, denied := 0, 0
		for i := range 1000 {
			callers.Go(func() {
				time.Sleep(time.Duration(i) * 50 * time.Microsecond)
				_, err := p.propose(context.Background(), Fence{}, put(fmt.Sprintf("c%d", i)))
				mu.Lock()
				defer mu.Unlock()
				if _, not := errors.AsType[*rpc.NotLeaderError](err); not {
					denied++
				} else if err == nil {
					applied++
				} else {
					t.Error(err)
				}
			})
		}
		time.Sleep(20 * time.Millisecond)
		end()
		callers.Wait()
		if got := log.machine.View().Chains.Len(); got != applied || applied == 0 || denied == 0 {
			t.Errorf("%d chains exist, %d callers were told so, %d were denied", got, applied, denied)
		}
	})
}

// A proposer whose term has ended must send nothing more. The term ends while one entry is in
// flight and the next one, which has a fence, is already chosen.
func TestEndedProposerSendsNothing(t *testing.T) {
	proposing(t, func(p *proposer, log *slowLog, end context.CancelFunc) {
		var callers sync.WaitGroup
		for i, f := range []Fence{{}, {}, {Term: 1}} {
			callers.Go(func() { _, _ = p.propose(context.Background(), f, put(strconv.Itoa(i))) })
			synctest.Wait()
		}
		time.Sleep(11 * time.Millisecond) // the second entry is in flight
		end()
		callers.Wait()
		if want := []int{1, 1, 1}; !slices.Equal(log.entries, want) { // the first one founds the cluster
			t.Errorf("the entries have %v operations, want %v", log.entries, want)
		}
	})
}
