package backup

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// DefaultWait is long enough for an election, and for a node to be found dead or to restart.
const DefaultWait = 30 * time.Second

// Progress says how far one step has come.
type Progress struct {
	Step              string // such as "saving"
	Done, Total       int    // contents
	Bytes, TotalBytes int64
}

// counter counts the progress of a step. It is safe for concurrent use.
type counter struct {
	mu     sync.Mutex
	now    Progress
	report func(Progress) // may be nil; called with mu held
}

func newCounter(report func(Progress), step string, total int, bytes int64) *counter {
	c := &counter{now: Progress{Step: step, Total: total, TotalBytes: bytes}, report: report}
	c.add(0, 0)
	return c
}

// add adds to the counts. c may be nil.
func (c *counter) add(done int, bytes int64) {
	if c == nil || c.report == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now.Done += done
	c.now.Bytes += bytes
	c.report(c.now)
}

// reader returns a reader that counts its bytes, and fails when ctx ends.
func (c *counter) reader(ctx context.Context, r io.Reader) *countingReader {
	return &countingReader{ctx: ctx, from: r, count: c}
}

type countingReader struct {
	ctx   context.Context
	from  io.Reader
	count *counter
	n     atomic.Int64 // an HTTP transport may still read after its call has failed
}

// Read implements io.Reader.
func (r *countingReader) Read(b []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := r.from.Read(b)
	r.n.Add(int64(n))
	r.count.add(0, int64(n))
	return n, err
}

// undo takes back what has been counted.
func (r *countingReader) undo() { r.count.add(0, -r.n.Swap(0)) }

// each calls do for all items, for at most width at once. It ends with the first error.
func each[T any](ctx context.Context, width int, items []T, do func(context.Context, T) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(width, len(items)) {
		workers.Go(func() {
			for i := next.Add(1); i <= int64(len(items)) && ctx.Err() == nil; i = next.Add(1) {
				if err := do(ctx, items[i-1]); err != nil {
					cancel(err)
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}

// finalError ends all transfers.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// isFinal reports whether no transfer can succeed after err.
func isFinal(err error) bool {
	_, final := errors.AsType[finalError](err)
	p, answered := errors.AsType[*api.Problem](err)
	return final || isLocal(err) || answered && slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotImplemented}, p.Status)
}

func isCode(err error, codes ...api.Code) bool {
	p, ok := errors.AsType[*api.Problem](err)
	return ok && slices.Contains(codes, p.Code)
}

// retryPause is the time between two rounds of transfers.
const retryPause = 500 * time.Millisecond

// transfers moves the contents of chains from or to a cluster in which nodes may fail.
type transfers struct {
	cluster *client.Client
	width   int           // how many run at once
	wait    time.Duration // how long to go on while none succeeds
	// move transfers one content. again is set after the first round.
	move func(ctx context.Context, e *entry, again bool) error
}

// probe returns an error unless the cluster answers and has a leader.
func probe(ctx context.Context, cluster *client.Client) error {
	_, err := cluster.Config(ctx, client.At(api.Linearizable))
	return err
}

// run tries all chains, and then again those that have failed. It returns the chains that have
// never succeeded, sorted by id, or an error if the fault is not that of single chains.
func (t transfers) run(ctx context.Context, todo []*entry) ([]Problem, error) {
	var mu sync.Mutex
	var stalled time.Time // end of the first round that failed since the last success
	for again := false; ; again = true {
		failed, done := map[string]string{}, map[*entry]bool{}
		err := each(ctx, t.width, todo, func(ctx context.Context, e *entry) error {
			err := t.move(ctx, e, again)
			if isFinal(err) {
				return err
			}
			if err != nil && !isCode(err, api.NoLiveCopy, api.TooFewHolders, api.NoSpace) {
				if err := probe(ctx, t.cluster); err != nil {
					return err // each of the other chains would wait for the cluster, too
				}
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed[e.ID] = err.Error()
			} else {
				done[e] = true
			}
			return nil
		})
		todo = slices.DeleteFunc(slices.Clone(todo), func(e *entry) bool { return done[e] })
		if len(done) > 0 || stalled.IsZero() {
			stalled = time.Now()
		}
		if len(todo) == 0 || isFinal(err) || time.Since(stalled) >= t.wait {
			return problems(failed), err
		}
		if err := sleep.For(ctx, retryPause); err != nil {
			return nil, err
		}
	}
}

// problems sorts the reasons of chains.
func problems(why map[string]string) []Problem {
	all := []Problem{}
	for chain, text := range why {
		all = append(all, Problem{chain, text})
	}
	slices.SortFunc(all, func(a, b Problem) int { return strings.Compare(a.Chain, b.Chain) })
	return all
}

// pollEvery is the interval at which a condition is checked.
const pollEvery = 100 * time.Millisecond

// persist calls try until it succeeds, its error is final, or the time is over.
func persist(ctx context.Context, most time.Duration, try func() error) error {
	for until := time.Now().Add(most); ; {
		err := try()
		if err == nil || isFinal(err) || !time.Now().Before(until) {
			return err
		}
		if err := sleep.For(ctx, pollEvery); err != nil {
			return err
		}
	}
}

// sizeOf returns the bytes of the contents.
func sizeOf(all []*entry) (bytes int64) {
	for _, e := range all {
		bytes += e.Size
	}
	return bytes
}
