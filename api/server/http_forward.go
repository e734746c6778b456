package server

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Pauses between two attempts to reach the leader. They are short, because they prolong a failover.
const (
	retryMin = 10 * time.Millisecond
	retryMax = 50 * time.Millisecond
)

// attemptMin is the minimum timeout of one attempt.
const attemptMin = time.Second

// lagMax is how long this node may take to catch up with the client before the leader is asked.
const lagMax = time.Second

// answerBytesMax limits the answer to a forwarded write. It is read completely before it is passed
// on, so that the write can be retried if the connection breaks.
const answerBytesMax = 16 << 20

// needsLeader reports whether the leader must answer the request.
func (s *Server) needsLeader(x *exchange) bool {
	switch x.route.kind {
	case write, leaderOnly:
		return true
	case read:
		return x.level != api.Stale
	default:
		return false
	}
}

// viaLeader answers a request here if this node is the leader, and otherwise forwards it. It retries
// until ?timeout= while there is no leader. It retries a write with an unknown outcome, under the
// same key, for at most half the time for which answers are remembered (docs/internals/rules.md#s20).
func (s *Server) viaLeader(w http.ResponseWriter, x *exchange) {
	if x.forwarded {
		ctx, cancel := context.WithTimeout(x.r.Context(), x.timeout+x.readWait())
		defer cancel()
		s.mux.ServeHTTP(w, x.r.WithContext(ctx))
		return
	}
	p := s.retry(w, x, func(ctx context.Context) api.Code {
		x.again, x.status = "", http.StatusOK
		x.w = &attemptWriter{w: w, x: x, header: http.Header{}}
		s.mux.ServeHTTP(x.w, x.r.WithContext(ctx))
		return x.again
	})
	if p != nil {
		x.w = w
		s.writeProblem(w, p)
	}
}

// retry calls here while this node is the leader, and otherwise forwards the request, until it is
// answered. It returns an error if no leader answered it in time.
func (s *Server) retry(w http.ResponseWriter, x *exchange, here func(context.Context) api.Code) *api.Problem {
	unknown := false
	x.until = time.Now().Add(x.timeout)
	for backoff := retryMin; ; backoff = min(2*backoff, retryMax) {
		if p := s.refuseQueued(x); p != nil { // the pause may have begun during an upload, or an earlier attempt
			if unknown {
				break
			}
			return p
		}
		begin, status := time.Now(), s.cfg.Leadership.Status()
		code := s.attempt(w, x, &status, here)
		if code == "" {
			return nil
		}
		if code == api.OutcomeUnknown && !unknown {
			unknown, x.askedIn = true, status.Term
			if end := begin.Add(s.cfg.State.View().Config.RequestTTL / 2); end.Before(x.until) {
				x.until = end
			}
		}
		if time.Until(x.until) <= backoff || sleep.For(x.r.Context(), backoff) != nil {
			break
		}
	}
	return x.noAnswer(unknown)
}

// noAnswer returns the error for a request that no leader answered.
func noAnswer(unknown bool, timeout time.Duration) *api.Problem {
	if unknown {
		return api.NewProblem(api.OutcomeUnknown, "the write was sent, but there was no answer within %v: retry with the same Idempotency-Key to get the result", timeout)
	}
	return api.NewProblem(api.NoLeader, "no leader accepted the request within %v: retry, or use a longer ?timeout=", timeout)
}

// readWait returns how long a blocking read may take, in addition to the wait for a leader.
func (x *exchange) readWait() time.Duration {
	if x.route.kind == write {
		return 0
	}
	return x.wait
}

// attempt tries once, here or at the leader. It returns "" if the request has been answered, else
// no-leader if nothing was done, or outcome-unknown.
func (s *Server) attempt(
	w http.ResponseWriter, x *exchange, status *Status, here func(context.Context) api.Code,
) api.Code {
	ctx, cancel := context.WithDeadline(x.r.Context(), x.until.Add(x.readWait()))
	defer cancel()
	if status.IsLeader {
		return here(ctx)
	}
	wait, stop := context.WithDeadline(ctx, x.until)
	defer stop()
	leader, err := s.cfg.Leadership.WaitLeader(wait)
	if err != nil || leader.Node == status.Node {
		return api.NoLeader
	}
	return s.forward(ctx, w, x, leader)
}

// attemptWriter discards the answer if the attempt must be repeated.
type attemptWriter struct {
	w      http.ResponseWriter
	x      *exchange
	header http.Header
}

// Header implements http.ResponseWriter.
func (a *attemptWriter) Header() http.Header { return a.header }

// WriteHeader implements http.ResponseWriter.
func (a *attemptWriter) WriteHeader(status int) {
	if a.x.again == "" {
		maps.Copy(a.w.Header(), a.header)
		a.w.WriteHeader(status)
	}
}

// Write implements http.ResponseWriter.
func (a *attemptWriter) Write(p []byte) (int, error) {
	if a.x.again != "" {
		return len(p), nil
	}
	return a.w.Write(p)
}

// forward sends the request to the leader and returns its answer to the client. It gives up when
// the leader changes, or after half of the timeout, because a hanging leader does not answer.
func (s *Server) forward(ctx context.Context, w http.ResponseWriter, x *exchange, leader Leader) api.Code {
	begin := time.Now()
	ctx, cancel := context.WithTimeout(ctx, min(x.timeout, max(x.timeout/2, attemptMin))+x.readWait())
	defer cancel()
	self, unwatch := s.watchLeader(leader, cancel)
	defer unwatch()
	resp, code := s.roundTrip(ctx, leader, s.outgoing(ctx, x, leader, self), x.route.kind == write)
	if code != "" {
		x.resume(time.Since(begin))
		return code
	}
	defer resp.Body.Close()
	resp.Header.Set(api.HeaderForwarded, string(self))
	if x.route.kind != write {
		unwatch() // the answer has begun
		copyHead(w, resp)
		if _, err := io.Copy(w, resp.Body); err != nil {
			panic(http.ErrAbortHandler) // a part of the answer has been sent
		}
		return ""
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, answerBytesMax))
	if err != nil {
		return api.OutcomeUnknown
	}
	copyHead(w, resp)
	_, _ = w.Write(body) // the client is gone if this fails
	return ""
}

// resume subtracts the time that a failed attempt has waited from that of the blocking read, and adds
// it to the time for finding a leader.
func (x *exchange) resume(waited time.Duration) {
	waited = min(waited, x.readWait())
	if waited > 0 {
		x.wait -= waited
		x.until = x.until.Add(waited)
		x.resumed = true
	}
}

// watchLeader calls changed once if the leader or its term changes before stop is called. It also
// returns the id of this node.
func (s *Server) watchLeader(leader Leader, changed func()) (self placement.NodeID, stop func()) {
	news, now := s.cfg.Leadership.LeaderChanged(), s.cfg.Leadership.Status()
	self, term := now.Node, now.Term
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for !now.IsLeader && (now.Leader == nil || now.Leader.Node == leader.Node && now.Term == term) {
			select {
			case <-done:
				return
			case <-news:
			}
			news, now = s.cfg.Leadership.LeaderChanged(), s.cfg.Leadership.Status()
		}
		changed()
	}()
	return self, sync.OnceFunc(func() { close(done); <-ended })
}

// outgoing returns the request to send to the leader.
func (s *Server) outgoing(ctx context.Context, x *exchange, leader Leader, self placement.NodeID) *http.Request {
	out := x.r.Clone(ctx)
	out.URL.Scheme, out.URL.Host, out.Host, out.RequestURI = "http", leader.Address, leader.Address, ""
	dropHopHeaders(out.Header)
	s.setCaller(out.Header, x, self)
	out.Body, out.ContentLength = http.NoBody, 0
	if x.resumed {
		q := out.URL.Query()
		q.Set("wait", x.wait.String())
		out.URL.RawQuery = q.Encode()
	}
	out.Header.Del(api.HeaderAskedIn)
	if x.askedIn > 0 {
		out.Header.Set(api.HeaderAskedIn, strconv.FormatUint(x.askedIn, 10))
	}
	if x.route.kind == write {
		out.Header.Set(api.HeaderIdempotencyKey, x.request.Key)
	}
	if len(x.body) > 0 || x.route.kind == write {
		out.Body, out.ContentLength = io.NopCloser(bytes.NewReader(x.body)), int64(len(x.body))
	}
	return out
}

// roundTrip sends a request to the leader. It returns a code if there is no answer: no-leader if
// nothing can have been changed, else outcome-unknown.
func (s *Server) roundTrip(ctx context.Context, leader Leader, req *http.Request, writes bool) (*http.Response, api.Code) {
	var sent atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { sent.Store(true) }}
	ctx = transport.ForNode(ctx, string(leader.Node))
	resp, err := s.cfg.Leadership.NodeTransport().RoundTrip(req.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil {
		var dial *net.OpError
		unreached := errors.As(err, &dial) && dial.Op == "dial" || errors.Is(err, transport.ErrWrongInstance)
		if writes && (sent.Load() || !unreached) {
			return nil, api.OutcomeUnknown
		}
		return nil, api.NoLeader
	}
	switch code := api.Code(resp.Header.Get(api.HeaderCode)); code {
	case api.NoLeader, api.OutcomeUnknown:
		_ = resp.Body.Close() // the header has the code
		return nil, code
	default:
		return resp, ""
	}
}

func copyHead(w http.ResponseWriter, resp *http.Response) {
	dropHopHeaders(resp.Header)
	maps.Copy(w.Header(), resp.Header)
	w.WriteHeader(resp.StatusCode)
}

// dropHopHeaders removes the headers that apply to one connection (RFC 9110, 7.6.1).
func dropHopHeaders(h http.Header) {
	for _, name := range []string{"Connection", "Keep-Alive", "Proxy-Connection", "Te", "Trailer", "Transfer-Encoding", "Upgrade"} {
		h.Del(name)
	}
}

// isBehind reports whether this node is behind the revision that the client has seen, and does not
// catch up in a short time. Then only the leader knows whether that revision exists.
func (s *Server) isBehind(x *exchange) bool {
	if x.route.kind != read || x.since == 0 || x.forwarded {
		return false
	}
	v := s.cfg.State.View()
	status := s.cfg.Leadership.Status()
	if status.IsLeader || status.Leader == nil || x.lineage != "" && x.lineage != v.Lineage || uint64(v.Revision) >= x.since {
		return false
	}
	begin := time.Now()
	ctx, cancel := context.WithTimeout(x.r.Context(), min(x.wait, lagMax))
	defer cancel()
	_, err := s.reach(ctx, x.since, v.Lineage)
	x.resume(time.Since(begin))
	return err != nil
}

// tryLeader forwards the request to the leader, if known. It returns false if that failed.
func (s *Server) tryLeader(w http.ResponseWriter, x *exchange) bool {
	leader := s.cfg.Leadership.Status().Leader
	return leader != nil && s.forward(x.r.Context(), w, x, *leader) == ""
}

// catchUp returns this node's own state at the requested consistency: it asks the leader for its
// revision, and waits until that is applied here.
func (s *Server) catchUp(x *exchange) (*fsm.View, error) {
	if x.level == api.Stale {
		return s.own(x)
	}
	ctx, cancel := context.WithTimeout(x.r.Context(), x.timeout)
	defer cancel()
	for backoff := retryMin; ; backoff = min(2*backoff, retryMax) {
		v, err := s.catchUpOnce(ctx, x)
		if err == nil || !errors.Is(err, ErrNotLeader) {
			return v, err
		}
		if sleep.For(ctx, backoff) != nil {
			return nil, x.noAnswer(false)
		}
	}
}

func (s *Server) catchUpOnce(ctx context.Context, x *exchange) (*fsm.View, error) {
	status := s.cfg.Leadership.Status()
	if status.IsLeader {
		return s.readAsLeader(ctx, x)
	}
	leader, err := s.cfg.Leadership.WaitLeader(ctx)
	if err != nil || leader.Node == status.Node || x.forwarded {
		return nil, ErrNotLeader
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_, unwatch := s.watchLeader(leader, cancel)
	defer unwatch()
	url := "http://" + leader.Address + "/v1/config?consistency=" + x.level + "&timeout=" + x.timeout.String()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, errorf("ask the leader at %q: %w", leader.Address, err)
	}
	s.setCaller(req.Header, x, status.Node)
	resp, code := s.roundTrip(ctx, leader, req, false)
	if code != "" {
		return nil, ErrNotLeader
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK: // only the headers matter, but closing an unread body closes the connection
		_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, answerBytesMax))
	case http.StatusUnauthorized, http.StatusForbidden, // the leader may require a token, even if this node does not
		http.StatusTooManyRequests: // asking again at once would make it worse
		body, _ := io.ReadAll(io.LimitReader(resp.Body, answerBytesMax)) // a part is no problem document
		return nil, leadersProblem(resp.StatusCode, body)
	default:
		return nil, ErrNotLeader
	}
	at, err := number(api.HeaderRevision, resp.Header.Get(api.HeaderRevision))
	if err != nil {
		return nil, err
	}
	v, err := s.reach(ctx, at, resp.Header.Get(api.HeaderLineage))
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil, api.NewProblem(api.NotReady, "node %s is behind its leader; ask another node", status.Node)
	}
	return v, err
}

// reach waits until this node has applied a revision of a lineage.
func (s *Server) reach(ctx context.Context, at uint64, lineage string) (*fsm.View, error) {
	for {
		v := s.cfg.State.View()
		if v.Lineage == lineage && uint64(v.Revision) >= at {
			return v, nil
		}
		select {
		case <-v.Next():
		case <-ctx.Done():
			return nil, ErrNotLeader
		}
	}
}
