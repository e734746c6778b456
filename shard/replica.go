package shard

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of a replica.
const (
	retryMin      = 5 * time.Millisecond // a new primary attaches its replicas a moment after they begin to follow
	retryMax      = 500 * time.Millisecond
	answerTimeout = fetchWait + 10*time.Second
	readTimeout   = time.Minute               // for more bytes of an answer
	laggingAfter  = fetchWait + 3*time.Second // for which no fetch has succeeded
	stopWaitMin   = 100 * time.Millisecond
	warnAfter     = 5 * time.Second // for which the primary has not been reached
)

// errStore marks the errors of this machine. They fail the steps, so that another copy is made. An error of the
// primary or the network is only a warning, because this copy may be the one that must take over.
var errStore = errors.New("cannot store the primary's changes")

// replica is a copy that follows one primary.
type replica struct {
	copy    *localCopy
	primary string
	token   placement.Token
	from    *placement.Position // where the primary began; nil = unknown
	ctx     context.Context
	cancel  context.CancelFunc
	tried   chan struct{} // closed after the first fetch
	done    chan struct{}

	refilling atomic.Pointer[refill]
	turn      *refillQueue // in which it is this copy's turn; nil = none
	spools    bool         // the next full copy goes through a file

	mu      sync.Mutex
	failure error // of the last fetch
	worked  time.Time
}

func startReplica(c *localCopy, step holder.Step) *replica {
	r := &replica{
		copy: c, primary: step.Primary, token: step.Token, from: step.From, failure: c.failure, worked: time.Now(),
		tried: make(chan struct{}), done: make(chan struct{}),
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	go r.run(c.former)
	return r
}

func (r *replica) follows(step holder.Step) bool {
	return r.token == step.Token && r.primary == step.Primary && r.ctx.Err() == nil
}

// stop ends the fetches. It waits for a Receive, unless the replica lags.
//
// A failover may need this copy's seal, and a long catch-up must neither delay that nor be cut short. The position
// before the catch-up is a valid seal, because the replica has confirmed nothing beyond it, and now never will. If
// the copy is chosen for that position and then has another, it gives the chain back.
func (r *replica) stop(ctx context.Context) error {
	r.cancel()
	r.mu.Lock()
	lagging := r.worked.Add(laggingAfter)
	r.mu.Unlock()
	select {
	case <-r.done:
	case <-time.After(max(time.Until(lagging), stopWaitMin)):
	case <-ctx.Done():
		return fmt.Errorf("a call of the store has not returned: %w", ctx.Err())
	}
	return nil
}

// wait returns when a stopped replica no longer uses the store. r may be nil.
func (r *replica) wait() {
	if r != nil {
		<-r.done
	}
}

func (r *replica) lastFailure() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failure
}

// check adds to the health of the copy, and returns an error while its store fails.
func (r *replica) check(ctx context.Context, health *holder.Health) error {
	if errors.Is(r.copy.failure, errStore) { // a seal follows each failed step, and would end every new attempt
		select {
		case <-r.tried:
		case <-ctx.Done():
		}
	}
	health.Progress = r.copy.progress.Load()
	f := r.refilling.Load()
	if f != nil && f.waiting.Load() {
		health.Progress += f.queue.bytes.Load() // a copy without progress is given up
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(r.failure, errStore) {
		return r.failure
	}
	switch {
	case health.Warning != "" || time.Since(r.worked) < warnAfter:
	case f != nil && f.replaces:
		health.Warning = f.describe()
	case r.failure != nil && (f == nil || time.Since(f.began) < warnAfter):
		health.Warning = fmt.Sprintf("cannot follow http://%s%s: %v", r.primary, Path, r.failure)
	}
	return nil
}

func (r *replica) run(former *replica) {
	defer close(r.done)
	tried := sync.OnceFunc(func() { close(r.tried) })
	former.wait()
	r.copy.senders.Wait()
	for pause := time.Duration(0); ; {
		err := r.fetch()
		for errors.Is(err, errQueued) {
			err = r.fetch()
		}
		r.endTurn()
		if r.ctx.Err() != nil {
			return
		}
		r.mu.Lock()
		r.failure = err
		if err == nil {
			r.worked = time.Now()
		}
		r.mu.Unlock()
		tried()
		if err == nil {
			pause = 0
			continue
		}
		pause = min(max(2*pause, retryMin), retryMax)
		if sleep.For(r.ctx, pause) != nil {
			return
		}
	}
}

// fetch confirms the position of the store, and stores what the primary has written since.
func (r *replica) fetch() error {
	c := r.copy
	at, err := c.read()
	if err := cmp.Or(err, c.checkRoom()); err != nil {
		return fmt.Errorf("%w: %w", errStore, err)
	}
	ctx, cancel := context.WithCancelCause(r.ctx)
	defer cancel(nil)
	silence := time.AfterFunc(answerTimeout, func() { cancel(os.ErrDeadlineExceeded) })
	defer silence.Stop()
	body, _ := json.Marshal(fetch{
		Chain: c.Chain, ID: c.ID, Node: placement.NodeID(c.set.cfg.Node), Leads: r.token,
		Token: at.Token, Offset: at.Offset, Sound: c.set.disk.sound(),
	})
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+r.primary+Path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	c.set.cfg.authenticate(req.Header)
	resp, err := c.set.cfg.Transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	since, err := strconv.ParseUint(resp.Header.Get(headerSince), 10, 64)
	if err != nil {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 100))
		return fmt.Errorf("the answer is %s: %s", resp.Status, bytes.TrimSpace(text))
	}
	if resp.StatusCode == http.StatusNoContent {
		return nil
	}
	if err := r.receive(&answer{resp: resp, silence: silence}, since); err != nil {
		return err
	}
	if at.Token != r.token {
		r.saveHistory(resp.Header.Get(headerHistory))
	}
	return nil
}

// receive stores the primary's changes after an offset.
func (r *replica) receive(a *answer, since uint64) error {
	err := a.readHead()
	if err != nil {
		return err
	}
	if since == 0 {
		err = r.refill(a)
	} else {
		err = r.copy.spool(a, a.stream(), func(in io.Reader) error { return r.receiveInPlace(in, since) })
	}
	if a.err != nil {
		return a.err
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errStore, err)
	}
	r.copy.progress.Store(0)
	r.copy.noRoom.Store(nil)
	return nil
}

// saveHistory keeps the history that the primary has sent. A primary of release 0.5.0 sends none.
func (r *replica) saveHistory(sent string) {
	if sent != "" {
		parseHistory(sent).save(r.copy.dir)
	} else if r.from != nil {
		loadHistory(r.copy.dir).extend(r.token, *r.from).save(r.copy.dir)
	}
}
