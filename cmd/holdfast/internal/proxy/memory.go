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
