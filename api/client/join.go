package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/limits"
)

// When writes of chains are joined. A write is sent at once, unless joinOpen requests with such writes are
// open at its address. Then it is queued until one of them ends, and leaves with the whole queue.
const (
	joinOpen = 3
	// joinPatience is how long open requests can keep writes queued. They may be waiting for something that
	// the queued ones do not need.
	joinPatience = 10 * time.Millisecond
)

// How long all writes to an address go alone after joined ones have failed there. The pause doubles with each
// failure, and is the longest at once if the route was refused.
const (
	joinPauseMin = time.Second
	joinPauseMax = time.Minute
)

// joiner joins the concurrent writes of chains to one address.
type joiner struct {
	client *Client
	at     int // index of the address

	mu      sync.Mutex
	open    int       // requests that keep writes queued
	round   int       // grows when the open requests are no longer counted
	started time.Time // of the last request
	queue   []*joinedWrite
	timer   *time.Timer   // ends the wait of the queue; nil: the queue is empty
	pause   time.Duration // after the last failure; 0: the last joined request has worked
	resume  time.Time     // end of that pause
}

// joinedWrite is a write that is queued, or part of a request.
type joinedWrite struct {
	ctx     context.Context // of its caller
	text    []byte          // an api.ChainWrite
	outcome chan outcome    // size 1
}

// outcome is what has become of a joinedWrite.
type outcome struct {
	answer *api.ChainWriteAnswer // nil: its caller must send it alone
	unsure bool                  // without an answer: it may have been applied
}

// mayJoin reports whether nothing in the program could miss the request of a call. A RoundTripper, a cookie jar
// and a trace expect to see each request, with the context of its caller.
func (c *Client) mayJoin(ctx context.Context, k *call) bool {
	if k.chain == "" || ctx.Err() != nil || httptrace.ContextClientTrace(ctx) != nil || c.http.Jar != nil {
		return false
	}
	transport := c.http.Transport
	if transport == nil {
		transport = http.DefaultTransport
	}
	_, standard := transport.(*http.Transport)
	return standard
}

// encodeWrite returns a call as an [api.ChainWrite], or nil if that is large or would not mean the same.
func encodeWrite(k *call, body []byte) []byte {
	if len(body) > limits.JoinedBytes {
		return nil
	}
	write := api.ChainWrite{Method: k.method, Chain: k.chain, Body: string(body)}
	found := 0
	for _, f := range []struct {
		from []string
		to   *string
	}{
		{k.header[api.HeaderIdempotencyKey], &write.Key},
		{k.header["If-Match"], &write.IfMatch},
		{k.header["If-None-Match"], &write.IfNoneMatch},
		{k.query["timeout"], &write.Timeout},
		{k.query["reason"], &write.Reason},
	} {
		if len(f.from) == 1 && isPlain(f.from[0]) {
			*f.to = f.from[0]
			found++
		}
	}
	if found != len(k.header)+len(k.query) || !isPlain(k.chain) {
		return nil
	}
	text, err := json.Marshal(&write)
	if err != nil || len(text) > limits.JoinedBytes {
		return nil
	}
	return text
}

// isPlain reports whether both JSON and a header carry a text unchanged.
func isPlain(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl) && text == strings.TrimSpace(text)
}

// send is like [Client.send], but may join the write with others. If that brings no answer, it sends the write
// alone, with the same key. So no write fails because it was joined.
func (j *joiner) send(ctx context.Context, k *call, body []byte) (*http.Response, error) {
	if round, free := j.enter(); free {
		defer j.leave(round)
		return j.client.sendBytes(ctx, j.at, k, body)
	}
	w := &joinedWrite{ctx: ctx, text: encodeWrite(k, body), outcome: make(chan outcome, 1)}
	if w.text == nil {
		return j.client.sendBytes(ctx, j.at, k, body)
	}
	j.enqueue(w)
	var out outcome
	select {
	case out = <-w.outcome:
	case <-ctx.Done():
		return j.client.received(ctx, j.at, k, nil, ctx.Err())
	}
	if out.answer != nil {
		return j.client.received(ctx, j.at, k, j.response(out.answer), nil)
	}
	resp, err := j.client.sendBytes(ctx, j.at, k, body)
	p, refused := errors.AsType[*api.Problem](err)
	if refused && out.unsure && (p.Code == api.NoLeader || p.Code == api.Overloaded) {
		// These codes would promise that nothing has changed.
		return nil, api.NewProblem(api.OutcomeUnknown, "the write was sent without an answer, and then: %s", p.Detail)
	}
	return resp, err
}

// enter counts a write that is sent at once. It returns false if the write should be queued.
func (j *joiner) enter() (round int, free bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := time.Now()
	if now.Before(j.resume) {
		return -1, true // not counted
	}
	if j.open >= joinOpen {
		return 0, false
	}
	j.open++
	j.started = now
	return j.round, true
}

// leave ends a request that was counted in a round, and sends the queue in its place.
func (j *joiner) leave(round int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if round != j.round {
		return
	}
	j.open--
	if j.open < joinOpen {
		j.flush()
	}
}

// enqueue queues a write, for at most joinPatience.
func (j *joiner) enqueue(w *joinedWrite) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.queue = append(j.queue, w)
	switch {
	case j.open < joinOpen: // a request has ended since enter
		j.flush()
	case j.timer == nil:
		j.timer = time.AfterFunc(joinPatience-time.Since(j.started), j.stopWaiting)
	}
}

// stopWaiting sends the queue, and no longer counts the open requests.
func (j *joiner) stopWaiting() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if time.Since(j.started) < joinPatience && len(j.queue) == 0 {
		return // the queue has just left
	}
	j.round++
	j.open = 0
	j.flush()
}

// flush sends the queued writes whose callers still wait. The caller must hold the lock.
func (j *joiner) flush() {
	if j.timer != nil {
		j.timer.Stop()
		j.timer = nil
	}
	queue := slices.DeleteFunc(j.queue, func(w *joinedWrite) bool { return w.ctx.Err() != nil })
	j.queue = nil
	now := time.Now()
	if len(queue) == 1 || now.Before(j.resume) {
		for _, w := range queue {
			w.outcome <- outcome{}
		}
		return
	}
	round := j.round
	for writes := range slices.Chunk(queue, api.ChainWritesMax) {
		j.open++
		j.started = now
		go func() {
			defer j.leave(round)
			j.carry(writes)
		}()
	}
}

// succeeded records that the address takes joined writes.
func (j *joiner) succeeded() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.pause = 0
}

// failed makes writes go alone for a while, at least for the given time.
func (j *joiner) failed(least time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := time.Now()
	if now.Before(j.resume) && j.pause >= least {
		return // concurrent requests count as one failure
	}
	j.pause = min(max(2*j.pause, least), joinPauseMax)
	j.resume = now.Add(j.pause)
}
