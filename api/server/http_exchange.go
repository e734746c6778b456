package server

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"runtime/debug"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/strictjson"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/linger"
	"github.com/holdfast-cluster/holdfast/internal/text/textfile"
)

// exchange is a request being served, with its parsed parameters and the state of the answer. Only
// the request's goroutine uses it.
type exchange struct {
	server    *Server
	route     *route
	w         http.ResponseWriter // of the present attempt
	out       *outcomeWriter      // below w
	r         *http.Request
	forwarded bool // by another node; it is not forwarded again
	caller    Caller

	level    string // consistency
	revision uint64 // of a blocking read; meaningless without blocking
	blocking bool
	wait     time.Duration
	timeout  time.Duration
	until    time.Time // end of the wait for a leader
	resumed  bool      // earlier attempts have used up a part of wait
	since    uint64    // of a list of changes, else 0
	lineage  string    // from the client; "": not given
	reason   string    // from the query

	conditions conditions

	body    []byte
	fields  *strictjson.Fields
	request fsm.Request // of a write

	slot     *limit // that the request counts in; nil: none
	bodies   *limit // of the body bytes
	reserved int64  // body bytes
	decoded  int64  // bytes of the decodedBudget

	askedIn uint64 // term of an earlier attempt whose answer got lost; 0: none

	status int      // of a successful answer
	again  api.Code // why the attempt must be repeated: no-leader or outcome-unknown
}

type exchangeKey struct{}

func exchangeOf(ctx context.Context) *exchange {
	return ctx.Value(exchangeKey{}).(*exchange) //nolint:errcheck,forcetypeassert // set by ServeHTTP
}

// ServeHTTP handles one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.handler.ServeHTTP(w, r) }

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	out := &outcomeWriter{ResponseWriter: w}
	r, body := linger.Wrap(r)
	defer s.discardBody(out, r, body)           // last, when the request no longer counts against a limit
	w.Header().Set("Cache-Control", "no-store") // contents and the files of the page replace it
	r = probeAsGet(r)
	pattern := ""
	if isClean(r.URL.EscapedPath()) { // else the mux would answer with a redirect
		_, pattern = s.mux.Handler(r)
	}
	rt := s.routes[pattern]
	out.upload = rt != nil && rt.long && body != nil
	done := s.metrics.begin(rt, r.Method)
	defer func() { done(out.code()) }()
	defer s.recoverPanic(out, r)
	s.limitBody(out, r)
	if s.allowOrigin(out, r) {
		return
	}
	if rt == nil { // also for patterns of the mux that are not in routes
		s.writeProblem(out, s.noRoute(out, r))
		return
	}
	if r.URL.Path+"/" == rt.path { // the mux would redirect to an absolute path
		redirect(out, r, rt.path)
		return
	}
	x, p := s.open(out, r, rt)
	defer x.release()
	defer out.leaveGate()
	if p == nil {
		p = s.refuseQueued(x)
	}
	if p != nil {
		s.writeProblem(out, p)
		return
	}
	if err := s.checkRouteLevel(rt); err != nil {
		s.writeProblem(out, s.describe(r.Context(), err))
		return
	}
	x.r = r.WithContext(context.WithValue(r.Context(), exchangeKey{}, x))
	if s.needsLeader(x) {
		s.viaLeader(out, x)
		return
	}
	if s.isBehind(x) && s.tryLeader(out, x) {
		return
	}
	s.mux.ServeHTTP(out, x.r)
}

// recoverPanic reports a panic, and answers with an error if no answer has begun.
func (s *Server) recoverPanic(w *outcomeWriter, r *http.Request) {
	v := recover()
	if v == nil {
		return
	}
	if v == http.ErrAbortHandler { //nolint:errorlint // as in net/http
		panic(v)
	}
	s.cfg.OnError(fmt.Errorf("panic in %s %s: %v\n%s", r.Method, r.URL.Path, v, debug.Stack()))
	if w.status != 0 {
		panic(http.ErrAbortHandler) // the answer is incomplete
	}
	s.writeProblem(w, api.NewProblem(api.Internal, "internal error: see the log of this node"))
}

// isClean reports whether a path has no empty, . or .. elements.
func isClean(p string) bool {
	c := path.Clean(p)
	return p == c || c != "/" && p == c+"/"
}

// noRoute returns the error for an unknown path or method.
func (s *Server) noRoute(w http.ResponseWriter, r *http.Request) *api.Problem {
	var allowed []string
	if !isClean(r.URL.EscapedPath()) {
		return api.NewProblem(api.NotFound, "%.200q does not exist: the path contains //, . or ..", r.URL.Path)
	}
	for _, m := range []string{http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodPatch, http.MethodDelete} {
		q := *r
		q.Method = m
		if _, pattern := s.mux.Handler(&q); pattern != "" {
			allowed = append(allowed, m)
		}
	}
	if allowed == nil {
		return api.NewProblem(api.NotFound, "%.200q does not exist", r.URL.Path)
	}
	list := strings.Join(allowed, ", ")
	w.Header().Set("Allow", list)
	return api.NewProblem(api.MethodNotAllowed, "%s is not allowed for %.200q: use %s", r.Method, r.URL.Path, list)
}

// open authorizes a request and reads its common parameters and its body. Call release on the
// result, also after a problem.
func (s *Server) open(w *outcomeWriter, r *http.Request, rt *route) (*exchange, *api.Problem) {
	x := &exchange{
		server: s, route: rt, w: w, out: w, r: r, status: http.StatusOK, fields: &s.fields,
		forwarded: fromPeer(r) && r.Header.Get(api.HeaderForwarded) != "",
		lineage:   r.Header.Get(api.HeaderLineage),
	}
	p := s.authorize(x)
	if p == nil {
		p = x.readQuery()
	}
	if p == nil {
		p = x.readConditions()
	}
	if p == nil {
		p = x.acquire()
	}
	if p == nil {
		p = x.yieldToRenewals()
	}
	if p == nil {
		p = x.plainBody()
	}
	if p != nil || rt.kind != write && rt.body == nil {
		return x, p
	}
	p = x.readBody(w)
	if p == nil && rt.path != syncPath && rt.path != writesPath { // these requests are never remembered
		p = x.readKey()
	}
	return x, p
}

// plainBody refuses a compressed body, which would be stored as it is.
func (x *exchange) plainBody() *api.Problem {
	for _, coding := range x.r.Header.Values("Content-Encoding") {
		if !strings.EqualFold(coding, "identity") {
			return api.InvalidField("Content-Encoding", "Content-Encoding: %.40q is not supported: send the body uncompressed", coding)
		}
	}
	return nil
}

// readBody reads the body into memory, because it is hashed and may be forwarded repeatedly.
func (x *exchange) readBody(w http.ResponseWriter) *api.Problem {
	limit := x.route.bodyMax
	if limit == 0 {
		limit = api.BodyBytesMax
	}
	if x.r.Body == nil || x.r.Body == http.NoBody {
		return nil
	}
	size := x.r.ContentLength
	if size < 0 || size > limit {
		size = limit
	}
	timeout := x.server.limits.BodyTimeout + time.Duration(size/bodyBytesSecond)*time.Second
	control := http.NewResponseController(w)
	bounded := control.SetReadDeadline(time.Now().Add(timeout)) == nil // tests have no connection
	body, err := x.receive(http.MaxBytesReader(w, x.r.Body, limit), limit)
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	problem, refused := errors.AsType[*api.Problem](err)
	switch {
	case refused:
		return problem
	case errors.Is(err, os.ErrDeadlineExceeded):
		return api.InvalidField("body", "the body did not arrive within %v", timeout)
	case tooLarge:
		return api.NewProblem(api.TooLarge, "the body exceeds the limit of %d bytes", limit)
	case err != nil:
		return api.InvalidField("body", "read the body: %v", err)
	case bounded:
		_ = control.SetReadDeadline(time.Time{}) // for the next request
	}
	if x.route.body != nil {
		if body, err = textfile.Decode(body); err != nil {
			return api.InvalidField("body", "body: %v", err)
		}
	}
	x.body = body
	return nil
}

// receive reads a body. One whose Content-Length exceeds the limit takes no memory. The rest of a refused one
// is still read, up to the limit, because many clients see no answer until they have sent all.
func (x *exchange) receive(body io.Reader, limit int64) (text []byte, err error) {
	switch {
	case x.r.ContentLength <= limit:
		text, err = io.ReadAll(&countedBody{body, x})
		if _, refused := errors.AsType[*api.Problem](err); !refused {
			return text, err //nolint:wrapcheck // see readBody
		}
		x.bodies.release(x.reserved)
		x.reserved = 0
	case x.r.Header.Get("Expect") != "": // its sender waits for the answer
		return nil, &http.MaxBytesError{Limit: limit}
	default:
		err = &http.MaxBytesError{Limit: limit}
	}
	_, _ = io.Copy(io.Discard, body) // the refusal stands, however this ends
	return nil, err
}

// readKey reads or creates the idempotency key, and hashes the request (docs/internals/rules.md#s20).
func (x *exchange) readKey() *api.Problem {
	key := x.r.Header.Get(api.HeaderIdempotencyKey)
	if key == "" {
		key = rand.Text()
	}
	if p := checkText(api.HeaderIdempotencyKey, key, api.KeyBytesMax); p != nil {
		return p
	}
	x.request = fsm.Request{Key: key, Hash: requestHash(x.r.Method, x.r.URL.Path, x.body)}
	return nil
}

func requestHash(method, at string, body []byte) []byte {
	h := sha256.New()
	h.Write([]byte(method + " " + at + "\n"))
	h.Write(body)
	return h.Sum(nil)
}

// checkText refuses a text that is too long or contains control characters.
func checkText(field, text string, limit int) *api.Problem {
	if len(text) > limit {
		return api.InvalidField(field, "%s: %d bytes, at most %d are allowed", field, len(text), limit)
	}
	if !utf8.ValidString(text) {
		return api.InvalidField(field, "%s: the text is not UTF-8", field)
	}
	if strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		return api.InvalidField(field, "%s: control characters are not allowed", field)
	}
	return nil
}

// outcomeWriter records the status of the answer.
type outcomeWriter struct {
	http.ResponseWriter
	status int
	upload bool   // the request has a body that is streamed, over HTTP/1
	leave  func() // gives back its place in the gate; nil: it has none
}

func (w *outcomeWriter) leaveGate() {
	if w.leave != nil {
		w.leave()
		w.leave = nil
	}
}

// WriteHeader implements http.ResponseWriter.
func (w *outcomeWriter) WriteHeader(status int) {
	w.leaveGate()
	if w.status == 0 {
		w.status = status
	}
	if w.upload && status >= http.StatusBadRequest {
		w.Header().Set("Connection", "close") // else net/http waits for more of the body before it answers
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *outcomeWriter) Write(p []byte) (int, error) {
	if w.status == 0 {
		w.status = http.StatusOK
	}
	return w.ResponseWriter.Write(p)
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (w *outcomeWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *outcomeWriter) code() int {
	if w.status == 0 {
		return http.StatusOK
	}
	return w.status
}
