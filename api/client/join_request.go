package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// joinGrace is how long a joined request goes on after one of its callers has given up. Only the end of
// the request makes the node drop a write that is still waiting, as for a leader. The others are then sent alone.
const joinGrace = 100 * time.Millisecond

// answerLineMax limits the answer to one joined write, in bytes.
const answerLineMax = 16 << 20

// carry sends writes in one request, and gives each an outcome. It ends soon after their callers have returned.
func (j *joiner) carry(writes []*joinedWrite) {
	ctx, cancel := context.WithCancel(context.Background()) // the request belongs to no single caller
	defer cancel()
	r := &joinedRequest{writes: writes, left: len(writes), unwatch: make([]func() bool, len(writes))}
	endSoon := func() {
		select {
		case <-time.After(joinGrace):
			cancel()
		case <-ctx.Done():
		}
	}
	for i, w := range writes {
		r.unwatch[i] = context.AfterFunc(w.ctx, endSoon)
	}

	resp, err := j.post(ctx, writes)
	if err != nil {
		j.failed(joinPauseMin)
		r.giveBack(true)
		return
	}
	defer resp.Body.Close()
	switch status := resp.StatusCode; {
	case status == http.StatusOK && strings.HasPrefix(resp.Header.Get("Content-Type"), api.ChainWriteAnswersType):
		r.deliver(resp.Body)
		if r.left == 0 {
			j.succeeded()
		} else if ctx.Err() == nil {
			j.failed(joinPauseMin)
		}
		r.giveBack(true)
	case status >= http.StatusInternalServerError, status == http.StatusTooManyRequests:
		j.failed(joinPauseMin)
		r.giveBack(status != http.StatusTooManyRequests)
	default: // an older node, a proxy that does not pass the route on, or a token that may not write
		j.failed(joinPauseMax)
		r.giveBack(status < http.StatusBadRequest)
	}
	limit := time.AfterFunc(joinGrace, cancel)
	defer limit.Stop()
	_, _ = io.CopyN(io.Discard, resp.Body, problemBytesMax) // so that the connection is kept
}

// post sends an [api.ChainWrites].
func (j *joiner) post(ctx context.Context, writes []*joinedWrite) (*http.Response, error) {
	body := []byte(`{"writes":[`)
	for i, w := range writes {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(body, w.text...)
	}
	body = append(body, "]}"...)
	c := j.client
	target := c.addrs[j.at].String() + "/v1/chains:writes"
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("create the request: %w", err)
	}
	req.Header.Set("Content-Type", "application/json")
	// Each write has its key. The empty header is not sent, but lets net/http replace a connection that was closed.
	req.Header[api.HeaderIdempotencyKey] = []string{}
	c.authorize(req)
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, fmt.Errorf("send joined writes: %w", err)
	}
	return resp, nil
}

// response returns the answer to a joined write as if it had come alone.
func (j *joiner) response(a *api.ChainWriteAnswer) *http.Response {
	header := make(http.Header, len(a.Headers))
	for name, value := range a.Headers {
		header.Set(name, value)
	}
	return &http.Response{
		StatusCode: a.Status, Status: fmt.Sprintf("%d %s", a.Status, http.StatusText(a.Status)),
		Header: header, Body: io.NopCloser(bytes.NewReader(a.Body)), Request: &http.Request{URL: j.client.addrs[j.at]},
	}
}

// joinedRequest tracks which writes of a request have their outcome.
type joinedRequest struct {
	writes  []*joinedWrite // nil once it has its outcome
	unwatch []func() bool  // stops watching the context of a write
	left    int            // writes without an outcome
}

// deliver passes answers on as they arrive, until all have come, or something else than an answer.
func (r *joinedRequest) deliver(body io.Reader) {
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, answerLineMax)
	for r.left > 0 && lines.Scan() {
		a := &api.ChainWriteAnswer{Index: -1}
		if json.Unmarshal(lines.Bytes(), a) != nil || a.Status < http.StatusOK {
			return
		}
		if a.Index < 0 || a.Index >= len(r.writes) || r.writes[a.Index] == nil {
			return
		}
		r.settle(a.Index, outcome{answer: a})
	}
}

// giveBack tells the callers that have no answer to send their writes alone.
func (r *joinedRequest) giveBack(unsure bool) {
	for i, w := range r.writes {
		if w != nil {
			r.settle(i, outcome{unsure: unsure})
		}
	}
}

func (r *joinedRequest) settle(i int, out outcome) {
	r.unwatch[i]()
	r.writes[i].outcome <- out
	r.writes[i] = nil
	r.left--
}
