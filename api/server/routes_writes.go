package server

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"runtime"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/openapi"
	"github.com/holdfast-cluster/holdfast/internal/limits"
)

const writesPath = "/v1/chains:writes"

// addWritesRoute adds the route for joined writes. It is local: each write is forwarded as an ordinary
// request, so the leader need not know the route.
//
// The Go client of 0.4.0 uses the route. A reverse proxy that cannot turn off the buffering of answers should
// refuse the path, because that client then sends each write separately.
func (s *Server) addWritesRoute() {
	s.plain(route{
		method: http.MethodPost, path: writesPath, id: "write-chains", summary: "Send several writes of chains at once",
		kind: local, body: api.ChainWrites{},
		doc: routeDoc{
			text: "Each write is handled like a concurrent request to /v1/chains/{id}, in no particular order. " +
				"The answer is 200 even if some are refused. It has one line of JSON for each write, as soon as that " +
				"has ended. A write without a line may have been applied: repeat it with its key.",
			media: api.ChainWriteAnswersType, answer: api.ChainWriteAnswer{},
			gives: []openapi.Value{header("X-Accel-Buffering", "no: a proxy must pass each line on at once")},
		},
	}, nil, s.writeChains)
}

// writeChains serves all writes of a request concurrently, and sends each answer when it is ready.
func (s *Server) writeChains(w http.ResponseWriter, r *http.Request) error {
	x := exchangeOf(r.Context())
	var body api.ChainWrites
	if err := x.decode(&body, false); err != nil {
		return err
	}
	count := len(body.Writes)
	if count == 0 || count > api.ChainWritesMax {
		return api.InvalidField("writes", "writes: %d are given, but 1 to %d are allowed", count, api.ChainWritesMax)
	}
	x.releaseDecoded() // the writes reserve their own memory, and must not wait for this request

	lines := make(chan []byte, count)
	for i := range body.Writes {
		go func() { lines <- answerLine(i, s.serveJoined(r, i, &body.Writes[i])) }()
	}
	w.Header().Set("Content-Type", api.ChainWriteAnswersType)
	w.Header().Set("X-Accel-Buffering", "no")
	for left := count; left > 0; left-- {
		_, _ = w.Write(<-lines) // if the client is gone, the context ends the other writes
		if left > 1 && isDrained(lines) {
			_ = http.NewResponseController(w).Flush() // as above
		}
	}
	return nil
}

// isDrained reports whether no further answer is about to be ready. Writes that are committed together
// end together, so yielding to them first saves a system call for each.
func isDrained(lines chan []byte) bool {
	if len(lines) == 0 {
		runtime.Gosched()
	}
	return len(lines) == 0
}

// countedKey marks the context of a write that takes the place of its carrier in the limit of requests.
// So joined writes take as many places as separate ones.
type countedKey struct{}

// serveJoined returns the answer to one write of the request carrier. The write takes the whole path of a
// request, with its checks, limits and metrics.
func (s *Server) serveJoined(carrier *http.Request, index int, write *api.ChainWrite) (answer *buffer) {
	answer = &buffer{header: http.Header{}}
	if p := checkJoined(write); p != nil {
		s.writeProblem(answer, p)
		return answer
	}
	defer func() {
		if recover() != nil { // serve has reported the cause, and wants to break a connection that others share
			answer = &buffer{header: http.Header{}}
			s.writeProblem(answer, s.describe(carrier.Context(), ErrOutcomeUnknown))
		}
	}()
	ctx := carrier.Context()
	if index == 0 {
		ctx = context.WithValue(ctx, countedKey{}, true)
	}
	s.ServeHTTP(answer, joinedRequest(carrier, write).WithContext(ctx))
	return answer
}

// checkJoined refuses other methods, and texts that could not be forwarded in the head of a request.
func checkJoined(write *api.ChainWrite) *api.Problem {
	if write.Method != http.MethodPut && write.Method != http.MethodDelete {
		return api.InvalidField("method", "method: %.40q cannot be joined: use PUT or DELETE", write.Method)
	}
	for _, f := range []struct{ name, text string }{
		{"chain", write.Chain},
		{"if_match", write.IfMatch},
		{"if_none_match", write.IfNoneMatch},
		{"timeout", write.Timeout},
		{"reason", write.Reason},
	} {
		if p := checkText(f.name, f.text, limits.JoinedBytes); p != nil {
			return p
		}
	}
	return nil
}

// joinedRequest returns a write as a request of its own, from the sender of the carrier. The id is
// escaped, so the path cannot be that of another route.
func joinedRequest(carrier *http.Request, write *api.ChainWrite) *http.Request {
	const chains = "/v1/chains/"
	query, head := url.Values{}, http.Header{"Content-Type": {"application/json"}}
	for _, f := range []struct {
		in         map[string][]string
		name, text string
	}{
		{query, "timeout", write.Timeout},
		{query, "reason", write.Reason},
		{head, "Authorization", carrier.Header.Get("Authorization")},
		{head, api.HeaderIdempotencyKey, write.Key},
		{head, "If-Match", write.IfMatch},
		{head, "If-None-Match", write.IfNoneMatch},
	} {
		if f.text != "" {
			f.in[f.name] = []string{f.text}
		}
	}
	target := &url.URL{Path: chains + write.Chain, RawPath: chains + url.PathEscape(write.Chain)}
	target.RawQuery = query.Encode()
	return &http.Request{
		Method: write.Method, URL: target,
		Proto: carrier.Proto, ProtoMajor: carrier.ProtoMajor, ProtoMinor: carrier.ProtoMinor,
		Host: carrier.Host, RemoteAddr: carrier.RemoteAddr, TLS: carrier.TLS,
		Header: head, Body: io.NopCloser(strings.NewReader(write.Body)), ContentLength: int64(len(write.Body)),
	}
}

// answerLine encodes the answer to a write, without the headers that only concern its transport.
func answerLine(index int, answer *buffer) []byte {
	out := api.ChainWriteAnswer{
		Index: index, Status: answer.status, Headers: map[string]string{}, Body: answer.body.Bytes(),
	}
	for name, values := range answer.header {
		switch name {
		case "Cache-Control", "Content-Length", "Content-Type", "Date":
		default:
			out.Headers[name] = strings.Join(values, ", ")
		}
	}
	var line bytes.Buffer
	enc := json.NewEncoder(&line)
	enc.SetEscapeHTML(false)
	if enc.Encode(&out) != nil { // the leader's port has answered with plain text
		out.Body = nil
		_ = enc.Encode(&out) // only the body can fail
	}
	return line.Bytes()
}
