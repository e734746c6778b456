package consensus

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
)

// errDenied is the error for reads on a node that is not the leader.
var errDenied = errors.New("denied")

// prover returns the verifier of a leader in term 7 with the given number of other
// voters, whose answers come from answer. stop ends it.
func prover(
	t *testing.T, others int, self bool, answer func(ctx context.Context, id string) (uint64, error),
) (p *leadershipVerifier, stop func()) {
	t.Helper()
	var servers []raft.Server
	for i := range others {
		servers = append(servers, raft.Server{ID: raft.ServerID(strconv.Itoa(i))})
	}
	p = &leadershipVerifier{
		voters:         func() ([]raft.Server, bool) { return servers, self },
		isLeader:       func() bool { return true },
		fetchTerm:      func(ctx context.Context, v raft.Server) (uint64, error) { return answer(ctx, string(v.ID)) },
		notLeaderError: func() error { return errDenied },
		ownTerm:        7, queue: make(chan chan error, queuedReadsMax), closed: make(chan struct{}),
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.run(ctx)
	}()
	return p, func() { cancel(); <-done }
}

// Leadership must be confirmed when a majority of the voters knows no later term,
// whatever the others do, and denied as soon as one knows a later term or no majority is
// left. Voters are down (-), silent (.), or in the given term.
func TestVerifier(t *testing.T) {
	for _, c := range []struct {
		others string
		self   bool
		holds  bool
	}{
		{"", true, true}, // the only voter
		{"7", true, true},
		{"-", true, false},
		{"7-", true, true},
		{".7", true, true},
		{"6.", true, true}, // in an earlier term, so it has not voted in a later one
		{"--", true, false},
		{"8.", true, false},
		{"77--", true, true},
		{"7---", true, false},
		{"7-..", true, false},
		{"7", false, true}, // a leader that is no longer a voter
		{"7-", false, false},
		{"77-", false, true},
	} {
		t.Run(fmt.Sprintf("%q %v", c.others, c.self), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, stop := prover(t, len(c.others), c.self, func(ctx context.Context, id string) (uint64, error) {
					var at int
					fmt.Sscan(id, &at)
					switch b := c.others[at]; b {
					case '.':
						<-ctx.Done()
						return 0, ctx.Err()
					case '-':
						return 0, errors.New("down")
					default:
						return uint64(b - '0'), nil
					}
				})
				defer stop()
				err := p.confirm(t.Context())
				if c.holds && err != nil || !c.holds && !errors.Is(err, errDenied) {
					t.Errorf("got %v, want proved: %v", err, c.holds)
				}
			})
		})
	}
}

// A read that starts during a round must not be confirmed by that round, because earlier
// answers say nothing about the present. The voter enters a later term before its first
// answer arrives.
func TestConfirmationIsNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		p, stop := prover(t, 1, true, func(context.Context, string) (uint64, error) {
			asked++
			term := uint64(6 + asked)
			time.Sleep(time.Second)
			return term, nil
		})
		defer stop()
		early, late := make(chan error, 1), make(chan error, 1)
		go func() { early <- p.confirm(t.Context()) }()
		synctest.Wait()
		go func() { late <- p.confirm(t.Context()) }()
		if err := <-early; err != nil {
			t.Errorf("the read that was there first: %v", err)
		}
		if err := <-late; !errors.Is(err, errDenied) {
			t.Errorf("the read that came in between: %v, want it denied", err)
		}
	})
}

// A voter that is a little slower than the majority must finish its calls, because a canceled one costs its stream.
// One that is silent must get few. Neither may delay a read.
func TestVerifierSparesSlowVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		takes := map[string]time.Duration{
			"0": time.Millisecond, "1": time.Millisecond, "2": 3 * time.Millisecond, "3": time.Hour,
		}
		canceled := map[string]*atomic.Int64{"0": {}, "1": {}, "2": {}, "3": {}}
		p, stop := prover(t, len(takes), true, func(ctx context.Context, id string) (uint64, error) {
			if !wait.Sleep(ctx, takes[id]) {
				canceled[id].Add(1)
			}
			return 7, ctx.Err()
		})
		defer stop()
		began := time.Now()
		for range 1000 {
			if err := p.confirm(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		took, slow, silent := time.Since(began), canceled["2"].Load(), canceled["3"].Load()
		if took > time.Second || slow > 0 || silent > int64(took/stragglerWait) {
			t.Errorf("the reads took %v; canceled calls: %d of the slow voter, %d of the silent one", took, slow, silent)
		}
	})
}

// When the term ends, waiting reads must be denied. A read whose context ends must return
// that error.
func TestVerifierEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, stop := prover(t, 2, true, func(ctx context.Context, _ string) (uint64, error) {
			<-ctx.Done()
			return 0, ctx.Err()
		})
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := p.confirm(short); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a read of one second: %v", err)
		}
		waits := make(chan error, 1)
		go func() { waits <- p.confirm(t.Context()) }()
		synctest.Wait()
		stop()
		if err := <-waits; !errors.Is(err, errDenied) {
			t.Errorf("a read at the end of the term: %v, want it denied", err)
		}
		if err := p.confirm(t.Context()); !errors.Is(err, errDenied) {
			t.Errorf("a read after the term: %v, want it denied", err)
		}
	})
}
