package shard

import (
	"context"
	"encoding/json"
	"fmt"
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
// with the output of [Store].Send, 204 if nothing was written for fetchWait, or 409 if the replica is not attached,
// or claims a write that the primary lacks.
type fetch struct {
	Chain  placement.ChainID `json:"chain"`
	ID     string            `json:"id"`
	Node   placement.NodeID  `json:"node"`
	Leads  placement.Token   `json:"leads"` // under which the primary must lead
	Token  placement.Token   `json:"token"` // this and Offset are the replica's position
	Offset uint64            `json:"offset"`
	Sound  bool              `json:"sound,omitempty"` // the replica's volume takes writes promptly
}

const (
	headerSince   = "Holdfast-Since"  // the argument of Send
	headerSize    = "Holdfast-Size"   // of the primary's files, with a full copy
	headerHistory = "Holdfast-Tokens" // for a replica that lacks the primary's token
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
	r := p.connect(f.Node)
	if r == nil {
		return false
	}
	defer p.disconnect(r)
	if f.Token == p.token && !p.has(f.Offset) {
		http.Error(w, fmt.Sprintf("the primary has not written offset %d", f.Offset), http.StatusConflict)
		return true
	}
	since := p.confirm(r, f)
	ctx, cancel := context.WithTimeout(ctx, fetchWait)
	defer cancel()
	defer context.AfterFunc(p.life, cancel)()
	w.Header().Set(headerSince, strconv.FormatUint(since, 10))
	if !p.await(ctx, func() bool { return p.offset > since }) {
		w.WriteHeader(http.StatusNoContent)
		return true
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Trailer", trailerResult)
	if f.Token != p.token {
		w.Header().Set(headerHistory, p.history.String())
	}
	if since == 0 {
		w.Header().Set(headerSize, strconv.FormatUint(sizeOf(p.dir), 10))
		_ = http.NewResponseController(w).Flush() // it may take long until the first byte
	}
	result := resultOK
	out := &sender{life: p.life, w: w}
	if err := p.store.Send(out, since); err != nil {
		result = "Send has failed: " + err.Error()
		if !out.failed { // the store may have trimmed its log
			p.update(func() { r.needsAll = true })
		}
	}
	w.Header().Set(trailerResult, result)
	return true
}

// connect records the start of a fetch, which keeps the store open. It returns nil if the replica is not attached.
func (p *primary) connect(node placement.NodeID) *attachment {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.replicas[node]
	if r != nil {
		r.open++
		p.senders.Add(1)
	}
	return r
}

func (p *primary) disconnect(r *attachment) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r.open--
	r.seen = time.Now()
	p.senders.Done()
}

// has reports whether the store has reached an offset. Send can pass on a write before its call of [Use] has raised
// p.offset.
func (p *primary) has(offset uint64) bool {
	p.mu.Lock()
	known := p.offset
	p.mu.Unlock()
	if offset <= known {
		return true
	}
	at, err := p.store.Position()
	return err == nil && offset <= at.Offset
}

// confirm records what a replica has, and returns the offset after which it needs the changes.
func (p *primary) confirm(r *attachment, f *fetch) (since uint64) {
	p.update(func() {
		r.sound = f.Sound
		r.offset = 0
		if f.Token == p.token {
			r.offset = f.Offset
			r.needsAll = false
		}
		if !r.needsAll {
			since = p.history.shared(placement.Position{Token: f.Token, Offset: f.Offset})
		}
	})
	return since
}

// sender writes to a replica while that takes the bytes, and the primary leads.
type sender struct {
	life   context.Context
	w      http.ResponseWriter
	failed bool // the replica has not taken some bytes
}

// Write implements io.Writer.
func (s *sender) Write(p []byte) (written int, err error) {
	for part := range slices.Chunk(p, writeBytesMax) {
		if s.life.Err() != nil {
			return written, errNotPrimary
		}
		http.NewResponseController(s.w).SetWriteDeadline(time.Now().Add(writeTimeout))
		n, err := s.w.Write(part)
		written += n
		if err != nil {
			s.failed = true
			return written, err
		}
	}
	return written, nil
}
