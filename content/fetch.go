package content

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Open implements server.Content. It reads from this node's disk if that has exactly the
// requested version, or else from a live copy on another node.
func (c *Service) Open(ctx context.Context, r server.ContentRead) (io.ReadCloser, error) {
	if fs, err := c.store.Filestore(); err == nil {
		if f, _, err := fs.OpenToServe(r.Chain, r.Content.SHA256); err == nil {
			if _, err := f.Seek(r.Offset, io.SeekStart); err != nil {
				f.Close()
				return nil, fmt.Errorf("read the content of chain %s: %w", r.Chain, err)
			}
			return part{io.LimitReader(f, r.Length), f}, nil
		}
	}
	relay := &relay{content: c, ctx: ctx, read: r, at: r.Offset, end: r.Offset + r.Length, sources: r.Sources}
	if r.Length == r.Content.Size {
		relay.sum = c.store.newHash()
	}
	if err := relay.next(); err != nil {
		return nil, api.NewProblem(api.NoLiveCopy, "no live copy of chain %s can be read: %v", r.Chain, err)
	}
	return relay, nil
}

// part is a section of a file.
type part struct {
	io.Reader
	io.Closer
}

// relay reads content from a live copy, and continues with the next one if that fails. A
// source detects corrupt data only at the end and then aborts. So relay also hashes
// content that it reads completely, and returns an error instead of the last bytes if the
// hash is wrong.
type relay struct {
	content *Service
	ctx     context.Context
	read    server.ContentRead
	at, end int64
	sources []placement.Source // not tried yet
	body    io.ReadCloser
	sum     hash.Hash // hash of the bytes read so far; nil for a partial read, which is not verified
}

// next opens the next source that has the content.
func (r *relay) next() error {
	err := errors.New("no other node has one")
	for len(r.sources) > 0 {
		from := r.sources[0]
		r.sources = r.sources[1:]
		if from.Node == r.content.self {
			continue // its store has been tried already
		}
		body, size, failed := r.fetch(from)
		switch {
		case failed != nil:
			err = fmt.Errorf("node %s: %w", from.Node, failed)
		case size != r.read.Content.Size:
			body.Close()
			err = fmt.Errorf("node %s has %d bytes of %d", from.Node, size, r.read.Content.Size)
		default:
			r.body = body
			return nil
		}
	}
	return err
}

// fetch requests the content from a source, starting at the current offset.
func (r *relay) fetch(from placement.Source) (io.ReadCloser, int64, error) {
	ctx, end := context.WithCancelCause(r.ctx)
	timer := time.AfterFunc(startTimeout, func() { end(errors.New("no response")) })
	body, size, err := r.content.remote.Fetch(ctx, from, r.read.Chain, r.read.Content.SHA256, r.at)
	timer.Stop()
	if err != nil {
		end(nil)
		return nil, 0, err
	}
	timeout := time.AfterFunc(stallTimeout, func() { end(fmt.Errorf("no data for %v", stallTimeout)) })
	timeout.Stop()
	return &stallReader{body, timeout, end}, size, nil
}

// stallReader reads from a source. It fails if the source sends nothing for stallTimeout;
// time between reads does not count.
type stallReader struct {
	io.ReadCloser
	timeout *time.Timer // cancels the request when it fires
	end     context.CancelCauseFunc
}

// Read implements io.Reader.
func (p *stallReader) Read(b []byte) (int, error) {
	p.timeout.Reset(stallTimeout)
	defer p.timeout.Stop()
	return p.ReadCloser.Read(b)
}

// Close implements io.Closer.
func (p *stallReader) Close() error {
	defer p.end(nil)
	return p.ReadCloser.Close()
}

// Read implements io.Reader.
func (r *relay) Read(b []byte) (int, error) {
	if r.at == r.end {
		return 0, io.EOF
	}
	n, err := r.body.Read(b[:min(int64(len(b)), r.end-r.at)])
	if r.sum != nil {
		r.sum.Write(b[:n])
	}
	if r.at += int64(n); r.at == r.end && r.sum != nil && hex.EncodeToString(r.sum.Sum(nil)) != r.read.Content.SHA256 {
		return 0, fmt.Errorf("the received content of chain %s does not have the hash %.16s: a copy is corrupt", r.read.Chain, r.read.Content.SHA256)
	}
	if err == nil || r.at == r.end || r.ctx.Err() != nil {
		return n, err
	}
	r.body.Close()
	return n, r.next() // return the remaining bytes, then the error if there is no other source
}

// Close implements io.Closer.
func (r *relay) Close() error { return r.body.Close() }
