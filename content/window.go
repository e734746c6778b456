package content

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api/server"
)

// windowBytes is how much of its content a PUT keeps in memory.
const windowBytes = 4 << 20

// window has the newest bytes of a PUT, from which each upload reads at its own pace. An upload that
// needs older ones waits until a disk has stored the content, and reads the rest from there. The
// PUT changes the window, and needs no lock to read its fields.
type window struct {
	mu         sync.Mutex
	chunks     [][]byte
	start, end int64               // offsets of the chunks in the content
	stored     *server.ContentRead // nil until a disk has it all
	changed    chan struct{}       // closed and replaced at each change
}

// change calls do with the lock held, and wakes the readers.
func (w *window) change(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
	close(w.changed)
	w.changed = make(chan struct{})
}

// nextStart returns the start that the window will have after the next chunk.
func (w *window) nextStart() int64 {
	if w.end-w.start < windowBytes {
		return w.start
	}
	return w.start + int64(len(w.chunks[0]))
}

// add appends a chunk, and drops the oldest one if the window is full.
func (w *window) add(chunk []byte) {
	w.change(func() {
		if next := w.nextStart(); next > w.start {
			w.chunks[0] = nil
			w.chunks, w.start = w.chunks[1:], next
		}
		w.chunks, w.end = append(w.chunks, chunk), w.end+int64(len(chunk))
	})
}

// at returns bytes from an offset on. If they have left the window, it returns where they are
// stored, if anywhere.
func (w *window) at(offset int64) (data []byte, stored *server.ContentRead, changed <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if offset < w.start {
		return nil, w.stored, w.changed
	}
	offset -= w.start
	for _, chunk := range w.chunks {
		if offset < int64(len(chunk)) {
			return chunk[offset:], nil, nil
		}
		offset -= int64(len(chunk))
	}
	return nil, nil, w.changed
}

// progress says how an upload gets on. The time in which it waits for data does not count.
type progress struct {
	offset int64         // bytes that it has read
	busy   time.Duration // in total
	behind time.Duration // by how much it has been slower than its limit; it cannot save up time
	silent time.Duration // since it last read
}

// after returns the progress after d more without a read.
func (p progress) after(d time.Duration) progress {
	return progress{p.offset, p.busy + d, p.behind + d, d}
}

// cursor is the body of an upload.
type cursor struct {
	ctx      context.Context
	put      *put          // for its constant fields and its window
	perChunk time.Duration // its limit
	begin    func()        // if set, called at each read
	rest     []byte
	copy     io.Reader // if it has fallen out of the window; ends with ctx

	mu    sync.Mutex
	sofar progress
	since time.Time // the end of the last read; zero during a read, and when the upload has ended
}

// progress returns the progress until now.
func (c *cursor) progress() progress {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.since.IsZero() {
		return c.sofar.after(0)
	}
	return c.sofar.after(time.Since(c.since))
}

// pause stops the clock.
func (c *cursor) pause() (offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.since.IsZero() {
		c.sofar, c.since = c.sofar.after(time.Since(c.since)), time.Time{}
	}
	return c.sofar.offset
}

// advance counts n bytes, and starts the clock.
func (c *cursor) advance(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sofar.offset += int64(n)
	c.sofar.behind = max(c.sofar.behind-c.perChunk*time.Duration(n)/chunkBytes, 0)
	c.since = time.Now()
}

// Read implements io.Reader.
func (c *cursor) Read(b []byte) (n int, err error) {
	if c.begin != nil {
		c.begin()
	}
	offset := c.pause()
	defer func() {
		if c.advance(n); len(c.rest) == 0 {
			c.put.wake() // the window may move on
		}
	}()
	if offset == c.put.write.Size {
		return 0, io.EOF
	}
	if err := c.await(offset); err != nil {
		return 0, err
	}
	if c.copy != nil {
		return c.copy.Read(b) //nolint:wrapcheck // io.EOF must stay what it is
	}
	n = copy(b, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}

// await waits until rest or copy has the bytes at offset.
func (c *cursor) await(offset int64) (err error) {
	for len(c.rest) == 0 && c.copy == nil && err == nil {
		data, stored, changed := c.put.window.at(offset)
		switch {
		case data != nil:
			c.rest = data
		case stored != nil:
			read := *stored
			read.Offset, read.Length = offset, read.Content.Size-offset
			c.copy, err = c.put.Open(c.ctx, read)
		default:
			select {
			case <-changed:
			case <-c.ctx.Done():
				err = c.ctx.Err()
			}
		}
	}
	return err
}
