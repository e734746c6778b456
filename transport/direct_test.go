package transport_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/nettest"

	"github.com/holdfast-cluster/holdfast/transport"
)

// systemPair returns both ends of a stream on the machine's network.
func systemPair() (dialed, accepted net.Conn, stop func(), err error) {
	listener, err := transport.System().Listen("127.0.0.1:0")
	if err != nil {
		return nil, nil, nil, err
	}
	defer listener.Close()
	if dialed, err = transport.System().Dial(context.Background(), listener.Addr().String()); err != nil {
		return nil, nil, nil, err
	}
	if accepted, err = listener.Accept(); err != nil {
		dialed.Close()
		return nil, nil, nil, err
	}
	return dialed, accepted, func() { dialed.Close(); accepted.Close() }, nil
}

// The machine's streams must keep the contract of net.Conn: data, deadlines and concurrent use.
func TestSystemStreams(t *testing.T) { nettest.TestConn(t, systemPair) }

// A write that exceeds the socket's buffers must arrive complete and in order.
func TestSystemStreamLargeWrite(t *testing.T) {
	a, b, stop, err := systemPair()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	want := make([]byte, 32<<20)
	rand.Read(want)
	go func() {
		if n, err := a.Write(want); n != len(want) || err != nil {
			t.Errorf("wrote %d bytes: %v", n, err)
		}
		a.Close()
	}()
	if got, err := io.ReadAll(b); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d bytes, which differ: %v", len(got), err)
	}
}

// The machine's streams must fail with the errors of package net, which callers examine and log.
func TestSystemStreamErrors(t *testing.T) {
	reset := func(_, other net.Conn) {
		_ = other.(interface{ SetLinger(int) error }).SetLinger(0)
		other.Close()
	}
	for name, c := range map[string]struct {
		provoke     func(own, other net.Conn)
		read, write error
	}{
		"closed":   {func(own, _ net.Conn) { own.Close() }, net.ErrClosed, net.ErrClosed},
		"deadline": {func(own, _ net.Conn) { _ = own.SetDeadline(time.Unix(1, 0)) }, os.ErrDeadlineExceeded, os.ErrDeadlineExceeded},
		"reset":    {reset, syscall.ECONNRESET, syscall.EPIPE},
	} {
		t.Run(name, func(t *testing.T) {
			own, other, stop, err := systemPair()
			if err != nil {
				t.Fatal(err)
			}
			defer stop()
			c.provoke(own, other)
			check := func(op string, do func([]byte) (int, error), want error) {
				n, err := do(make([]byte, 1))
				prefix := fmt.Sprintf("%s tcp %s->%s: ", op, own.LocalAddr(), own.RemoteAddr())
				if n != 0 || !errors.Is(err, want) || !strings.HasPrefix(err.Error(), prefix) || strings.Count(err.Error(), "tcp") != 1 {
					t.Errorf("%s: %d bytes, %v; want %s%v", op, n, err, prefix, want)
				}
			}
			check("read", own.Read, c.read)
			check("write", own.Write, c.write)
		})
	}
}
