package proxy

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
)

// errNotKept ends a request that would have to be sent again.
var errNotKept = errors.New("the body is too large to be kept, and a part of it was sent")

// keepBody reads up to limit bytes of a request's body, so that the request can be sent again. A larger
// one can be sent again until an attempt has read beyond them, so at least after a refused connection.
func keepBody(r *http.Request, limit int64) error {
	if r.ContentLength == 0 {
		return nil
	}
	head, err := io.ReadAll(io.LimitReader(r.Body, min(limit, 1<<62)+1))
	if err != nil {
		return err
	}
	if int64(len(head)) <= limit {
		if len(r.Trailer) == 0 { // not every server reads chunks
			r.ContentLength, r.TransferEncoding = int64(len(head)), nil
		}
		r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(head)), nil }
	} else {
		rest := &tail{from: r.Body}
		r.GetBody = func() (io.ReadCloser, error) {
			attempt, ok := rest.next()
			if !ok {
				return nil, errNotKept
			}
			return io.NopCloser(io.MultiReader(bytes.NewReader(head), attempt)), nil
		}
	}
	r.Body, err = r.GetBody()
	return err
}

// tail is the part of a body that is not kept. Only one attempt gets it.
type tail struct {
	from io.Reader
	// turn is the number of the newest attempt. It is negative once that one has begun to read.
	turn atomic.Int64
}

// next returns the reader for another attempt, and locks the earlier ones out. They may still be sending.
func (t *tail) next() (io.Reader, bool) {
	last := t.turn.Load()
	return &tailReader{t, last + 1}, last >= 0 && t.turn.CompareAndSwap(last, last+1)
}

type tailReader struct {
	*tail
	number int64
}

// Read implements io.Reader.
func (r *tailReader) Read(p []byte) (int, error) {
	if r.turn.CompareAndSwap(r.number, -r.number); r.turn.Load() != -r.number {
		return 0, errNotKept
	}
	return r.from.Read(p)
}
