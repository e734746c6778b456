package proxy

import (
	"hash/maphash"
	"net/http"
	"sync/atomic"

	"github.com/holdfast-cluster/holdfast/internal/limits"
)

// requestBytes is what a request counts for besides its headers: its buffers, and the start of its body.
const requestBytes = 32 << 10

// BodyShare is the part of the memory that kept bodies may take: a quarter. So uploads never keep other
// requests out.
const BodyShare = 4

// budget counts bytes up to a limit.
type budget struct {
	limit int64
	used  atomic.Int64
}

func (b *budget) take(n int64) bool {
	if b.used.Add(n) > b.limit {
		b.give(n)
		return false
	}
	return true
}

func (b *budget) give(n int64) { b.used.Add(-n) }

// keyCounters is the number of counters for the requests of all keys. Keys that share one count as one key.
const keyCounters = 1 << 14

// admit takes the memory for a request, and reports whether there is any. A key with few requests may use the
// reserve, so that one with thousands does not keep it out.
func (p *Proxy) admit(q *request) bool {
	ofKey := &p.perKey[maphash.String(p.seed, q.key)%keyCounters]
	few := ofKey.Add(1) <= limits.ReserveRequests
	switch {
	case p.waiting.take(q.size):
		q.memory = &p.waiting
	case few && p.reserve.take(q.size):
		q.memory = &p.reserve
	default:
		ofKey.Add(-1)
		return false
	}
	q.ofKey = ofKey
	return true
}

// window is the part of an upload over HTTP/2 that net/http accepts before anyone reads it. It counts unless it is
// known to be empty, also once the answer has begun. It is never refused, but keeps further requests out.
type window struct {
	memory *budget // nil without a window
	ofKey  *atomic.Int32
	counts bool
}

// count begins or ends counting the window.
func (w *window) count(on bool) {
	const windowBytes = limits.StreamBytes + 64<<10 // with the part that was read, and the buffer that passes it on
	switch {
	case w.memory == nil || on == w.counts:
	case on:
		w.memory.used.Add(windowBytes)
		w.ofKey.Add(1)
	default:
		w.memory.give(windowBytes)
		w.ofKey.Add(-1)
	}
	w.counts = on
}

// sizeOf returns what a request counts for while it waits for its answer.
func sizeOf(r *http.Request) int64 {
	const entryBytes = 200 // of a header, in the maps that are made of them
	size := requestBytes + 2*len(r.RequestURI)
	for name, values := range r.Header {
		for _, value := range values {
			size += entryBytes + len(name) + len(value)
		}
	}
	return int64(size)
}
