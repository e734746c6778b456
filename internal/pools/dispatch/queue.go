package dispatch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/pools/pace"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
)

// Times and sizes of the calls to the leader.
const (
	batchEvery  = 100 * time.Millisecond // how long a request may wait for others
	retryAfter  = 50 * time.Millisecond  // a failed call, unless the leader changes earlier
	callTimeout = 3 * time.Second
	// patience is how long a request waits for the leader's word and a state that is as new.
	patience = 5 * time.Second

	batchItems = 4096
	batchBytes = 1 << 20 // by [ticket.bytes]
)

// ticket is an item on its way to the leader. With neither sync nor use, it only asks for a state
// that is as new as the leader's.
type ticket struct {
	sync *sessions.Sync
	use  *sessions.Use

	gone    atomic.Bool   // nobody waits for it any more
	granted atomic.Bool   // the leader has answered
	done    chan struct{} // closed when the local state has reached the answer, which is then set
	answer  *sessions.Answer
	verdict sessions.Verdict
}

// bytes returns an upper bound of the encoded size. JSON may take six bytes for one of a text.
func (t *ticket) bytes() int {
	const item = 200
	const fixed = 512
	switch {
	case t.use != nil:
		return item + 6*len(t.use.Key)
	case t.sync == nil:
		return 0
	case t.sync.Join == nil:
		items := len(t.sync.Released) + len(t.sync.Worked) + len(t.sync.Lapsed) + len(t.sync.Loads)
		return fixed + t.textBytes() + item*items
	}
	join := t.sync.Join
	text := len(join.Name) + len(join.Address) + len(join.Zone)
	for _, l := range join.Labels {
		text += len(l.Key) + len(l.Value) + 4
	}
	return fixed + t.textBytes() + 6*text
}

func (t *ticket) textBytes() int {
	if t.sync.NotReady == nil {
		return 6 * len(t.sync.Failure)
	}
	return 6 * (len(t.sync.Failure) + len(*t.sync.NotReady))
}

// queue sends tickets to the leader, with one call at a time, so those that arrive meanwhile share
// the next one.
type queue struct {
	node     Node
	began    time.Time
	usage    pace.Usage    // nil = the queue does not report processor time
	capacity int           // 0 = only the API limits it
	arrived  chan struct{} // size 1: the queue is no longer empty
	urgent   chan struct{} // size 1: a ticket cannot wait for others

	mu      sync.Mutex
	tickets []*ticket
	since   time.Time // arrival of the first one
	failure error     // of the last call
	delay   pace.Delay
	reserve pace.Reserve
}

func newQueue(node Node, capacity int) *queue {
	return &queue{
		node: node, began: time.Now(), capacity: capacity,
		arrived: make(chan struct{}, 1), urgent: make(chan struct{}, 1),
	}
}

// add queues a ticket. It returns false if the queue is full.
func (q *queue) add(t *ticket) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.capacity > 0 && len(q.tickets) >= q.capacity {
		return false
	}
	if q.tickets = append(q.tickets, t); len(q.tickets) == 1 {
		q.since = time.Now()
		signal(q.arrived)
	}
	return true
}

// run sends batches until ctx ends. No timer runs while the queue is empty.
func (q *queue) run(ctx context.Context) {
	var lagging sync.WaitGroup
	for q.due(ctx) {
		tickets, changed := q.take(), q.node.LeaderChanged()
		if len(tickets) == 0 {
			continue
		}
		sent := time.Now()
		answer, err := q.call(ctx, tickets, changed)
		q.mu.Lock()
		if q.failure = err; err != nil { // the whole batch is sent again, to whoever leads then
			q.tickets, q.since = append(tickets, q.tickets...), time.Time{}
		}
		q.mu.Unlock()
		if err == nil {
			lagging.Go(func() { q.deliver(ctx, tickets, answer, sent) })
			continue
		}
		select {
		case <-changed:
		case <-time.After(retryAfter):
		case <-ctx.Done():
		}
	}
	lagging.Wait()
}

// due waits until a batch must be sent. It returns false when ctx ends.
func (q *queue) due(ctx context.Context) bool {
	for ctx.Err() == nil {
		var tick <-chan time.Time
		q.mu.Lock()
		if len(q.tickets) > 0 {
			// Servers whose clocks agree call at the same moments, and so share a confirmation.
			early := q.since.Sub(q.since.Truncate(batchEvery))
			tick = time.After(batchEvery - early - time.Since(q.since))
		}
		q.mu.Unlock()
		select {
		case <-q.urgent:
			return true
		case <-tick:
			return true
		case <-q.arrived:
		case <-ctx.Done():
		}
	}
	return false
}

// take removes the tickets of the next batch. The rest is due at once.
func (q *queue) take() []*ticket {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := slices.DeleteFunc(q.tickets, func(t *ticket) bool { return t.gone.Load() })
	n := 0
	for size := 0; n < min(len(all), batchItems) && size < batchBytes; n++ {
		size += all[n].bytes()
	}
	q.tickets, q.since = slices.Clone(all[n:]), time.Time{}
	return all[:n]
}

// call sends one batch. It gives up when the leader changes, because the old one may never answer
// (docs/internals/rules.md#w14).
func (q *queue) call(ctx context.Context, tickets []*ticket, changed <-chan struct{}) (*sessions.Answer, error) {
	q.mu.Lock()
	batch := sessions.Batch{Delay: q.delay.Get(time.Since(q.began))}
	batch.Busy = q.usage != nil && q.reserve.Short(time.Since(q.began), q.usage)
	q.mu.Unlock()
	for _, t := range tickets {
		if t.sync != nil {
			batch.Syncs = append(batch.Syncs, *t.sync)
		} else if t.use != nil {
			batch.Uses = append(batch.Uses, *t.use)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		select {
		case <-changed:
			cancel()
		case <-ctx.Done():
		}
	})
	answer, err := q.node.SyncWorkers(ctx, batch)
	if err == nil && (len(answer.Syncs) != len(batch.Syncs) || len(answer.Uses) != len(batch.Uses)) {
		err = errors.New("the leader has not answered each item of a batch")
	}
	return &answer, err
}

// deliver hands out the verdicts once the local state has reached the answer
// (docs/internals/rules.md#w2). If that takes too long, the requests have given up.
func (q *queue) deliver(ctx context.Context, tickets []*ticket, answer *sessions.Answer, sent time.Time) {
	syncs, uses := answer.Syncs, answer.Uses
	for _, t := range tickets {
		if t.sync != nil {
			t.verdict, syncs = syncs[0], syncs[1:]
		} else if t.use != nil {
			t.verdict, uses = uses[0], uses[1:]
		}
		t.answer = answer
		t.granted.Store(true)
	}
	defer func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.delay.Add(time.Since(q.began), time.Since(sent), answer.TTL)
	}()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for view := q.node.View(); view.Index < answer.Index; view = q.node.View() {
		select {
		case <-view.Next():
		case <-ctx.Done():
			return
		}
	}
	for _, t := range tickets {
		close(t.done)
	}
}

// whyNotDone returns the error for a ticket that has waited in vain.
func (q *queue) whyNotDone(t *ticket) error {
	if t.granted.Load() {
		return api.NewProblem(api.NotReady, "this server is behind the leader, at index %d of %d: ask another one",
			q.node.View().Index, t.answer.Index)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	why := ""
	if q.failure != nil {
		why = fmt.Sprintf(" (%v)", q.failure)
	}
	return api.NewProblem(api.NoLeader, "no leader has confirmed the request in time%s: retry, or ask another server", why)
}

// submit returns once the leader has accepted a ticket and the local state is as new as its answer.
// The ticket is sent at once if it is urgent, or when changed is signalled.
func (d *Dispatcher) submit(ctx context.Context, q *queue, t *ticket, urgent bool, changed <-chan struct{}) error {
	t.done = make(chan struct{})
	if !q.add(t) {
		return api.NewProblem(api.Overloaded, "%d workers are waiting to join at this server: retry in a moment", q.capacity)
	}
	defer t.gone.Store(true)
	limit := time.NewTimer(patience)
	defer limit.Stop()
	for {
		if urgent {
			signal(q.urgent)
		}
		select {
		case <-t.done:
			if v := t.verdict; v.Code != "" {
				return api.NewProblem(api.Code(v.Code), "%s", v.Detail)
			}
			return nil
		case <-changed:
			urgent = !t.granted.Load()
		case <-limit.C:
			return q.whyNotDone(t)
		case <-ctx.Done():
			return q.whyNotDone(t)
		case <-d.stopped:
			return stopping()
		}
	}
}
