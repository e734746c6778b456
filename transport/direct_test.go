//go:build linux && !race

package transport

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
)

// directPair returns both ends of a direct stream.
func directPair() (dialed, accepted net.Conn, stop func(), err error) {
	listener, err := System().Listen("127.0.0.1:0")
	if err != nil {
		return nil, nil, nil, err
	}
	defer listener.Close()
	if dialed, err = System().Dial(context.Background(), listener.Addr().String()); err != nil {
		return nil, nil, nil, err
	}
	if accepted, err = listener.Accept(); err != nil {
		dialed.Close()
		return nil, nil, nil, err
	}
	dialed, enableDialed := direct(dialed)
	accepted, enableAccepted := direct(accepted)
	enableDialed()
	enableAccepted()
	return dialed, accepted, func() { dialed.Close(); accepted.Close() }, nil
}

// Direct streams must keep the contract of net.Conn: data, deadlines and concurrent use.
func TestDirectStreams(t *testing.T) { nettest.TestConn(t, directPair) }

// A write that exceeds the socket's buffers must arrive complete and in order.
func TestDirectStreamLargeWrite(t *testing.T) {
	a, b, stop, err := directPair()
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

// Direct streams must fail with the errors of package net, which callers examine and log.
func TestDirectStreamErrors(t *testing.T) {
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
			own, other, stop, err := directPair()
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

// Only raft's streams may be direct, at both ends: the readers of others compute for too long.
func TestOnlyRaftIsDirect(t *testing.T) {
	m, err := New(Config{Network: System(), Listen: "127.0.0.1:0", Identity: func() Identity {
		return Identity{ClusterName: "test", Node: "a", Instance: "a"}
	}})
	if err == nil {
		err = m.Bind()
	}
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- m.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })
	for _, kind := range []Kind{KindRaft, KindRPC, KindHTTP, KindPull, KindGossip} {
		listener := m.Accept(kind)
		dialed, err := m.Dial(t.Context(), kind, m.AdvertiseAddr())
		if err != nil {
			t.Fatal(err)
		}
		accepted, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []*Conn{dialed, accepted.(*Conn)} {
			if is := c.Conn.(*directConn).socket != nil; is != (kind == KindRaft) {
				t.Errorf("%s stream: direct is %v", kind, is)
			}
		}
	}
}
