package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
)

// Waits between two rounds over the addresses.
const (
	backoffMin = 20 * time.Millisecond
	backoffMax = time.Second
)

// problemBytesMax limits what is read of an error answer.
const problemBytesMax = 64 << 10

// do sends a call, with retries, and decodes the answer into out unless that is nil.
func (c *Client) do(ctx context.Context, k *call, out any) error {
	body := k.raw
	if k.body != nil {
		var err error
		if body, err = json.Marshal(k.body); err != nil {
			return fmt.Errorf("encode the request: %w", err)
		}
	}
	if k.method != http.MethodGet && k.header.Get(api.HeaderIdempotencyKey) == "" {
		k.header.Set(api.HeaderIdempotencyKey, NewKey())
	}
	forwarded := false
	try := func(ctx context.Context, at int) error {
		ctx, cancel := context.WithTimeoutCause(ctx, k.timeout, &silence{c.addrs[at].Host, k.timeout})
		defer cancel()
		resp, err := c.sendBytes(ctx, at, k, body)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		k.meta.fill(resp)
		forwarded = resp.Header.Get(api.HeaderForwarded) != ""
		if out == nil {
			return nil
		}
		return k.decode(resp.Body, c.addrs[at].Host, out)
	}
	switch {
	case k.once:
		return c.tryOne(ctx, k, int(c.first.Load()), try)
	case k.method == http.MethodGet:
		return c.tryAll(ctx, k, try)
	}
	err := c.tryLeaderFirst(ctx, k, try)
	if err == nil {
		c.noteWrite(ctx, forwarded)
	}
	return err
}

// silence is the cause for which a call has given up on a node.
type silence struct {
	host  string
	after time.Duration
}

func (s *silence) Error() string { return fmt.Sprintf("%s did not answer within %v", s.host, s.after) }

// decode reads an answer of limited size.
func (c *call) decode(body io.Reader, from string, out any) error {
	limited := &io.LimitedReader{R: body, N: c.answerMax}
	err := json.NewDecoder(limited).Decode(out)
	switch {
	case err == nil:
		return nil
	case limited.N == 0:
		return &permanent{fmt.Errorf("the answer of %s exceeds %d bytes: check that it is a Holdfast node", from, c.answerMax)}
	}
	return &unanswered{fmt.Errorf("read the answer of %s: %w", from, err)}
}

// unanswered wraps errors without a complete answer. The call is tried again.
type unanswered struct{ err error }

func (u *unanswered) Error() string { return u.err.Error() }
func (u *unanswered) Unwrap() error { return u.err }

// retryable reports whether the call may be tried again after err.
func retryable(err error) bool {
	var f *permanent
	var u *unanswered
	var p *api.Problem
	switch {
	case errors.As(err, &f):
		return false
	case errors.As(err, &u):
		return true
	case errors.As(err, &p) && p.Code == api.Internal: // a proxy that does not reach its node?
		return p.Status >= http.StatusBadGateway && p.Status <= http.StatusGatewayTimeout
	case errors.As(err, &p):
		return p.Code == api.NoLeader || p.Code == api.NotReady || p.Code == api.OutcomeUnknown || p.Code == api.Overloaded
	}
	return false
}

// attempt sends a call to one address.
type attempt func(ctx context.Context, at int) error

// tryOne makes one attempt, and takes the preference from the address if its node has failed. A caller's cancel says
// nothing about the node. Neither does a deadline that ends while the node may still wait, as it does in a watch.
// In both cases, the next request checks the node sooner; see [Client.shorten].
func (c *Client) tryOne(ctx context.Context, k *call, at int, try attempt) error {
	if ctx.Err() != nil { // the caller has not waited for the node at all
		return try(ctx, at)
	}
	began := time.Now()
	isHurried := c.patience.Load() != 0
	err := try(ctx, at)
	deadline, _ := ctx.Deadline()
	overdue := errors.Is(ctx.Err(), context.DeadlineExceeded) && deadline.After(began.Add(k.wait))
	gaveUp := err != nil && ctx.Err() != nil && !overdue
	var patience time.Duration
	if gaveUp && !k.once && len(c.addrs) > 1 { // a sync is sent once, and workers cancel those as a routine
		patience = time.Since(began)
		if !isHurried {
			patience = max(patience, firstPatienceMin)
		}
	}
	c.patience.Store(int64(patience))
	if err != nil && retryable(err) && (ctx.Err() == nil || overdue) {
		c.demote(at)
		if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != api.Overloaded { // new connections add load
			c.avoid(k)
		}
	}
	return err
}

// tryAll tries the addresses in turn, with growing pauses between the rounds, until try
// succeeds, fails permanently, or the time is over.
func (c *Client) tryAll(ctx context.Context, k *call, try attempt) error {
	until := time.Now().Add(c.retry)
	backoff := backoffMin
	for {
		var err, best error // prefer the error of a node that answered
		tried := make([]bool, len(c.addrs))
		for range c.addrs {
			at := int(c.first.Load()) // a check, or another call, may have found a better one meanwhile
			for tried[at] {
				at = (at + 1) % len(c.addrs)
			}
			tried[at] = true
			if err = c.tryOne(ctx, k, at, try); err == nil || !retryable(err) {
				c.first.Store(int64(at))
				return err
			}
			if ctx.Err() != nil {
				return ended(ctx, err)
			}
			if _, silent := errors.AsType[*unanswered](err); !silent || best == nil {
				best = err
			}
		}
		if len(c.addrs) == 1 && errors.Is(err, errLeft) { // the round goes on, at another node behind the address
			k.leaves++
			continue
		}
		if trust.IsMismatch(err) || !time.Now().Add(backoff).Before(until) {
			return best
		}
		if sleep.For(ctx, backoff) != nil {
			return ended(ctx, err)
		}
		backoff = min(2*backoff, backoffMax)
	}
}

// ended returns why the context ended, together with the last error.
func ended(ctx context.Context, last error) error {
	if errors.Is(last, context.Cause(ctx)) {
		return last
	}
	return fmt.Errorf("%w; last error: %w", context.Cause(ctx), last)
}

// send sends the call to one address. It returns an error answer as an [*api.Problem].
func (c *Client) send(ctx context.Context, at int, k *call, body io.Reader, size int64) (*http.Response, error) {
	k.at = at
	if k.steady && c.checks != nil && len(c.addrs) > 1 {
		nodes := c.check(ctx, c.subjectOf(k, at), quietCall)
		if better := k.better(nodes, at); better != at {
			return nil, &unanswered{c.leave(at, better, nodes[at])}
		}
	}
	target := c.addrs[at].String() + k.path
	if len(k.query) > 0 {
		target += "?" + k.query.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, k.method, target, body)
	if err != nil {
		return nil, fmt.Errorf("create the request: %w", err)
	}
	req.Header = k.header.Clone()
	req.ContentLength = size
	if size == 0 {
		req.Body = http.NoBody
	}
	if k.body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	c.authorize(req)
	ctx, m := c.monitor(ctx, at, k)
	if size > largeBody {
		req.Body = &monitoredBody{ReadCloser: req.Body, m: m}
	}
	resp, err := c.http.Do(req.WithContext(ctx))
	resp, err = c.received(ctx, at, k, resp, err)
	if err != nil {
		m.close()
		k.steady = k.steady || size > largeBody // the body may delay the probes, and would at the next node too
		return nil, err
	}
	if k.download {
		m.stop()
	}
	resp.Body = &monitoredBody{ReadCloser: resp.Body, m: m, answer: true}
	return resp, nil
}

// sendBytes is send for a body in memory.
func (c *Client) sendBytes(ctx context.Context, at int, k *call, body []byte) (*http.Response, error) {
	return c.send(ctx, at, k, bytes.NewReader(body), int64(len(body)))
}

// authorize adds the token to a request.
func (c *Client) authorize(req *http.Request) {
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
}

// received records the outcome of a request, and returns it as send does.
func (c *Client) received(
	ctx context.Context, at int, k *call, resp *http.Response, err error,
) (*http.Response, error) {
	if err != nil {
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		err = &unanswered{err}
		c.noteOutcome(at, k, err)
		return nil, err
	}
	if resp.StatusCode >= http.StatusBadRequest {
		defer resp.Body.Close()
		k.meta.fill(resp)
		err = problemOf(resp)
		c.noteOutcome(at, k, err)
		return nil, err
	}
	c.refusals.Accepted()
	return resp, nil
}

// problemOf reads an error answer. One without a problem document, such as a proxy's, keeps its
// status.
func problemOf(resp *http.Response) error {
	data, err := io.ReadAll(io.LimitReader(resp.Body, problemBytesMax))
	p := new(api.Problem)
	if err == nil && json.Unmarshal(data, p) == nil && p.Code != "" {
		return p
	}
	if strings.Contains(string(data), "HTTP request to an HTTPS server") { // the text of net/http
		host := resp.Request.URL.Host
		return api.NewProblem(api.Invalid, "%s"+requiresTLS+"use the address https://%s", host, host)
	}
	p = api.NewProblem(api.Internal, "%s answered %s without a problem document", resp.Request.URL.Host, resp.Status)
	if resp.StatusCode == http.StatusRequestEntityTooLarge {
		p.Detail += ": a proxy limits the size of requests (client_max_body_size in nginx)"
	}
	p.Status = resp.StatusCode
	return p
}
