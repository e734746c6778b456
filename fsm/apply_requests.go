package fsm

import (
	"bytes"
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// AnswerMax limits the encoded size of a remembered answer (docs/internals/rules.md#s20). If the answer's
// chain does not fit, it is omitted, and a retry shows the chain's current state. BatchAnswerMax is the
// limit for an answer that lists a batch's refused items.
const (
	AnswerMax      = 1 << 10
	BatchAnswerMax = 16 << 10
)

// cachedAnswer is a remembered answer, in the compact form of the snapshot, so that its encoded
// size is a fair measure of its memory.
type cachedAnswer struct {
	key     string
	hash    []byte
	expires placement.Time
	answer  resultRecord
	size    int64
}

// replay returns the answer to a repeated request: the first answer, or a refusal if the
// key was used for another request.
func (r *cachedAnswer) replay(req Request) Result {
	if !bytes.Equal(r.hash, req.Hash) {
		return refuse(placement.IdempotencyMismatch, "idempotency key %.40q was used for another request; choose a new one", req.Key)
	}
	result := r.answer.result()
	result.Replayed = true
	return result
}

// rememberAnswer keeps the answer to a request for Config.RequestTTL. It omits Result.Copies, because the
// node's tasks carry the same orders.
func (t *tx) rememberAnswer(req Request, result Result) {
	answer := resultToRecord(result)
	size := encodedSize(answer)
	if answer.Chain != nil && size > AnswerMax {
		answer.Chain = nil
		size = encodedSize(answer)
	}
	t.setRequest(&cachedAnswer{
		key: req.Key, hash: req.Hash, expires: t.now.Add(t.config.RequestTTL), answer: answer,
	}, size)
}

// setRequest stores a remembered answer of that encoded size.
func (s *state) setRequest(r *cachedAnswer, answerBytes int) {
	r.size = int64(answerBytes + len(r.key) + len(r.hash))
	s.requests.Set(r.key, r)
	s.requestExpiries.Set(expiryKey(r.expires, r.key), r.key)
	s.reqBytes += r.size
}

// encodedSize returns the size of an answer in the snapshot, in bytes.
func encodedSize(r resultRecord) int {
	data, err := cborModes.enc.Marshal(r)
	if err != nil {
		return AnswerMax // cannot happen: these field types always encode
	}
	return len(data)
}

// expiryKey returns a key that sorts by expiry time.
func expiryKey(at placement.Time, key string) string { return fmt.Sprintf("%020d\x00%s", at, key) }

// expireRequests removes expired answers.
func (s *state) expireRequests() {
	for {
		at, key, ok := s.requestExpiries.Min()
		if !ok {
			return
		}
		r, _ := s.requests.Get(key)
		if r.expires > s.now {
			return
		}
		s.requestExpiries.Delete(at)
		s.requests.Delete(key)
		s.reqBytes -= r.size
	}
}
