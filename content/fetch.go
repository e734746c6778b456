package content

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Sizes and timeouts of reads.
const (
	firstBytes   = 32 << 10               // the first chunk is small, so that the response begins soon
	readPatience = 200 * time.Millisecond // for a chunk, before another source is asked for it as well
)

// Open implements server.Content. It reads from this node's disk if that has exactly the
// requested version, or else from a live copy on another node. Slow nodes come last.
func (c *Service) Open(ctx context.Context, read server.ContentRead) (io.ReadCloser, error) {
	r := &relay{Service: c, read: read, at: read.Offset, end: read.Offset + read.Length, patience: readPatience, chunks: make(chan chunk)}
	r.ctx, r.cancel = context.WithCancel(ctx)
	others := slices.DeleteFunc(slices.Clone(read.Sources), func(s placement.Source) bool { return s.Node == c.self })
	var slow []placement.Source
	for _, s := range slices.Insert(others, 0, placement.Source{Node: c.self}) {
		if c.slow(s.Node) {
			slow = append(slow, s)
		} else {
			r.sources = append(r.sources, s)
		}
	}
	r.sources = append(r.sources, slow...)
	if read.Length == read.Content.Size {
		r.sum = c.store.newHash()
	}
	if read.Length == 0 {
		return r, nil
	}
	if err := r.next(); err != nil {
		r.cancel()
		return nil, api.NewProblem(api.NoLiveCopy, "no live copy of chain %s can be read: %v", read.Chain, err)
	}
	return r, nil
}

// relay reads content from one copy, and continues with another if that fails or is faster. It
// hashes content that it reads completely, and returns an error instead of the last bytes if the
// hash is wrong.
type relay struct {
	*Service
	ctx      context.Context
	cancel   context.CancelFunc
	read     server.ContentRead
	at, end  int64
	sources  []placement.Source // not being read, and not failed
	feeds    []*feed            // being read, oldest first; all are at the same offset
	chunks   chan chunk
	patience time.Duration // doubles with each use, since all sources may be slow
	rest     []byte
	sum      hash.Hash // hash of the bytes read so far; nil for a partial read, which is not verified
	local    bool      // some of them came from this node's disk
}

// feed reads from one source, in a goroutine of its own.
type feed struct {
	from   placement.Source
	cancel context.CancelFunc
}

// chunk is what a feed sends. data is valid until its next chunk is received.
type chunk struct {
	feed *feed
	data []byte
	err  error
}

// next gets the next chunk from the first source that delivers it.
func (r *relay) next() error {
	failure := errors.New("no other node has one")
	timer := time.NewTimer(r.patience)
	defer timer.Stop()
	for began := time.Now(); len(r.feeds) > 0 || r.ask(); {
		select {
		case c := <-r.chunks:
			i := slices.Index(r.feeds, c.feed)
			switch {
			case i < 0: // it was canceled
			case c.err == nil:
				r.keep(i)
				r.rest, r.local = c.data, r.local || c.feed.from.Node == r.self
				return nil
			default:
				c.feed.cancel()
				r.feeds, failure = slices.Delete(r.feeds, i, i+1), fmt.Errorf("node %s: %w", c.feed.from.Node, c.err)
				r.ask()
			}
		case <-timer.C:
			if time.Since(began) >= stallTimeout {
				return fmt.Errorf("node %s has sent no data for %v", r.feeds[0].from.Node, stallTimeout)
			}
			if r.ask() {
				r.patience = min(2*r.patience, stallTimeout/4)
			}
			timer.Reset(r.patience)
		case <-r.ctx.Done():
			return r.ctx.Err()
		}
	}
	return failure
}

// keep cancels all feeds but one. Those that it has overtaken are avoided.
func (r *relay) keep(winner int) {
	for i, f := range r.feeds {
		if i < winner {
			r.speeds.avoid(f.from.Node, avoidFor)
		}
		if i != winner {
			f.cancel()
			r.sources = append(r.sources, f.from)
		}
	}
	r.feeds = r.feeds[winner : winner+1]
}

// ask starts a feed from the next source, and reports whether there was one.
func (r *relay) ask() bool {
	if len(r.sources) == 0 {
		return false
	}
	ctx, cancel := context.WithCancel(r.ctx)
	f, at := &feed{r.sources[0], cancel}, r.at
	r.sources, r.feeds = r.sources[1:], append(r.feeds, f)
	send := func(data []byte, err error) bool {
		select {
		case r.chunks <- chunk{f, data, err}:
			return true
		case <-ctx.Done():
			return false
		}
	}
	r.running.Go(func() {
		if err := r.pump(ctx, f.from, at, send); err != nil {
			send(nil, err)
		}
	})
	return true
}

// pump passes the content from an offset on to send, until that returns false.
func (r *relay) pump(ctx context.Context, from placement.Source, at int64, send func([]byte, error) bool) error {
	body, size, err := r.fetch(ctx, from, at)
	if err != nil {
		return err
	}
	defer body.Close()
	if size != r.read.Content.Size {
		return fmt.Errorf("it has %d bytes of %d", size, r.read.Content.Size)
	}
	var buffers [2][]byte // one is filled while the other is read
	for i, most := 0, int64(firstBytes); at < r.end; i, most = 1-i, chunkBytes {
		n := min(most, r.end-at)
		if int64(len(buffers[i])) < n {
			buffers[i] = make([]byte, n)
		}
		got, err := io.ReadFull(body, buffers[i][:n])
		if got > 0 && !send(buffers[i][:got], nil) {
			return nil
		}
		if at += n; err != nil {
			return err //nolint:wrapcheck // the caller names the node
		}
	}
	return nil
}

// fetch opens the copy of a source at an offset, and returns its whole size.
func (r *relay) fetch(ctx context.Context, from placement.Source, at int64) (io.ReadCloser, int64, error) {
	if from.Node != r.self {
		return r.remote.Fetch(ctx, from, r.read.Chain, r.read.Content.SHA256, at)
	}
	fs, err := r.store.Filestore()
	if err != nil {
		return nil, 0, err
	}
	f, size, err := fs.Open(r.read.Chain, r.read.Content.SHA256)
	if err != nil {
		return nil, 0, err
	}
	if _, err := f.Seek(at, io.SeekStart); err != nil {
		f.Close()
		return nil, 0, fmt.Errorf("read the content of chain %s: %w", r.read.Chain, err)
	}
	return f, size, nil
}

// Read implements io.Reader.
func (r *relay) Read(b []byte) (int, error) {
	if r.at == r.end {
		return 0, io.EOF
	}
	if len(r.rest) == 0 {
		if err := r.next(); err != nil {
			return 0, err
		}
	}
	n := copy(b, r.rest)
	r.rest, r.at = r.rest[n:], r.at+int64(n)
	if r.sum == nil {
		return n, nil
	}
	if r.sum.Write(b[:n]); r.at < r.end || hex.EncodeToString(r.sum.Sum(nil)) == r.read.Content.SHA256 {
		return n, nil
	}
	if fs, err := r.store.Filestore(); err == nil && r.local { // other nodes verify what they send
		fs.Suspect(r.read.Chain, r.read.Content.SHA256)
	}
	return 0, fmt.Errorf("the content of chain %s does not have the hash %.16s: a copy is corrupt", r.read.Chain, r.read.Content.SHA256)
}

// Close implements io.Closer.
func (r *relay) Close() error {
	r.cancel()
	return nil
}
