package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// Content is the content of a chain. The caller must close it.
type Content struct {
	io.ReadCloser
	SHA256 string
	Size   int64 // in bytes; -1: unknown
}

// Range selects a part of a content: length bytes from offset, or all bytes from there if length
// is 0.
func Range(offset, length int64) CallOption {
	return func(k *call) {
		end := ""
		if length > 0 {
			end = strconv.FormatInt(offset+length-1, 10)
		}
		k.header.Set("Range", fmt.Sprintf("bytes=%d-%s", offset, end))
	}
}

// Content opens the content of a chain. It does not verify the SHA-256.
func (c *Client) Content(ctx context.Context, id string, opts ...CallOption) (*Content, error) {
	resp, err := c.stream(ctx, newCall(http.MethodGet, chainPath(id)+"/content", opts), nil, 0) //nolint:bodyclose // the caller closes the Content
	if err != nil {
		return nil, err
	}
	return &Content{resp.Body, unquote(resp.Header.Get("ETag")), resp.ContentLength}, nil
}

// PutContent stores size bytes of r as the content of a chain, and returns when enough nodes have
// them on disk. It is retried only if r is an [io.Seeker].
func (c *Client) PutContent(ctx context.Context, id string, r io.Reader, size int64, opts ...CallOption) (*api.ContentPut, error) {
	k := newCall(http.MethodPut, chainPath(id)+"/content", opts)
	if k.header.Get(api.HeaderIdempotencyKey) == "" {
		k.header.Set(api.HeaderIdempotencyKey, NewKey())
	}
	return upload[api.ContentPut](ctx, c, k, r, size)
}

// upload sends size bytes of r as the body of a call, and decodes the answer.
func upload[T any](ctx context.Context, c *Client, k *call, r io.Reader, size int64) (*T, error) {
	k.header.Set("Content-Type", "application/octet-stream")
	resp, err := c.stream(ctx, k, r, size)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	out := new(T)
	if err := k.decode(resp.Body, "the node", out); err != nil {
		return nil, err
	}
	return out, nil
}

// stream sends a call with a long body or answer. The caller must close the body of the answer.
func (c *Client) stream(ctx context.Context, k *call, r io.Reader, size int64) (*http.Response, error) {
	begin := int64(0)
	seeker, seeks := r.(io.Seeker)
	if seeks {
		var err error
		if begin, err = seeker.Seek(0, io.SeekCurrent); err != nil {
			return nil, fmt.Errorf("find the start of the content: %w", err)
		}
	}
	once := r != nil && !seeks
	k.steady = k.steady || once
	k.download = !k.follows
	var resp *http.Response
	sent := false
	err := c.tryAll(ctx, k, func(ctx context.Context, at int) error {
		if sent && seeks {
			if _, err := seeker.Seek(begin, io.SeekStart); err != nil {
				return fmt.Errorf("return to the start of the content: %w", err)
			}
		}
		sent = true
		var body io.Reader
		if r != nil {
			body = io.NopCloser(io.LimitReader(r, size))
		}
		var err error
		resp, err = c.sendStream(ctx, at, k, body, size)    //nolint:bodyclose // stream returns it open
		if err != nil && once && !errors.Is(err, errLeft) { // a steady call leaves before it reads r
			return &permanent{err}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	k.meta.fill(resp)
	return resp, nil
}

// silenceMax is how long a stream may make no progress. It is longer than a node waits for
// another node's disk, and than the interval of comments in an event stream.
const silenceMax = time.Minute

// sendStream is send without a time limit for the whole call, but with one for each step.
func (c *Client) sendStream(ctx context.Context, at int, k *call, body io.Reader, size int64) (*http.Response, error) {
	timeout := k.timeout
	if size > 0 {
		timeout += silenceMax // disks have to sync
	}
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("%s did not answer within %v", c.addrs[at].Host, timeout)) })
	if body != nil {
		body = &requestBody{body, timer, timeout}
	}
	resp, err := c.send(ctx, at, k, body, size)
	timer.Stop()
	if err != nil {
		cancel(nil)
		return nil, err
	}
	silent := time.AfterFunc(silenceMax, func() { cancel(fmt.Errorf("%s sent nothing for %v", c.addrs[at].Host, silenceMax)) })
	silent.Stop()
	resp.Body = &answerBody{resp.Body, ctx, silent, cancel}
	return resp, nil
}

// requestBody restarts a timer after each read.
type requestBody struct {
	io.Reader
	timer   *time.Timer
	timeout time.Duration
}

// Read implements io.Reader.
func (r *requestBody) Read(b []byte) (int, error) {
	r.timer.Stop()
	defer r.timer.Reset(r.timeout)
	return r.Reader.Read(b)
}

// answerBody fails if a read takes longer than silenceMax.
type answerBody struct {
	io.ReadCloser
	ctx    context.Context
	silent *time.Timer // ends ctx
	cancel context.CancelCauseFunc
}

// Read implements io.Reader.
func (a *answerBody) Read(b []byte) (int, error) {
	a.silent.Reset(silenceMax)
	defer a.silent.Stop()
	n, err := a.ReadCloser.Read(b)
	if cause := context.Cause(a.ctx); err != nil && cause != nil {
		err = cause
	}
	return n, err //nolint:wrapcheck // io.EOF must stay what it is
}

// Close implements io.Closer.
func (a *answerBody) Close() error {
	defer a.cancel(nil)
	return a.ReadCloser.Close() //nolint:wrapcheck // it is net/http's own
}

// permanent wraps errors after which the call must not be tried again.
type permanent struct{ err error }

func (p *permanent) Error() string { return p.err.Error() }
func (p *permanent) Unwrap() error { return p.err }
