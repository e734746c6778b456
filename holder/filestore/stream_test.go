package filestore

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"unsafe"
)

// A file contains exactly what was written, and a sync in the background is part of writing.
func TestSteadyWriter(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	out, want := steadyWriter{file: f, throttle: newThrottle()}, make([]byte, 2*syncBytes+1)
	rand.NewChaCha8([32]byte{}).Read(want)
	for at := 0; at < len(want); {
		n, err := out.Write(want[at:min(at+bufferBytes+511, len(want))])
		if err != nil {
			t.Fatal(err)
		}
		at += n
	}
	if err := out.finish(true); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(f.Name()); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes are in the file (%v), want the %d that were written", len(got), err, len(want))
	}
}

// The system reports a failed sync only once. A steadyWriter passes it on, either from the
// next writes or from finish. Here the file is a pipe, which cannot be synced.
func TestSteadyWriterReportsFailedSync(t *testing.T) {
	in, f, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		_, _ = io.Copy(io.Discard, in) // until f is closed
	}()
	defer func() {
		f.Close()
		<-drained
		in.Close()
	}()
	for _, size := range []int{syncBytesMin, syncBytes, 2 * syncBytes} {
		out := steadyWriter{file: f, throttle: newThrottle()}
		var writeErr error
		for range size / bufferBytes {
			_, err := out.Write(make([]byte, bufferBytes))
			writeErr = errors.Join(writeErr, err)
		}
		if err := errors.Join(writeErr, out.finish(true)); err == nil {
			t.Errorf("after %d bytes: no error, want that of the sync", size)
		}
		if left := out.throttle.unsynced.Load(); left != 0 {
			t.Errorf("after %d bytes: %d still count as unsynced", size, left)
		}
	}
}

// Buffers are aligned, as direct writes require.
func TestAlignedBuffer(t *testing.T) {
	for range 16 {
		if b := alignedBuffer(bufferBytes); !aligned(b) || len(b) != bufferBytes || aligned(b[1:]) || aligned(b[:511]) {
			t.Fatalf("a buffer of %d bytes, aligned: %t", len(b), aligned(b))
		}
	}
}

// blockReader is an endless file that records whether it was always read into whole blocks.
type blockReader struct{ aligned bool }

func (r *blockReader) Read(b []byte) (int, error) {
	r.aligned = r.aligned && aligned(b)
	return len(b), nil
}

// A proof reads a content past the page cache, which only works with whole blocks at aligned
// addresses. copyAndHash must read contents of all sizes like that.
func TestCopyReadsWholeBlocks(t *testing.T) {
	for _, size := range []int64{0, 1, 100, blockBytes, 3*blockBytes + 1, bufferBytes, 2*bufferBytes + 5} {
		file := &blockReader{aligned: true}
		pieces := 0
		_, err := copyAndHash(t.Context(), file, size, io.Discard, func([]byte) error {
			if pieces++; pieces == 3 {
				return io.ErrShortWrite // it would never end
			}
			return nil
		})
		if !errors.Is(err, io.ErrShortWrite) || !file.aligned {
			t.Errorf("%d bytes: aligned %t, %v", size, file.aligned, err)
		}
	}
}

func aligned(b []byte) bool {
	return len(b)%blockBytes == 0 && uintptr(unsafe.Pointer(unsafe.SliceData(b)))%blockBytes == 0
}
