package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// problem returns the answer for an error. If the error requires another attempt, it marks the
// exchange, and the answer is discarded.
func (s *Server) problem(ctx context.Context, err error) *api.Problem {
	x := exchangeOf(ctx)
	p := s.describe(ctx, err)
	if p.Code == api.NoLeader || p.Code == api.OutcomeUnknown {
		x.again = p.Code
	}
	return p
}

func (s *Server) describe(ctx context.Context, err error) *api.Problem {
	var p *api.Problem
	var r *Refusal
	switch {
	case errors.As(err, &p):
		return p
	case errors.As(err, &r):
		return refusal(r.Code, r.Detail)
	case errors.Is(err, ErrNotLeader):
		return api.NewProblem(api.NoLeader, "no leader is known: retry in a moment")
	case errors.Is(err, ErrOutcomeUnknown):
		return api.NewProblem(api.OutcomeUnknown, "the write may or may not have been applied: retry with the same Idempotency-Key")
	case ctx.Err() != nil:
		return api.NewProblem(api.NotReady, "the request was cancelled: %v", context.Cause(ctx))
	}
	s.cfg.OnError(fmt.Errorf("handle a request: %w", err))
	return api.NewProblem(api.Internal, "internal error: see the log of this node")
}

// textMax limits the texts of an answer, which may quote the request.
const textMax = 1000

// oneLine returns a text without control characters, and limits its length.
func oneLine(text string) string {
	text = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "\uFFFD"))
	if len(text) > textMax {
		text = strings.ToValidUTF8(text[:textMax], "") + " …"
	}
	return text
}

// finish cleans the texts of a problem, and adds the headers and the leader.
func (s *Server) finish(w http.ResponseWriter, p *api.Problem) {
	p.Detail, p.Field = oneLine(p.Detail), api.NullString(oneLine(string(p.Field)))
	w.Header().Set(api.HeaderCode, string(p.Code))
	w.Header().Set("Cache-Control", "no-store")
	if p.Status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", "Bearer")
	}
	if retry := p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests; retry && w.Header().Get("Retry-After") == "" {
		w.Header().Set("Retry-After", "1")
	}
	if l := s.cfg.Leadership.Status().Leader; l != nil && p.Leader == nil {
		p.Leader = &api.Leader{Node: string(l.Node), HTTP: l.HTTP}
	}
}

// writeProblem writes an error answer.
func (s *Server) writeProblem(w http.ResponseWriter, p *api.Problem) {
	s.finish(w, p)
	writeJSON(w, p.Status, api.ProblemType, p)
}

// writeJSON states the length, so that the answer is complete before its handler returns.
func writeJSON(w http.ResponseWriter, status int, contentType string, body any) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(body); err != nil {
		panic(err) // a defect, such as a NaN; see recoverPanic
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Length", strconv.Itoa(b.Len()))
	w.WriteHeader(status)
	_, _ = b.WriteTo(w) // the client is gone if this fails
}

// fieldName matches the field at the start of a refusal; see [fsm.Result].
var fieldName = regexp.MustCompile(`^([a-z][a-z0-9_]*): `)

// fieldOf returns the field that the error of a spec or a configuration is about, or "".
func fieldOf(err error) string {
	if invalid, ok := errors.AsType[*placement.FieldError](err); ok {
		return invalid.Field
	}
	return ""
}

// refusal returns the problem for a refusal of the state machine.
func refusal(code placement.Code, detail string) *api.Problem {
	p := api.NewProblem(api.Code(code), "%s", detail)
	if m := fieldName.FindStringSubmatch(detail); m != nil && code == placement.Invalid {
		p.Field = api.NullString(m[1])
	}
	return p
}

// refused returns the problem of a refused operation, or nil.
func refused(r fsm.Result) error {
	if r.OK() {
		return nil
	}
	return refusal(r.Code, r.Detail)
}

func unknownChain(id placement.ChainID) error {
	return api.NewProblem(api.UnknownChain, "chain %s does not exist", id)
}

func unknownNode(id placement.NodeID) error {
	return api.NewProblem(api.UnknownNode, "node %s does not exist", id)
}

// errorf is fmt.Errorf for texts that become part of a problem.
func errorf(format string, args ...any) error { return fmt.Errorf(format, args...) }

func sortedNames[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
