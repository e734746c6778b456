package transport_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/transport"
)

// handshakesMax is a node's limit on unfinished handshakes.
const handshakesMax = 1024

// target is two nodes with TLS on loopback, and a stream between them that must survive
// attacks.
type target struct {
	*node
	friend  *node
	lasting net.Conn
	certs   *secure.Certificates
}

// startTarget starts the two nodes with the given handshake timeout.
func startTarget(t *testing.T, timeout time.Duration) *target {
	t.Helper()
	dir := t.TempDir()
	if _, err := secure.Init(secure.Set{Dir: dir, Cluster: "test", Nodes: []string{"a", "b"}, Days: 1}); err != nil {
		t.Fatal(err)
	}
	p := place{
		network: func(string) transport.Network { return transport.System() },
		listen:  func(string) string { return "127.0.0.1:0" },
	}
	run := func(name string) (*node, *secure.Certificates) {
		certs, err := secure.LoadNode(secure.Paths{CA: filepath.Join(dir, secure.CAFile), Cert: filepath.Join(dir, name+".pem"), Key: filepath.Join(dir, name+"-key.pem")}, "test")
		if err != nil {
			t.Fatal(err)
		}
		return start(t, p, identity(name), func(c *transport.Config) {
			c.Timeout = timeout
			c.Wrap = transport.Wrap{ServerConn: certs.Accept, ClientConn: certs.Dial}
		}), certs
	}
	f := &target{}
	f.node, _ = run("a")
	f.friend, f.certs = run("b")
	serveEcho(t, f.Accept(transport.KindRPC))
	f.lasting = f.dial(t)
	t.Cleanup(func() { f.lasting.Close() })
	return f
}

// dial opens a stream from the other node, which an attack may delay but not prevent. The
// caller must close it.
func (f *target) dial(t *testing.T) net.Conn {
	t.Helper()
	for tries := 1; ; tries++ {
		c, err := f.friend.Dial(t.Context(), transport.KindRPC, f.AdvertiseAddr())
		if err == nil {
			return c
		}
		if tries == 20 {
			t.Fatalf("a node of the cluster cannot open a stream: %v", err)
		}
	}
}

// holds checks that the stream still works and that a new one can be opened.
func (f *target) holds(t *testing.T) {
	t.Helper()
	fresh := f.dial(t)
	defer fresh.Close()
	for _, c := range []net.Conn{f.lasting, fresh} {
		if err := echoed(c); err != nil {
			t.Fatal(err)
		}
	}
}

func echoed(c net.Conn) error {
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil { // only to prevent a hanging test
		return err
	}
	if _, err := c.Write([]byte("ping")); err != nil {
		return fmt.Errorf("a stream between nodes: %w", err)
	}
	_, err := io.ReadFull(c, make([]byte, 4))
	return err
}

// connect opens a connection to the port.
func (f *target) connect(t *testing.T) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", f.AdvertiseAddr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// complaints returns a function that returns what the node has complained about a
// connection since now. On a busy machine, it may also complain about the other node.
func (f *target) complaints(c net.Conn) func() []error {
	local := c.LocalAddr().String()
	of := func() []error { return f.refusalsOf(func(addr string) bool { return addr == local }) }
	before := len(of()) // about an earlier connection with the same port
	return func() []error { return of()[before:] }
}

// until waits for a condition.
func until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for began := time.Now(); !holds(); {
		if time.Since(began) > time.Minute {
			t.Fatalf("not within a minute: %s", what)
		}
		<-time.After(5 * time.Millisecond)
	}
}

// clientHello returns the first TLS record of a normal client.
func clientHello(t *testing.T) []byte {
	t.Helper()
	ours, theirs := net.Pipe()
	defer ours.Close()
	go func() {
		defer theirs.Close()
		_ = tls.Client(theirs, &tls.Config{InsecureSkipVerify: true}).Handshake() // ends when the pipe is closed
	}()
	b := make([]byte, 4096)
	n, err := ours.Read(b)
	if err != nil {
		t.Fatal(err)
	}
	return b[:n]
}

// A port with TLS must close connections of clients that are not nodes, without an answer
// and with one log line each: random bytes, unencrypted protocols, a web browser,
// incomplete handshakes, endless records. Streams between nodes must continue.
func TestHostileStreams(t *testing.T) {
	f := startTarget(t, 5*time.Second)
	noise := make([]byte, 100_000)
	rng := rand.New(rand.NewPCG(7, 7))
	for i := range noise {
		noise[i] = byte(rng.Uint32())
	}
	hello := clientHello(t)
	plainHello := append([]byte("HOLD\x01\x03\x00\x14"), "\x04test\x00\x01b\x01i\x01p-----"...)
	for name, attack := range map[string][]byte{
		"noise":                    noise,
		"a plain hello of a node":  plainHello,
		"raft, in plain":           append([]byte{0}, bytes.Repeat([]byte{0x8a, 0xa4, 'T', 'e', 'r', 'm'}, 100)...),
		"gossip, in plain":         append([]byte{244, 4}, "test\x06\x83\xa5Nodes\x01"...),
		"a request":                []byte("GET /v1/status HTTP/1.1\r\nHost: a\r\n\r\n"),
		"half a handshake":         hello[:len(hello)/2],
		"a handshake twice over":   append(slices.Clone(hello), hello...),
		"a flipped handshake":      append(slices.Clone(hello[:20]), noise[:len(hello)]...),
		"a record of 64 KiB":       append([]byte{22, 3, 3, 0xff, 0xff}, noise...),
		"an alert":                 {21, 3, 3, 0, 2, 1, 0},
		"application data":         append([]byte{23, 3, 3, 0x40, 0}, noise...),
		"a hello of 16 MiB":        append([]byte{22, 3, 3, 0x40, 0, 1, 0xff, 0xff, 0xff}, noise...),
		"nothing, and the end":     {},
		"a hundred empty records":  bytes.Repeat([]byte{22, 3, 3, 0, 0}, 100),
		"a hundred change ciphers": append(slices.Clone(hello), bytes.Repeat([]byte{20, 3, 3, 0, 1, 1}, 100)...),
	} {
		c := f.connect(t)
		complaints := f.complaints(c)
		if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Write(attack); err == nil {
			_ = c.(*net.TCPConn).CloseWrite() // fails if it has already been disconnected
		}
		answer, _ := io.ReadAll(c) // until it is disconnected
		for _, secret := range []string{"HOLD", "test", "instance", "127.0.0.1"} {
			if bytes.Contains(answer, []byte(secret)) {
				t.Errorf("%s is answered with %q", name, answer)
			}
		}
		until(t, name+" is complained about", func() bool { return len(complaints()) > 0 })
		if got := complaints(); len(got) != 1 || strings.ContainsAny(got[0].Error(), "\r\n") || len(got[0].Error()) > 500 {
			t.Errorf("%s is complained about with %q", name, got)
		}
		f.holds(t)
	}
}

// A flood of unfinished handshakes of different kinds must do no harm: the oldest are
// closed for new ones, all are closed after the timeout, nodes can still open streams,
// and no goroutine or memory remains.
func TestHostileFlood(t *testing.T) {
	f := startTarget(t, 3*time.Second)
	f.holds(t)
	before, heap := runtime.NumGoroutine(), heapInUse()
	hello := clientHello(t)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	drippers, attackers := 0, map[string]bool{}
	complaints := func() int { return len(f.refusalsOf(func(addr string) bool { return attackers[addr] })) }
	for i := range 3 * handshakesMax / 2 {
		c := f.connect(t)
		attackers[c.LocalAddr().String()] = true
		switch i % 50 {
		case 1:
			_, _ = c.Write(hello[:i%len(hello)]) // even if it is refused, it stays open on this side
		case 2:
			drippers++
			running.Go(func() { drip(ctx, c, hello) })
		case 3:
			drippers++
			running.Go(func() { drip(ctx, c, bytes.Repeat(append([]byte{23, 3, 3, 0x40, 0}, make([]byte, 1<<14)...), 100)) })
		}
		if i%300 == 0 {
			f.holds(t)
		}
	}
	if most := before + handshakesMax + drippers + 50; runtime.NumGoroutine() > most {
		t.Errorf("%d goroutines, want at most %d", runtime.NumGoroutine(), most)
	}
	f.holds(t)
	until(t, "all are cut off", func() bool { return complaints() >= 3*handshakesMax/2 })
	stop()
	running.Wait()
	f.holds(t)
	until(t, "their goroutines have ended", func() bool { return runtime.NumGoroutine() <= before+5 })
	if now := heapInUse(); now > heap+16<<20 {
		t.Errorf("%d MiB are in use, %d before", now>>20, heap>>20)
	}
	if got := complaints(); got != 3*handshakesMax/2 {
		t.Errorf("%d complaints about %d connections", got, 3*handshakesMax/2)
	}
}

// drip sends a few bytes repeatedly until the connection is closed.
func drip(ctx context.Context, c net.Conn, what []byte) {
	for {
		n := min(len(what), 1+len(what)/1000)
		select {
		case <-ctx.Done():
			return
		case <-time.After(20 * time.Millisecond):
		}
		if _, err := c.Write(what[:n]); err != nil || len(what) == n {
			return
		}
		what = what[n:]
	}
}

func heapInUse() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapInuse
}

// The TLS handshake must refuse clients without the certificate of a node.
func TestOtherCertificates(t *testing.T) {
	f := startTarget(t, 5*time.Second)
	for name, certs := range map[string][]tls.Certificate{"none": nil, "of another authority": {otherCertificate(t, "test")}, "of another cluster": {otherCertificate(t, "other")}} {
		raw := f.connect(t)
		complaints := f.complaints(raw)
		c := tls.Client(raw, &tls.Config{InsecureSkipVerify: true, Certificates: certs})
		if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		_, _ = c.Write([]byte("HOLD\x01\x03\x00\x00"))
		answer, err := io.ReadAll(c)
		if err == nil || len(answer) > 0 {
			t.Errorf("%s: %q, %v", name, answer, err)
		}
		until(t, "the refusal is told", func() bool { return len(complaints()) > 0 })
		if got := complaints()[0]; !errors.Is(got, transport.ErrUnsecured) {
			t.Errorf("%s: %v", name, got)
		}
	}
	f.holds(t)
}

// otherCertificate returns a certificate for a cluster, signed by a new authority.
func otherCertificate(t *testing.T, cluster string) tls.Certificate {
	t.Helper()
	dir := t.TempDir()
	if _, err := secure.Init(secure.Set{Dir: dir, Cluster: cluster, Nodes: []string{"x"}, Days: 1}); err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "x.pem"), filepath.Join(dir, "x-key.pem"))
	if err != nil {
		t.Fatal(err)
	}
	return pair
}
