package bench

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"

	"github.com/holdfast-cluster/holdfast/holder/filestore"
)

const (
	bulkReach  = 0.8 // share of the slower baseline that copying is to reach
	bulkRounds = 5
	bulkBuffer = 1 << 20
	bulkMax    = 1 << 30 // bytes of the baselines
)

// bulk measures what the machine gives for large content: one TCP stream whose bytes are only
// hashed, and a file that is only written and synced.
type bulk struct {
	path, sha    string
	size         int64
	stream, disk []float64 // seconds of each round
}

// newBulk creates a file of that size.
func newBulk(ctx context.Context, dir string, size int64) (*bulk, error) {
	b, sum := &bulk{path: filepath.Join(dir, "bytes"), size: size}, sha256.New()
	err := writeFile(ctx, b.path, size, sum)
	b.sha = hex.EncodeToString(sum.Sum(nil))
	return b, err
}

// measure does one round.
func (b *bulk) measure(ctx context.Context) error {
	written, err := timed(func() error { return writeFile(ctx, b.path+"-written", b.size, io.Discard) })
	if err != nil {
		return err
	}
	b.disk = append(b.disk, written.Seconds())
	return b.measureStream(ctx)
}

// measureStream does one round of the stream alone.
func (b *bulk) measureStream(ctx context.Context) error {
	sent, err := timed(func() error { return streamFile(ctx, b.path, b.sha) })
	if err != nil {
		return fmt.Errorf("one TCP stream: %w", err)
	}
	b.stream = append(b.stream, sent.Seconds())
	return nil
}

// limit returns a figure in bytes per second with its goal: a share of the stream or the disk,
// whichever is slower.
func (b *bulk) limit(f, disk Figure) Figure {
	f.Goal, f.Reach, f.Limit, f.Against = AtLeast, bulkReach, b.streamRate().Value, "of one stream"
	if disk.Value < f.Limit {
		f.Limit, f.Against = disk.Value, "of the disk"
	}
	return f
}

func (b *bulk) streamRate() Figure {
	return Figure{Key: "stream_bytes_per_second", What: "one TCP stream into SHA-256", Value: float64(b.size) / median(b.stream), Unit: BytesRate}
}

func (b *bulk) diskRate() Figure {
	return Figure{Key: "disk_bytes_per_second", What: "written to a file and synced", Value: float64(b.size) / median(b.disk), Unit: BytesRate}
}

// writeFile writes a file of pseudorandom bytes in the simplest way, also to sum, and syncs it.
// An existing file is overwritten in place.
func writeFile(ctx context.Context, path string, size int64, sum io.Writer) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	piece := make([]byte, bulkBuffer)
	rand.NewChaCha8([32]byte{1}).Read(piece) //nolint:errcheck // never fails
	for left := size; left > 0; left -= bulkBuffer {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		part := piece[:min(left, bulkBuffer)]
		if _, err := f.Write(part); err != nil {
			return err
		}
		sum.Write(part) //nolint:errcheck // a hash never fails
	}
	return f.Sync()
}

// streamFile sends a file over one loopback connection and hashes it at the other end.
func streamFile(ctx context.Context, path, want string) error {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer ln.Close()
	sent := make(chan error, 1)
	go func() { sent <- sendFile(ln, path) }()
	in, err := new(net.Dialer).DialContext(ctx, "tcp", ln.Addr().String())
	if err != nil {
		ln.Close()
		return errors.Join(err, <-sent)
	}
	defer context.AfterFunc(ctx, func() { in.Close() })()
	sum := sha256.New()
	_, err = io.CopyBuffer(struct{ io.Writer }{sum}, struct{ io.Reader }{in}, make([]byte, bulkBuffer))
	in.Close()
	if err := errors.Join(err, <-sent); err != nil {
		return err
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != want {
		return fmt.Errorf("the bytes have the hash %.16s, not %.16s", got, want)
	}
	return nil
}

// sendFile sends a file to the first client that connects.
func sendFile(ln net.Listener, path string) error {
	out, err := ln.Accept()
	if err != nil {
		return err
	}
	defer out.Close()
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	defer filestore.DropCached(f) // as after a pull, which rarely finds its content in the page cache
	_, err = io.Copy(out, f)
	return err
}
