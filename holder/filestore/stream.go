package filestore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
	"unsafe"
)

// bufferBytes is how much is read and written at a time.
const bufferBytes = 1 << 20

// buffers is the number of pieces between reading and hashing.
const buffers = 4

// copyAndHash reads src to its end and passes each piece to write, then to sum. Reading,
// writing and hashing take about the same time, so they run concurrently for large
// contents, which is up to three times as fast. size is the expected number of bytes. When
// copyAndHash returns, sum has received exactly the n bytes that write has accepted.
func copyAndHash(ctx context.Context, src io.Reader, size int64, sum io.Writer, write func([]byte) error) (n int64, err error) {
	if size < bufferBytes {
		return copySmall(ctx, src, size, sum, write)
	}
	free, read, written := make(chan []byte, buffers), make(chan []byte, buffers), make(chan []byte, buffers)
	failed, hashed := make(chan struct{}), make(chan struct{})
	piece := pieceOf(size)
	for range buffers {
		free <- nil // allocated when needed
	}
	var writeErr error
	go func() {
		defer close(written)
		for piece := range read {
			if writeErr = write(piece); writeErr != nil {
				close(failed)
				return
			}
			n += int64(len(piece))
			written <- piece
		}
	}()
	go func() {
		defer close(hashed)
		for piece := range written {
			sum.Write(piece) //nolint:errcheck // a hash never fails
			free <- piece[:cap(piece)]
		}
	}()
	readErr := readPieces(ctx, src, piece, free, read, failed)
	close(read)
	<-hashed
	return n, errors.Join(writeErr, readErr)
}

// pieceOf returns how much to read at a time: whole blocks, so that reads can bypass the
// page cache, and one block more, so that the last read can return io.EOF.
func pieceOf(size int64) int {
	return int(min(max(size, 0)/blockBytes*blockBytes+blockBytes, bufferBytes))
}

// copySmall is copyAndHash for contents that are not worth three goroutines.
func copySmall(ctx context.Context, src io.Reader, size int64, sum io.Writer, write func([]byte) error) (n int64, err error) {
	buf := alignedBuffer(pieceOf(size))
	for err == nil {
		if err := ctx.Err(); err != nil {
			return n, err
		}
		var got int
		got, err = readPiece(src, buf)
		if got > 0 {
			if err := write(buf[:got]); err != nil {
				return n, err
			}
			sum.Write(buf[:got]) //nolint:errcheck // a hash does not fail
			n += int64(got)
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

// readPieces fills free buffers until src ends or writing has failed. Each channel has room
// for all buffers, so sending never blocks.
func readPieces(ctx context.Context, src io.Reader, size int, free <-chan []byte, read chan<- []byte, failed <-chan struct{}) error {
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		var buf []byte
		select {
		case buf = <-free:
		case <-failed:
			return nil
		}
		if buf == nil {
			buf = alignedBuffer(size)
		}
		got, err := readPiece(src, buf)
		if got > 0 {
			read <- buf[:got]
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// readPiece reads until buf is full, or src ends or fails.
func readPiece(src io.Reader, buf []byte) (n int, err error) {
	for n < len(buf) && err == nil {
		var got int
		got, err = src.Read(buf[n:])
		n += got
	}
	return n, err
}

// How many bytes are written between two syncs of a large file.
const (
	syncBytes    = 16 << 20
	syncBytesMin = 4 << 20 // while many files are written
)

// steadyWriter writes to a file and syncs it in the background every syncBytes. The disk then
// works while more bytes arrive, the sync at the end is short, and the log's syncs on the
// same disk never wait for a large file. What is synced leaves the page cache, so that large
// content does not evict other data. The caller calls finish before it syncs the file.
type steadyWriter struct {
	file     *os.File
	throttle *throttle
	unsynced int
	syncing  chan error // result of the background sync; nil if none is running
}

// Write implements io.Writer. An error can be that of an earlier sync.
func (s *steadyWriter) Write(b []byte) (n int, err error) {
	s.throttle.writes.do(len(b), func() { n, err = s.file.Write(b) })
	limit := syncBytes
	if s.throttle.unsynced.Add(int64(n)) > unsyncedMax {
		limit = syncBytesMin
	}
	if s.unsynced += n; err != nil || s.unsynced < limit {
		return n, err
	}
	return n, s.startSync()
}

// startSync waits for the sync in the background, and starts the next one.
func (s *steadyWriter) startSync() error {
	if err := s.wait(); err != nil {
		return err
	}
	s.syncing = make(chan error, 1)
	go s.throttle.syncs.do(s.unsynced, func() {
		err := s.file.Sync()
		DropCached(s.file)
		s.syncing <- err
	})
	s.forgetUnsynced()
	return nil
}

func (s *steadyWriter) forgetUnsynced() {
	s.throttle.unsynced.Add(-int64(s.unsynced))
	s.unsynced = 0
}

// finish waits for the sync in the background. If the file is complete and much of it is unsynced,
// it syncs that too, because the caller's last sync is not throttled.
func (s *steadyWriter) finish(complete bool) error {
	defer s.forgetUnsynced()
	if complete && s.unsynced >= syncBytesMin {
		if err := s.startSync(); err != nil {
			return err
		}
	}
	return s.wait()
}

// wait waits for the sync in the background. After an error the content must be written
// again: the system reports a failed sync only once, and may still show the lost bytes.
func (s *steadyWriter) wait() error {
	if s.syncing == nil {
		return nil
	}
	defer func() { s.syncing = nil }()
	return <-s.syncing
}

// blockBytes is the alignment of direct reads, in memory and in the file.
const blockBytes = 4 << 10

// alignedBuffer returns a buffer of that size whose address is a multiple of blockBytes.
func alignedBuffer(size int) []byte {
	b := make([]byte, size+blockBytes)
	skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(b))) % blockBytes)
	return b[skip : skip+size : skip+size]
}

// aliveReader calls alive for each read that returned data.
type aliveReader struct {
	io.Reader
	alive func()
}

// Read implements io.Reader.
func (h aliveReader) Read(b []byte) (int, error) {
	n, err := h.Reader.Read(b)
	if n > 0 {
		h.alive()
	}
	return n, err
}

// errSilent is wrapped by the cause with which a stallTimer cancels its context.
var errSilent = errors.New("no data received")

// stallTimer cancels a context when another node has been waited for too long.
type stallTimer struct {
	timer *time.Timer
	limit time.Duration
}

// withStallTimeout returns a context and its timer, which runs. The caller calls stop.
func withStallTimeout(parent context.Context, limit time.Duration) (ctx context.Context, stall stallTimer, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	timer := time.AfterFunc(limit, func() { cancel(fmt.Errorf("%w for %v", errSilent, limit)) })
	return ctx, stallTimer{timer, limit}, func() {
		timer.Stop()
		cancel(nil)
	}
}

func (s stallTimer) restart() { s.timer.Reset(s.limit) }

// timedReader runs a stallTimer only during reads: waiting for this node's disk is not the
// sender's fault.
type timedReader struct {
	io.Reader
	stall stallTimer
}

// Read implements io.Reader.
func (r timedReader) Read(b []byte) (int, error) {
	r.stall.restart()
	defer r.stall.timer.Stop()
	return r.Reader.Read(b)
}

// stallCause returns why ctx was cancelled, or err if it was not.
func stallCause(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}
