package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// How long a suspect may take to answer a probe.
const (
	probeMax   = 5 * time.Second // even an overloaded one should
	probeQuick = time.Second     // before a request that can be repeated goes there anyway
)

// transport sends each request to the owner of its chain.
type transport struct {
	d     *Directory
	keyOf func(*http.Request) string
}

// Transport returns a transport for [http.Client] that sends each request to the owner of the chain
// that keyOf returns. The host of the URL is only passed on, as the Host header; a service
// address with https:// sets the scheme. With [Options].Pool, keyOf returns a key, and a chain on
// demand is created at its first use.
//
// A request waits while the chain has no owner, or one that cannot be reached, until its context
// ends or [Options].Wait is over. It is sent again only if that is safe: if no connection could be
// made, or if the node has answered that it is not the owner ([api.HeaderOwner]). A GET, HEAD, OPTIONS
// or TRACE, or a request with an Idempotency-Key header, is also repeated if it gets no answer, but
// only once: it may be what kills the owners. A body must have GetBody for all that, as those of
// bytes.Reader and strings.Reader do.
//
// Otherwise, a request that was sent and gets no answer fails with [ErrOutcomeUnknown]. If the chain
// gets another owner meanwhile, it waits for the earlier one only while that gives signs of life.
func (d *Directory) Transport(keyOf func(*http.Request) string) http.RoundTripper {
	return &transport{d, keyOf}
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	key := t.keyOf(r)
	if key == "" {
		closeBody(r)
		return nil, errors.New("the request belongs to no chain")
	}
	s := t.d.search(key)
	s.once, s.unsafe = !rewindable(r), !repeatable(r)
	for {
		to, err := s.target(r.Context())
		if err != nil {
			closeBody(r)
			return nil, err
		}
		chain := s.chain
		if err := s.probe(r.Context(), to); err != nil {
			s.failed(err)
			continue
		}
		if t.d.cfg.Headers {
			r = withHeaders(r, key, chain, to.Token)
		}
		answered := s.pace(r.Context(), to)
		resp, err := t.d.send(r, chain, to, s.expendable())
		answered()
		t.d.judge(r.Context(), to, err)
		if err == nil {
			err = s.reasonToRepeat(to, resp)
			if err == nil || !rewindable(r) {
				resp.Request = r // not the one with the node's address
				return resp, nil
			}
			_, _ = io.CopyN(io.Discard, resp.Body, 4<<10) // so that the connection can be used again
			resp.Body.Close()
		} else if last := !s.expendable(); !s.mayRepeat(r, to, err) {
			if last && !unsent(err) {
				err = &outcomeUnknown{to.Address, err}
			}
			return nil, err
		}
		s.failed(err)
		if r, err = rewind(r); err != nil {
			return nil, s.starts.explain(err)
		}
	}
}

// probe asks a doubtful node for a sign of life, so that the request does not get lost there. Any answer will do;
// Go's server gives one itself. A node is also doubtful to the one request that has just got lost there.
func (s *search) probe(ctx context.Context, node Target) error {
	_, doubted := s.d.silent.state(node.Address)
	if !doubted && (node.Address != s.lostAt || time.Since(s.lost) >= doubtMax) {
		return nil
	}
	limit := probeMax
	if s.expendable() {
		limit = probeQuick
	}
	asking, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	resp, err := s.d.send(probeRequest(asking, s.chain), s.chain, node, true)
	if err == nil || unsent(err) { // a server may well ignore OPTIONS, or close the connection
		s.d.judge(asking, node, err)
	}
	switch {
	case err == nil:
		return resp.Body.Close()
	case s.expendable() && ctx.Err() == nil && !unsent(err) && !errors.Is(err, errMoved):
		return nil
	}
	return fmt.Errorf("%s does not answer: %w", node.Address, err)
}

// probeRequest returns a request that a server answers without doing anything.
func probeRequest(ctx context.Context, chain string) *http.Request {
	r := &http.Request{Method: http.MethodOptions, URL: &url.URL{Host: chain, Opaque: "*"}, Header: http.Header{}}
	return r.WithContext(ctx)
}

// judge records whether a node has answered. If the attempt was given up, that is not known.
func (d *Directory) judge(ctx context.Context, node Target, err error) {
	if d.cfg.Pool != "" {
		d.unreachable.note(node.Node, err)
	}
	switch {
	case err == nil:
		d.trust(node.Address)
	case errors.Is(ctx.Err(), context.Canceled) || errors.Is(err, errMoved):
	case notConnected(err) && isTimeout(err):
		d.silent.add(node.Address, unconnected)
	case notConnected(err):
		d.silent.add(node.Address, turnedAway)
	case isTimeout(err) || ctx.Err() != nil:
		d.silent.add(node.Address, timedOut)
	default:
		d.silent.add(node.Address, broke)
	}
}

// trust ends the suspicion of a node.
func (d *Directory) trust(address string) {
	if d.silent.remove(address) {
		d.announce()
	}
}

// expendable reports whether the request may be repeated if its next attempt gets lost.
func (s *search) expendable() bool { return !s.unsafe && s.lostAt == "" }

// mayRepeat reports whether a request that got no answer may be sent again.
func (s *search) mayRepeat(r *http.Request, node Target, err error) bool {
	if r.Context().Err() != nil || !rewindable(r) {
		return false
	}
	if unsent(err) {
		return true
	}
	again := s.expendable()
	s.noteLost(node)
	return again
}

func (s *search) noteLost(node Target) {
	s.lostAt = node.Address
	s.lost = time.Now()
}

// addressed returns a copy of a request for one node.
func addressed(r *http.Request, ctx context.Context, to Target) *http.Request {
	out, u := r.WithContext(ctx), *r.URL
	out.Host = cmp.Or(r.Host, u.Host)
	u.Scheme, u.Host = cmp.Or(u.Scheme, "http"), to.Address
	if scheme, host, ok := strings.Cut(to.Address, "://"); ok {
		u.Scheme, u.Host = scheme, host
	}
	out.URL = &u
	return out
}

// withHeaders returns a copy of a request with the headers of [Options].Headers.
func withHeaders(r *http.Request, key, chain string, token uint64) *http.Request {
	escaped := make([]byte, 0, 64)
	for _, b := range []byte(key) {
		if b <= ' ' || b > '~' || b == '%' {
			escaped = fmt.Appendf(escaped, "%%%02X", b)
		} else {
			escaped = append(escaped, b)
		}
	}
	out := *r
	out.Header = make(http.Header, len(r.Header)+3)
	maps.Copy(out.Header, r.Header)
	out.Header.Set(api.HeaderChain, chain)
	out.Header.Set(api.HeaderKey, string(escaped))
	out.Header.Set(api.HeaderOwnerToken, strconv.FormatUint(token, 10))
	return &out
}

// reasonToRepeat returns why the request should be sent again although a node has answered, or nil.
func (s *search) reasonToRepeat(node Target, resp *http.Response) error {
	outcome := resp.Header.Get(api.HeaderRelay)
	resp.Header.Del(api.HeaderRelay)
	switch {
	case outcome == "":
		err := s.d.refusal(s.chain, node, resp)
		s.misdirected = s.misdirected || err != nil
		if err != nil && resp.Header[api.HeaderCannotStart] != nil {
			s.starts.failed = true
		}
		return err
	case outcome == api.RelayLost && s.expendable():
		s.noteLost(node)
		return fmt.Errorf("the process behind %s has not answered", node.Address)
	}
	return nil
}

// refusal returns an error if a node has answered that it does not own the chain, and learns from it
// who does.
func (d *Directory) refusal(chain string, node Target, resp *http.Response) error {
	switch {
	case resp.StatusCode != http.StatusMisdirectedRequest && !refusesCall(resp):
		return nil
	case d.cfg.exact():
		return fmt.Errorf("%s does not own it, or has no process for it", node.Address)
	case resp.Header[api.HeaderOwner] == nil:
		return nil
	}
	owner := resp.Header.Get(api.HeaderOwner)
	revision, _ := strconv.ParseUint(resp.Header.Get(api.HeaderRevision), 10, 64) // without one, it teaches nothing
	d.learn(chain, owner, revision)
	if owner == "" {
		return fmt.Errorf("%s does not own it, and knows no owner", node.Address)
	}
	return fmt.Errorf("%s does not own it, but says that %s does", node.Address, owner)
}

// refusesCall reports whether a server of gRPC, which cannot answer 421, says that it is not the owner: the call
// ends at once as unavailable, with [api.HeaderOwner] in its metadata.
func refusesCall(resp *http.Response) bool {
	const unavailable = "14"
	return resp.Header[api.HeaderOwner] != nil && resp.Header.Get("Grpc-Status") == unavailable
}

// repeatable reports whether a request may be processed twice. The rule is that of net/http.
func repeatable(r *http.Request) bool {
	switch r.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	return r.Header[api.HeaderIdempotencyKey] != nil
}

func rewindable(r *http.Request) bool {
	return r.Body == nil || r.Body == http.NoBody || r.GetBody != nil
}

// rewind returns a copy of a request with a new body.
func rewind(r *http.Request) (*http.Request, error) {
	if r.GetBody == nil {
		return r, nil
	}
	body, err := r.GetBody()
	if err != nil {
		return nil, fmt.Errorf("read the request again: %w", err)
	}
	out := *r
	out.Body = body
	return &out, nil
}

func closeBody(r *http.Request) {
	if r.Body != nil {
		r.Body.Close()
	}
}
