package runner

import (
	"hash/maphash"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	promptMax   = time.Second // an answer within this time shows that its request is no long poll
	promptWords = 64          // of 64 bits each, in traffic.prompt
)

// traffic counts what becomes of the requests to one process. Requests only add to it, and the monitor looks.
type traffic struct {
	seed maphash.Seed

	waiting atomic.Int64 // for the start of their answer
	answers atomic.Int64
	failed  atomic.Int64 // they have ended without an answer
	missed  atomic.Int64 // of those: the caller gave up, and a prompt answer was to be expected

	prompt [promptWords]atomic.Uint64 // a bit for the hash of each target that has had a prompt answer
}

func (t *traffic) noteSent(x *exchange) {
	x.sent = time.Now()
	t.waiting.Add(1)
}

// settle ends the wait of a request, and reports whether it was still waiting. An upgrade can fail after its answer.
func (t *traffic) settle(x *exchange) bool {
	if x.sent.IsZero() {
		return false
	}
	x.sent = time.Time{}
	t.waiting.Add(-1)
	return true
}

func (t *traffic) noteAnswer(x *exchange, r *http.Request) {
	word, bit := t.bitOf(r)
	if word.Load()&bit == 0 && time.Since(x.sent) < promptMax {
		word.Or(bit)
	}
	t.answers.Add(1)
	t.settle(x)
}

func (t *traffic) noteFailure(x *exchange, r *http.Request) {
	if !t.settle(x) {
		return
	}
	t.failed.Add(1)
	word, bit := t.bitOf(r)
	expected := word.Load()&bit != 0 || t.answers.Load() == 0
	if expected && r.Context().Err() != nil {
		t.missed.Add(1)
	}
}

// bitOf returns the place of a request in t.prompt. The query counts, because it often makes a request a long poll.
func (t *traffic) bitOf(r *http.Request) (word *atomic.Uint64, bit uint64) {
	hash := maphash.Comparable(t.seed, [...]string{r.Method, r.URL.Path, r.URL.RawQuery})
	return &t.prompt[hash/64%promptWords], 1 << (hash % 64)
}
