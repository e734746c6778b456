package server

import (
	"cmp"
	"context"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Paths of a content and of its commit.
const (
	contentPath = "/v1/chains/{id}/content"
	commitPath  = contentPath + "/commit"
)

func (s *Server) addContentRoutes() {
	path := contentPath
	s.plain(route{
		method: http.MethodGet, path: path, id: "get-content", summary: "The bytes of a chain",
		long: true, doc: getContentDoc(),
	}, []string{"consistency", "timeout", "revision", "wait"}, s.getContent)
	s.plain(route{
		method: http.MethodPut, path: path, id: "put-content", summary: "Store the bytes of a chain",
		long: true, doc: putContentDoc(),
	}, []string{"timeout", "reason", "keep"}, s.putContent)
	handle(s, route{method: http.MethodPost, path: commitPath, id: "commit-content", summary: "Make stored bytes the current content: for nodes only", kind: write, nodes: true, body: api.ContentCommit{}}, s.commitContent)
	s.addSupplyRoute()
}

// putContent streams the body, which may be larger than memory.
func (s *Server) putContent(w http.ResponseWriter, r *http.Request) error {
	x := exchangeOf(r.Context())
	cfg := s.cfg.State.View().Config
	write, err := s.contentWrite(x, r)
	if err == nil {
		err = mayHaveContent(s.cfg.State.View().Chain(write.Chain))
	}
	switch {
	case err != nil:
		return err
	case s.cfg.Content == nil:
		return s.withoutStore("stores")
	case r.ContentLength < 0:
		return api.NewProblem(api.LengthRequired, "a Content-Length is required")
	case r.ContentLength > cfg.ContentSizeMax:
		return api.NewProblem(api.TooLarge, "the content has %d bytes, content_size_max is %d", r.ContentLength, cfg.ContentSizeMax)
	}
	leader := &committer{s: s, x: x, write: write}
	if err := leader.applyConditions(r.Context()); err != nil {
		return err
	}
	out, err := s.cfg.Content.Put(r.Context(), leader.write, leader, paced(w, r, s.limits.Stall))
	if err != nil {
		s.limitBody(w, r)
		return s.explainExternal(write.Chain, s.problem(r.Context(), err))
	}
	if out.Holders == nil {
		out.Holders = []string{}
	}
	w.Header().Set("ETag", `"`+out.SHA256+`"`)
	s.stamp(x, s.cfg.State.View())
	writeJSON(w, http.StatusOK, "application/json", out)
	return nil
}

func (s *Server) contentWrite(x *exchange, r *http.Request) (ContentWrite, error) {
	out := ContentWrite{Size: r.ContentLength, Actor: actor(r.Context()), Timeout: x.timeout}
	var err error
	if out.Chain, err = chainID("id", r.PathValue("id")); err != nil {
		return out, err
	}
	if out.Reason, err = x.reasonOf(""); err != nil {
		return out, err
	}
	if err := requireWhole(r.Header); err != nil {
		return out, err
	}
	if p := x.readKey(); p != nil {
		return out, p
	}
	out.Key = x.request.Key
	token, err := number(api.HeaderOwnerToken, r.Header.Get(api.HeaderOwnerToken))
	if err != nil {
		return out, err
	}
	out.Token = token
	out.Keep, err = s.keepsReplaced(r)
	return out, err
}

var sha256Form = regexp.MustCompile(`^[0-9a-f]{64}$`)

// contentHash returns the request hash of a content. A retried PUT counts as the same request even
// if it stored the bytes on other nodes.
func contentHash(path, sha256 string) []byte {
	return requestHash(http.MethodPut, path, []byte(sha256))
}

// commitContent commits for another node.
func (s *Server) commitContent(ctx context.Context, in *chainWrite) (*api.ContentPut, error) {
	x := exchangeOf(ctx)
	id, err := chainID("id", in.ID)
	if err != nil {
		return nil, err
	}
	var body api.ContentCommit
	if err := x.decode(&body, false); err != nil {
		return nil, err
	}
	if !sha256Form.MatchString(body.SHA256) {
		return nil, api.InvalidField("sha256", "sha256: %.80q is not a SHA-256 in lower-case hexadecimal", body.SHA256)
	}
	reason, err := x.reasonOf("")
	if err != nil {
		return nil, err
	}
	x.request.Hash = contentHash(strings.TrimSuffix(x.r.URL.Path, "/commit"), body.SHA256)
	return s.commitStored(ctx, id, reason, body)
}

// commitStored makes bytes that holders have on disk the current content.
func (s *Server) commitStored(ctx context.Context, id placement.ChainID, reason string, body api.ContentCommit) (*api.ContentPut, error) {
	op := &fsm.CommitContent{Chain: id, Base: placement.Revision(body.Base), SHA256: body.SHA256, Size: body.Size, Lineage: body.Lineage}
	if s.cfg.State.View().FeatureLevel >= feature.Owners { // older builds do not know the field
		op.Token = body.Token
	}
	out := &api.ContentPut{SHA256: body.SHA256, Size: body.Size, Holders: []string{}}
	for _, h := range body.Holders {
		node, err := nodeID("holders", h.Node)
		if err != nil {
			return nil, err
		}
		op.Holders = append(op.Holders, fsm.StoredCopy{Node: node, Incarnation: placement.Incarnation(h.Incarnation), Epoch: placement.Epoch(h.Epoch)})
	}
	var commit fsm.Body = op
	if body.Keep { // the node that has received the content has checked the feature level
		commit = (*fsm.ReplaceContent)(op)
	}
	r, err := s.propose(ctx, reason, commit)
	if err != nil {
		return nil, err
	}
	c := r.Chain
	if c == nil {
		c = s.cfg.State.View().Chain(id)
	}
	if c != nil && c.Content != nil && c.Content.SHA256 == body.SHA256 {
		out.Version = uint64(c.Content.Version)
		out.Holders = storedOn(c)
	}
	return out, nil
}

// storedOn returns the nodes that had the content on disk when c was committed. A retry gets the
// same nodes as the first request (docs/internals/rules.md#s20).
func storedOn(c *placement.Chain) []string {
	out := []string{}
	for i := range c.Holders {
		h := &c.Holders[i]
		if h.Phase == placement.Ready && !h.Lost && !h.Unconfirmed && h.SHA256 == c.SHA256() {
			out = append(out, string(h.Node))
		}
	}
	return out
}

// getContent returns exactly the version in the state at the requested consistency
// (docs/internals/rules.md#s3).
func (s *Server) getContent(w http.ResponseWriter, r *http.Request) error {
	x := exchangeOf(r.Context())
	id, err := chainID("id", r.PathValue("id"))
	if err != nil {
		return err
	}
	if s.cfg.Content == nil {
		return cmp.Or(mayHaveContent(s.cfg.State.View().Chain(id)), s.withoutStore("serves"))
	}
	until := time.Now().Add(x.timeout)
	v, err := s.catchUp(x)
	if err == nil && x.revision > 0 {
		v, err = s.passed(x, v)
	}
	if err == nil {
		v, err = s.awaitLiveCopy(r.Context(), v, id, until)
	}
	if err != nil {
		return err
	}
	s.stamp(x, v)
	c := v.Chain(id)
	switch {
	case c == nil:
		return unknownChain(id)
	case c.Content == nil:
		empty := api.NewProblem(api.NoLiveCopy, "chain %s has no content yet", id)
		return cmp.Or(mayHaveContent(c), s.explainExternal(id, empty))
	}
	read := ContentRead{Chain: id, Content: *c.Content, Sources: v.LiveSources(c, ""), Length: c.Content.Size}
	if len(read.Sources) == 0 {
		return api.NewProblem(api.NoLiveCopy, "no node with a live copy of chain %s is reachable", id)
	}
	return s.sendContent(w, r, contentResource(c), read)
}

// copyWaitersMax limits the reads that wait for a live copy, so that they leave most of
// [Limits.Contents] to other chains.
const copyWaitersMax = 32

// awaitLiveCopy returns v or a later state. It waits, at most until the given time, while a chain
// has no live copy but can expect one.
func (s *Server) awaitLiveCopy(ctx context.Context, v *fsm.View, id placement.ChainID, until time.Time) (*fsm.View, error) {
	mayWait := s.copyWaiters.Add(1) <= copyWaitersMax
	defer s.copyWaiters.Add(-1)
	for mayWait && s.expectsLiveCopy(v, v.Chain(id)) {
		select {
		case <-v.Next():
			v = s.cfg.State.View()
		case <-time.After(time.Until(until)):
			return v, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return v, nil
}

// expectsLiveCopy reports whether c has no live copy, although a running node holds its content.
// That is so after a restart, until the node has reported its copies (docs/internals/rules.md#s2), and while
// it adopts a copy, as after an undelete.
func (s *Server) expectsLiveCopy(v *fsm.View, c *placement.Chain) bool {
	if c == nil || c.Content == nil || v.LiveCount(c) > 0 {
		return false
	}
	self := s.cfg.Leadership.Status().Node
	return slices.ContainsFunc(c.Holders, func(h placement.Holder) bool {
		n := v.Node(h.Node)
		runs := h.Node == self || n != nil && n.State == placement.NodeAlive
		return runs && (h.Phase == placement.Ready && h.SHA256 == c.SHA256() || h.Phase == placement.Pulling && v.Adopts(h.Node, c.ID))
	})
}

// passed returns v or a later state that is newer than ?revision=. Unlike other reads, it fails if
// that takes too long: a new owner that reads at its token must get the last content of its predecessor.
func (s *Server) passed(x *exchange, v *fsm.View) (*fsm.View, error) {
	ctx, cancel := context.WithTimeout(x.r.Context(), max(x.wait, x.timeout))
	defer cancel()
	v, err := s.reach(ctx, x.revision+1, v.Lineage)
	if err != nil {
		return nil, api.NewProblem(api.NotReady, "node %s has no state newer than revision %d yet: retry, or ask another node", s.cfg.Leadership.Status().Node, x.revision)
	}
	return v, nil
}
