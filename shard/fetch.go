package shard

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Path is where your HTTP server must pass requests to the [Set].
const Path = "/.holdfast/shard"

// A replica posts a fetch to the primary, again and again. Its position confirms what it has. The answer is 200
// with the output of [Store].Send, 204 if nothing was written for fetchWait, or 409 if the replica is not attached.
type fetch struct {
	Chain  placement.ChainID `json:"chain"`
	ID     string            `json:"id"`
	Node   placement.NodeID  `json:"node"`
	Leads  placement.Token   `json:"leads"` // under which the primary must lead
	Token  placement.Token   `json:"token"` // this and Offset are the replica's position
	Offset uint64            `json:"offset"`
}

const (
	headerSince   = "Holdfast-Since" // the argument of Send
	trailerResult = "Holdfast-Result"
	resultOK      = "ok" // otherwise the trailer has the error of Send

	fetchBytesMax = 4 << 10
	fetchWait     = 2 * time.Second
	writeTimeout  = 10 * time.Second // for a replica to take writeBytesMax
	writeBytesMax = 32 << 10
)

// ServeHTTP answers the replicas on other nodes.
func (s *Set) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !s.cfg.accepts(r.Header) {
		http.Error(w, "the request has none of this node's secrets (shard.Config.Secrets)", http.StatusForbidden)
		return
	}
	var f fetch
	if err := json.NewDecoder(io.LimitReader(r.Body, fetchBytesMax)).Decode(&f); err != nil {
		http.Error(w, "the request is not that of a replica", http.StatusBadRequest)
		return
	}
	var p *primary
	s.mu.Lock()
	if c := s.copies[holder.Replica{Chain: f.Chain, ID: f.ID}]; c != nil {
		p = c.primary.Load()
	}
	s.mu.Unlock()
	if p != nil && p.token == f.Leads && p.answer(r.Context(), w, &f) {
		return
	}
	http.Error(w, "this node does not lead, or has not attached "+string(f.Node), http.StatusConflict)
}

// answer sends a replica what it lacks. It returns false if the replica is not attached.
func (p *primary) answer(ctx context.Context, w http.ResponseWriter, f *fetch) bool {
	leave := p.connect(f)
	if leave == nil {
		return false
	}
	defer leave()
	ctx, cancel := context.WithTimeout(ctx, fetchWait)
	defer cancel()
	defer context.AfterFunc(p.life, cancel)()
	since := p.shared(placement.Position{Token: f.Token, Offset: f.Offset})
	w.Header().Set(headerSince, strconv.FormatUint(since, 10))
	if !p.await(ctx, func() bool { return p.offset > since }) {
		w.WriteHeader(http.StatusNoContent)
		return true
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Trailer", trailerResult)
	if since == 0 { // it may take long until the first byte
		_ = http.NewResponseController(w).Flush()
	}
	result := resultOK
	if err := p.store.Send(sender{p.life, w}, since); err != nil {
		result = "Send has failed: " + err.Error()
	}
	w.Header().Set(trailerResult, result)
	return true
}

// connect records a fetch, and returns the function that records its end, or nil if the replica is not attached.
func (p *primary) connect(f *fetch) (leave func()) {
	p.update(func() {
		r := p.replicas[f.Node]
		if r == nil {
			return
		}
		r.offset = 0
		if f.Token == p.token {
			r.offset = f.Offset
		}
		r.open++
		p.senders.Add(1)
		leave = func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			r.open--
			r.seen = time.Now()
			p.senders.Done()
		}
	})
	return leave
}

// sender writes to a replica while that takes the bytes, and the primary leads.
type sender struct {
	life context.Context
	w    http.ResponseWriter
}

// Write implements io.Writer.
func (s sender) Write(p []byte) (written int, err error) {
	for part := range slices.Chunk(p, writeBytesMax) {
		if s.life.Err() != nil {
			return written, errNotPrimary
		}
		http.NewResponseController(s.w).SetWriteDeadline(time.Now().Add(writeTimeout))
		n, err := s.w.Write(part)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
