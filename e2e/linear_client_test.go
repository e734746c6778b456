//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/lincheck"
)

const (
	retryTimeout = 15 * time.Second // well below request_ttl, 60 s
	leaderWait   = 2 * time.Second  // ?timeout=
)

// workload is what the clients share. They use the last answers of each other, so that
// enough conditional writes succeed.
type workload struct {
	m       *machines
	history *lincheck.History
	began   time.Time

	mu         sync.Mutex
	last       map[string]lincheck.Answer // by chain
	joined     int64                      // answers to joined writes
	violations []string                   // errors that a single answer shows
}

func (w *workload) now() int64 { return int64(time.Since(w.began)) }

// learn records an answer.
func (w *workload) learn(op *lincheck.Op) {
	w.mu.Lock()
	defer w.mu.Unlock()
	a := w.last[op.Chain]
	if op.Result != lincheck.OK || op.Answer.Revision < a.Revision {
		return
	}
	a.Revision = op.Answer.Revision
	if op.Answer.Generation != 0 {
		a.Generation = op.Answer.Generation
	}
	if op.Answer.Content != "" {
		a.Content = op.Answer.Content
	}
	w.last[op.Chain] = a
}

func (w *workload) known(chain string) lincheck.Answer {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last[chain]
}

func (w *workload) violation(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.violations = append(w.violations, fmt.Sprintf(format, args...))
}

// user is one client, which sends one operation after the other.
type user struct {
	*workload
	id   int
	rng  *rand.Rand
	sent int
}

// Chains of the workload. Registers are created, replaced and deleted, and have no content.
// Blobs have content and are never deleted.
func (w *workload) registers() []string { return []string{"reg-0", "reg-1", "reg-2", "reg-3", "reg-4"} }
func (w *workload) blobs() []string     { return []string{"blob-0", "blob-1", "blob-2"} }

// run sends operations until ctx ends. It finishes the current one.
func (u *user) run(ctx context.Context) {
	for {
		pause := time.Duration(20+u.rng.IntN(120)) * time.Millisecond
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		u.one(u.draw())
	}
}

// draw chooses an operation.
func (u *user) draw() *request {
	u.sent++
	op := lincheck.Op{Client: u.id, Chain: u.registers()[u.rng.IntN(len(u.registers()))]}
	blob := u.rng.IntN(3) == 0
	if blob {
		op.Chain = u.blobs()[u.rng.IntN(len(u.blobs()))]
	}
	last := u.known(op.Chain)
	switch n := u.rng.IntN(100); {
	case n < 55 || blob && n < 70:
		op.Kind = lincheck.Read
		op.Level = []string{api.Linearizable, api.Linearizable, api.FromLeader, api.Stale, api.Stale}[u.rng.IntN(5)]
		if blob && u.rng.IntN(2) == 0 {
			op.Kind = lincheck.ReadContent
		} else if op.Level != api.Linearizable && u.rng.IntN(4) == 0 {
			op.After = last.Revision
		}
	case blob:
		op.Kind = lincheck.PutContent
		if u.rng.IntN(2) == 0 {
			op.IfSHA = last.Content
		}
	case n < 63:
		op.Kind = lincheck.Delete
	default:
		op.Kind = lincheck.Put
		switch u.rng.IntN(5) {
		case 0:
			op.IfNone = true
		case 1, 2:
			op.IfGen = last.Generation
		}
	}
	return u.request(op)
}

// request is an operation and how it is sent.
type request struct {
	op   lincheck.Op
	wait time.Duration // of a blocking read
	spec api.Spec
	body []byte
}

// request adds the value that an operation writes.
func (u *user) request(op lincheck.Op) *request {
	r := &request{op: op}
	name := fmt.Sprintf("c%d-%d", u.id, u.sent)
	switch op.Kind {
	case lincheck.Put:
		desired := 1
		r.op.Value = name
		r.spec = api.Spec{Desired: &desired, Labels: map[string]string{"v": name}}
		r.body, _ = json.Marshal(map[string]any{"spec": map[string]any{"desired": 1, "labels": r.spec.Labels}}) // plain values never fail
	case lincheck.PutContent:
		r.body = bytes.Repeat([]byte(name+"\n"), 1+u.rng.IntN(2000))
		sum := sha256.Sum256(r.body)
		r.op.Value = hex.EncodeToString(sum[:])
	}
	if op.After != 0 {
		r.wait = time.Duration(100+u.rng.IntN(900)) * time.Millisecond
	}
	return r
}

// one sends an operation in one of several ways and records it.
func (u *user) one(r *request) {
	op := &r.op
	op.Return = lincheck.Never
	way := u.rng.IntN(10)
	if op.Kind == lincheck.PutContent || op.Kind == lincheck.Put || op.Kind == lincheck.Delete {
		op.Key = fmt.Sprintf("k%d-%d-%d", u.began.UnixNano(), u.id, u.sent)
	}
	op.Call = u.now()
	switch {
	case op.Key == "" && way < 7 || op.After != 0 || op.Level == api.Stale:
		u.attempt(r, 1+u.rng.IntN(u.m.count), time.Duration(1+u.rng.IntN(2))*time.Second+r.wait)
	case op.Key == "" || way < 3:
		u.library(r)
	case way < 5: // once, half of the time without a key
		if u.rng.IntN(2) == 0 {
			op.Key = ""
		}
		u.attempt(r, 1+u.rng.IntN(u.m.count), time.Duration(300+u.rng.IntN(2500))*time.Millisecond)
	case way < 6:
		u.twice(r)
	default:
		u.untilKnown(r)
		if way == 9 && (op.Result == lincheck.OK || op.Result == lincheck.Refused) {
			op.Return = u.now()
			again := *r
			u.untilKnown(&again)
			u.compareAnswers(r, &again)
		}
	}
	if op.Result != lincheck.Unknown && op.Return == lincheck.Never {
		op.Return = u.now()
	}
	u.learn(op)
	u.history.Add(*op)
}

// untilKnown repeats a write with its key through random nodes, until its outcome is known
// or retryTimeout is over.
func (u *user) untilKnown(r *request) {
	until := time.Now().Add(retryTimeout)
	maybe := false
	for {
		u.attempt(r, 1+u.rng.IntN(u.m.count), time.Duration(500+u.rng.IntN(2500))*time.Millisecond)
		switch maybe = maybe || r.op.Result == lincheck.Unknown; {
		case r.op.Result == lincheck.OK, r.op.Result == lincheck.Refused, time.Now().After(until):
			if r.op.Result == lincheck.Failed && maybe {
				r.op.Result = lincheck.Unknown
			}
			return
		}
		<-time.After(time.Duration(20+u.rng.IntN(100)) * time.Millisecond)
	}
}

// twice sends the same write through two nodes at once. Each repeats it until it gets an
// answer.
func (u *user) twice(r *request) {
	a, b := *r, *r
	other := user{workload: u.workload, id: u.id, rng: rand.New(rand.NewPCG(u.rng.Uint64(), 1))}
	done := make(chan struct{})
	go func() {
		defer close(done)
		other.untilKnown(&b)
		b.op.Return = u.now()
	}()
	u.untilKnown(&a)
	a.op.Return = u.now()
	<-done
	u.compareAnswers(&a, &b)
	if known := b.op.Result == lincheck.OK || b.op.Result == lincheck.Refused; known && (b.op.Return < a.op.Return || a.op.Result == lincheck.Unknown || a.op.Result == lincheck.Failed) {
		a = b
	}
	if a.op.Result == lincheck.Unknown || b.op.Result == lincheck.Unknown && a.op.Result == lincheck.Failed {
		a.op.Result, a.op.Return = lincheck.Unknown, lincheck.Never
	}
	sent := a.op.Sent + b.op.Sent
	r.op = a.op
	r.op.Sent = sent
}

// compareAnswers reports two different answers to a write with the same key, which
// docs/internals/rules.md#s20 excludes.
func (u *user) compareAnswers(a, b *request) {
	final := func(o lincheck.Outcome) bool { return o == lincheck.OK || o == lincheck.Refused }
	x, y := &a.op, &b.op
	if !final(x.Result) || !final(y.Result) {
		return
	}
	same := x.Result == y.Result && x.Code == y.Code && x.Answer.Created == y.Answer.Created
	if x.Answer.Generation != 0 && y.Answer.Generation != 0 {
		same = same && x.Answer.Generation == y.Answer.Generation
	}
	// An upload that is refused before its bytes are read is not in the log. It has the revision of the
	// state that refused it.
	unread := x.Kind == lincheck.PutContent && x.Result == lincheck.Refused
	if x.Answer.Revision != 0 && y.Answer.Revision != 0 && !unread {
		same = same && x.Answer.Revision == y.Answer.Revision
	}
	if !same {
		u.violation("applied-twice: request %s had two answers\n\t%v\n\t%v", x.Key, x, y)
	}
}

// attempt sends a request once, to one node, and reads the answer.
func (u *user) attempt(r *request, node int, timeout time.Duration) {
	op := &r.op
	process := u.m.processNumber(node)
	op.Sent++
	op.Node, op.Answer = fmt.Sprintf("n%d", node), lincheck.Answer{}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	connected := false // http may send a request with a key twice; the second error says nothing about the first
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected = true }})
	began := time.Now()
	resp, err := u.m.web.Do(u.http(ctx, r, node))
	if err != nil {
		op.Result, op.Code = lincheck.Unknown, "no answer"
		if !connected || op.Kind == lincheck.Read || op.Kind == lincheck.ReadContent {
			op.Result = lincheck.Failed
		}
		return
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	op.Answer.InTime = time.Since(began) < r.wait*9/10
	if op.Life = process; u.m.processNumber(node) != process {
		op.Life = 0
	}
	u.recordResponse(r, resp, body, err)
}

// http returns the HTTP request for one node.
func (u *user) http(ctx context.Context, r *request, node int) *http.Request {
	op := &r.op
	method, path, query := http.MethodGet, "/v1/chains/"+op.Chain, url.Values{}
	switch op.Kind {
	case lincheck.Put:
		method = http.MethodPut
	case lincheck.Delete:
		method = http.MethodDelete
		query.Set("reason", "linear")
	case lincheck.PutContent:
		method, path = http.MethodPut, path+"/content"
	case lincheck.ReadContent:
		path += "/content"
	}
	query.Set("timeout", leaderWait.String())
	if op.Level != "" {
		query.Set("consistency", op.Level)
	}
	if op.After != 0 {
		query.Set("revision", strconv.FormatUint(op.After, 10))
		query.Set("wait", r.wait.String())
	}
	target := "http://" + u.m.http(node) + path + "?" + query.Encode()
	req, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(r.body))
	if err != nil {
		panic(err) // all parts are valid
	}
	if op.Key != "" {
		req.Header.Set(api.HeaderIdempotencyKey, op.Key)
	}
	switch {
	case op.IfGen != 0:
		req.Header.Set("If-Match", fmt.Sprintf("%q", strconv.FormatUint(op.IfGen, 10)))
	case op.IfSHA != "":
		req.Header.Set("If-Match", fmt.Sprintf("%q", op.IfSHA))
	case op.IfNone:
		req.Header.Set("If-None-Match", "*")
	}
	return req
}

// recordResponse records a response in the operation.
func (u *user) recordResponse(r *request, resp *http.Response, body []byte, err error) {
	op, a := &r.op, &r.op.Answer
	a.Revision, _ = strconv.ParseUint(resp.Header.Get(api.HeaderRevision), 10, 64)
	a.Lineage, a.KnownLeader = resp.Header.Get(api.HeaderLineage), resp.Header.Get(api.HeaderKnownLeader)
	a.LastContact = resp.Header.Get(api.HeaderLastContact)
	op.Code = resp.Header.Get(api.HeaderCode)
	reads := op.Kind == lincheck.Read || op.Kind == lincheck.ReadContent
	switch {
	case err != nil && reads:
		op.Result, op.Code = lincheck.Failed, "interrupted"
	case err != nil:
		op.Result, op.Code = lincheck.Unknown, "interrupted"
	case resp.StatusCode >= http.StatusBadRequest:
		u.recordError(op, api.Code(op.Code))
	case op.Kind == lincheck.ReadContent:
		sum := sha256.Sum256(body)
		op.Result, a.Exists, a.Content = lincheck.OK, true, hex.EncodeToString(sum[:])
		if tag := resp.Header.Get("ETag"); tag != strconv.Quote(a.Content) {
			u.violation("content: %v\n\thas the ETag %s", op, tag)
		}
	case op.Kind == lincheck.Delete:
		op.Result = lincheck.OK
	case op.Kind == lincheck.PutContent:
		var put api.ContentPut
		if json.Unmarshal(body, &put) != nil || put.SHA256 != op.Value {
			u.violation("content: %v\n\twas answered %s", op, body)
		}
		op.Result, a.Revision, a.Content = lincheck.OK, put.Version, put.SHA256
	default:
		var c api.Chain
		if json.Unmarshal(body, &c) != nil {
			u.violation("answer: %v\n\twas answered %s", op, body)
		}
		a.Created = resp.StatusCode == http.StatusCreated
		u.recordChain(op, &c)
	}
}

// recordChain records a chain in the answer.
func (u *user) recordChain(op *lincheck.Op, c *api.Chain) {
	a := &op.Answer
	op.Result, a.Exists, a.Generation, a.Value = lincheck.OK, true, c.Generation, c.Spec.Labels["v"]
	if c.Content != nil {
		a.Content = c.Content.SHA256
	}
	if op.Kind == lincheck.Put && a.Value != op.Value {
		if op.Sent == 1 {
			u.violation("answer: %v\n\tshows another spec than was sent", op)
		}
		a.Generation, a.Value = 0, "" // the stored answer was too long, so the current chain was returned
	}
}

// recordError distinguishes three kinds of errors: the state machine has refused the
// operation, it was not applied, or its outcome is unknown.
func (u *user) recordError(op *lincheck.Op, code api.Code) {
	reads := op.Kind == lincheck.Read || op.Kind == lincheck.ReadContent
	switch code {
	case api.UnknownChain:
		switch {
		case op.Kind == lincheck.Put && op.Sent > 1: // it was created, and has been deleted since
			op.Result = lincheck.OK
		case reads:
			op.Result = lincheck.OK
		default:
			op.Result = lincheck.Refused
		}
	case api.StaleGeneration, api.StaleContent, api.Exists:
		op.Result = lincheck.Refused
	case api.NoLeader, api.TooFewHolders, api.Overloaded, api.NoLiveCopy, api.NoSpace:
		op.Result = lincheck.Failed
	case api.OutcomeUnknown, api.NotReady, api.Internal:
		op.Result = lincheck.Unknown
	default:
		op.Result = lincheck.Unknown
		u.violation("answer: %v\n\tis not valid for this request", op)
	}
	if reads && op.Result == lincheck.Unknown {
		op.Result = lincheck.Failed
	}
	if code == api.Internal {
		u.violation("answer: %v", op)
	}
}

// library sends an operation through package client, which retries it.
func (u *user) library(r *request) {
	nodes := u.rng.Perm(u.m.count)
	for i := range nodes {
		nodes[i]++
	}
	u.through(u.m.retrying(5*time.Second, nodes...), r)
}

// through sends an operation through a client, and records its answer.
func (u *user) through(c *client.Client, r *request) {
	op := &r.op
	op.Sent, op.Node = 2, "any" // at least one
	var at client.Meta
	opts := []client.CallOption{client.Within(leaderWait), client.WithMeta(&at)}
	if op.Level != "" {
		opts = append(opts, client.At(op.Level))
	}
	if op.Key != "" {
		opts = append(opts, client.Key(op.Key))
	}
	switch {
	case op.IfGen != 0:
		opts = append(opts, client.IfGeneration(op.IfGen))
	case op.IfSHA != "":
		opts = append(opts, client.IfSHA256(op.IfSHA))
	case op.IfNone:
		opts = append(opts, client.CreateOnly())
	}
	timeout := retryTimeout
	if u.rng.IntN(3) == 0 { // it ends before, while or just after the client leaves a silent node
		timeout = time.Duration(100+u.rng.IntN(1900)) * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	err := u.call(ctx, c, r, opts)
	op.Answer.Created = at.Created
	if op.Kind != lincheck.PutContent && op.Kind != lincheck.Delete {
		op.Answer.Revision = at.Revision
	}
	op.Answer.Lineage, op.Answer.KnownLeader, op.Answer.LastContact = at.Lineage, strconv.FormatBool(at.KnownLeader), at.LastContact.String()
	if err == nil {
		return
	}
	op.Code, op.Result = err.Error(), lincheck.Unknown
	p, ok := errors.AsType[*api.Problem](err)
	reads := op.Kind == lincheck.Read || op.Kind == lincheck.ReadContent
	if !reads {
		op.Answer = lincheck.Answer{}
	}
	switch {
	case reads && (!ok || p.Code != api.UnknownChain):
		op.Result = lincheck.Failed
	case ok && (p.Code == api.StaleGeneration || p.Code == api.Exists || p.Code == api.StaleContent || p.Code == api.UnknownChain):
		op.Code = string(p.Code)
		u.recordError(op, p.Code)
	}
}

// call calls the method of package client for the operation.
func (u *user) call(ctx context.Context, c *client.Client, r *request, opts []client.CallOption) error {
	op := &r.op
	switch op.Kind {
	case lincheck.Put:
		chain, err := c.PutChain(ctx, op.Chain, r.spec, opts...)
		if err == nil {
			u.recordChain(op, chain)
		}
		return err
	case lincheck.Delete:
		done, err := c.DeleteChain(ctx, op.Chain, "linear", opts...)
		if err == nil {
			op.Result, op.Answer.Revision = lincheck.OK, done.Revision
		}
		return err
	case lincheck.PutContent:
		put, err := c.PutContent(ctx, op.Chain, bytes.NewReader(r.body), int64(len(r.body)), opts...)
		if err == nil {
			op.Result, op.Answer.Revision, op.Answer.Content = lincheck.OK, put.Version, put.SHA256
		}
		return err
	case lincheck.Read:
		chain, err := c.Chain(ctx, op.Chain, opts...)
		if err == nil {
			u.recordChain(op, chain)
		}
		return err
	default:
		content, err := c.Content(ctx, op.Chain, opts...)
		if err != nil {
			return err
		}
		defer content.Close()
		sum := sha256.New()
		if _, err := io.Copy(sum, content); err != nil {
			return err
		}
		op.Result, op.Answer.Exists, op.Answer.Content = lincheck.OK, true, hex.EncodeToString(sum.Sum(nil))
		return nil
	}
}
