package server

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// Committer reads the state and commits for the client that sends a content.
type Committer interface {
	// Current returns this node's state once it is as new as a linearizable read requires.
	Current(ctx context.Context) (*fsm.View, error)
	// Commit makes bytes that holders have on disk the chain's current content.
	Commit(ctx context.Context, c api.ContentCommit) (api.ContentPut, error)
}

// committer is the Committer of one PUT.
type committer struct {
	s     *Server
	x     *exchange // of the PUT
	write ContentWrite
	view  *fsm.View // in which the conditions were evaluated, until Current has returned it
}

// Current implements Committer.
func (c *committer) Current(ctx context.Context) (*fsm.View, error) {
	if v := c.view; v != nil {
		c.view = nil
		return v, nil
	}
	x := *c.x
	x.level, x.r = api.Linearizable, c.x.r.WithContext(ctx)
	return c.s.catchUp(&x)
}

// applyConditions refuses a PUT whose conditions do not hold, before its body is read. Otherwise it
// makes the write depend on the content for which they hold.
func (c *committer) applyConditions(ctx context.Context) error {
	if !c.x.conditions.given() {
		return nil
	}
	v, err := c.Current(ctx)
	if err != nil {
		return err
	}
	chain := v.Chain(c.write.Chain)
	if chain == nil {
		return unknownChain(c.write.Chain)
	}
	now := contentResource(chain)
	switch failed := c.x.conditions.checkWrite(now); {
	case failed == nil:
		c.write.IfMatch, c.write.First = now.tag, !now.exists
	case v.Answered(c.write.Key) || !v.Owner(chain.ID).MayWrite(c.write.Token).OK():
		// Only the bytes tell whether a known key is that of a retry (docs/internals/rules.md#s20). And a
		// former owner must learn that it is one.
		c.write.IfMatch = noContent
	default:
		c.s.stamp(c.x, v)
		return failed
	}
	c.view = v
	return nil
}

// noContent is a SHA-256 that no content has.
const noContent = "0000000000000000000000000000000000000000000000000000000000000000"

// Commit implements Committer. Its errors are of type [*api.Problem].
func (c *committer) Commit(ctx context.Context, body api.ContentCommit) (api.ContentPut, error) {
	x, err := c.exchange(ctx, body)
	if err != nil {
		return api.ContentPut{}, err
	}
	var out *api.ContentPut
	var refused *api.Problem
	answer := &buffer{header: http.Header{}}
	failed := c.s.retry(answer, x, func(ctx context.Context) api.Code {
		x.w = answer
		var err error
		if out, err = c.s.commitStored(ctx, c.write.Chain, c.write.Reason, body); err == nil {
			return ""
		}
		if refused = c.s.describe(ctx, err); refused.Code == api.NoLeader || refused.Code == api.OutcomeUnknown {
			return refused.Code
		}
		return ""
	})
	switch {
	case failed != nil:
		return api.ContentPut{}, failed
	case answer.status == 0 && out == nil:
		return api.ContentPut{}, refused
	case answer.status == 0:
		return *out, nil
	}
	return answer.contentPut()
}

// exchange returns the request that commits a content, as the leader gets it.
func (c *committer) exchange(ctx context.Context, body api.ContentCommit) (*exchange, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, errorf("encode the commit: %w", err)
	}
	x := &exchange{
		server: c.s, route: c.s.routes["POST "+commitPath], caller: c.x.caller, timeout: c.x.timeout, body: text,
		request: fsm.Request{Key: c.write.Key, Hash: contentHash(c.x.r.URL.Path, body.SHA256)},
	}
	x.r = c.x.r.Clone(context.WithValue(ctx, exchangeKey{}, x))
	x.r.Method, x.r.Header = http.MethodPost, http.Header{"Content-Type": {"application/json"}}
	if token := c.x.r.Header.Get("Authorization"); token != "" {
		x.r.Header.Set("Authorization", token) // the leader may require one, even if this node does not
	}
	x.r.URL.Path += "/commit"
	x.r.URL.RawQuery = url.Values{"timeout": {c.x.timeout.String()}, "reason": {c.write.Reason}}.Encode()
	return x, nil
}

// buffer is an http.ResponseWriter that keeps the answer.
type buffer struct {
	header http.Header
	status int // 0: no answer
	body   bytes.Buffer
}

// Header implements http.ResponseWriter.
func (b *buffer) Header() http.Header { return b.header }

// WriteHeader implements http.ResponseWriter.
func (b *buffer) WriteHeader(status int) { b.status = status }

// Write implements http.ResponseWriter.
func (b *buffer) Write(p []byte) (int, error) { return b.body.Write(p) }

// contentPut decodes the answer to a commit.
func (b *buffer) contentPut() (out api.ContentPut, err error) {
	if b.status == http.StatusOK {
		if err = json.Unmarshal(b.body.Bytes(), &out); err == nil {
			return out, nil
		}
	}
	return out, leadersProblem(b.status, b.body.Bytes())
}

// leadersProblem returns the problem that the leader answered with.
func leadersProblem(status int, body []byte) *api.Problem {
	p := new(api.Problem)
	if json.Unmarshal(body, p) != nil || p.Code == "" {
		return api.NewProblem(api.Internal, "the leader answered with status %d and no problem document", status)
	}
	return p
}
