package relay_test

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/relay"
)

// wire is one end of a connection. Tests read and write its bytes, because net/http would hide changes.
type wire struct {
	t    *testing.T
	conn net.Conn
	from *bufio.Reader
}

func newWire(t *testing.T, conn net.Conn, err error) *wire {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(time.Minute))
	return &wire{t: t, conn: conn, from: bufio.NewReader(conn)}
}

// send writes text, with CRLF for each line break.
func (w *wire) send(text string) {
	w.t.Helper()
	if _, err := io.WriteString(w.conn, strings.ReplaceAll(text, "\n", "\r\n")); err != nil {
		w.t.Fatal(err)
	}
}

// head reads up to an empty line. It returns the first line, and then the others in order.
func (w *wire) head() string {
	w.t.Helper()
	var lines []string
	for {
		line, err := w.from.ReadString('\n')
		if err != nil {
			w.t.Fatalf("after %q: %v", lines, err)
		}
		if line == "\r\n" {
			slices.Sort(lines[1:])
			return strings.Join(lines, "\n")
		}
		lines = append(lines, strings.TrimSuffix(line, "\r\n"))
	}
}

func (w *wire) wantHead(want string) {
	w.t.Helper()
	if got := w.head(); got != want {
		w.t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// want reads exactly text, with CRLF for each line break.
func (w *wire) want(text string) {
	w.t.Helper()
	text = strings.ReplaceAll(text, "\n", "\r\n")
	got := make([]byte, len(text))
	if n, err := io.ReadFull(w.from, got); string(got) != text {
		w.t.Fatalf("got %q, want %q: %v", got[:n], text, err)
	}
}

// begin sends the start of a request through a new relay, and returns both ends.
func begin(t *testing.T, request string) (caller, service *wire) {
	t.Helper()
	listen := func() net.Listener {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { listener.Close() })
		return listener
	}
	front := listen()
	back := listen()
	log := slog.New(slog.DiscardHandler)
	server := relay.NewServer(relay.New(relay.Config{
		Transport: relay.NewTransport(new(net.Dialer).DialContext, nil),
		Rewrite: func(out, _ *http.Request) {
			out.URL.Scheme = "http"
			out.URL.Host = back.Addr().String()
		},
		Fail: func(w http.ResponseWriter, r *http.Request, err error) {
			relay.Error(w, r, http.StatusBadGateway, err.Error())
		},
		Logger: log,
	}), log)
	go server.Serve(front)
	t.Cleanup(func() { server.Close() })
	conn, err := net.Dial("tcp", front.Addr().String())
	caller = newWire(t, conn, err)
	caller.send(request)
	conn, err = back.Accept()
	return caller, newWire(t, conn, err)
}

// The service gets path and query as they were sent, also those that package url would write otherwise.
func TestTarget(t *testing.T) {
	for sent, want := range map[string]string{
		"/a%2Fb/c|d":         "",
		"/a%2fb/{x}/\u00e9":  "",
		"/a//b/./%7Ec;v=1":   "",
		"/?":                 "",
		"/a?x=1;y=%zz&x=a+b": "",
		"//a%2Fb":            "",
		"//a%2Fb|":           "//a%2Fb%7C",
	} {
		if want == "" {
			want = sent
		}
		_, service := begin(t, "GET "+sent+" HTTP/1.1\nHost: h\n\n")
		service.wantHead("GET " + want + " HTTP/1.1\nHost: h")
	}
}

// Only the headers of one connection are removed, and none is added: no User-Agent, encoding or guessed type.
func TestHeaders(t *testing.T) {
	caller, service := begin(t, `GET / HTTP/1.1
Host: Shop.example:81
Connection: X-Hop, Upgrade
X-Hop: 1
Upgrade: h2c
Keep-Alive: 5
Cookie: a=1
Cookie: b=2
X-Empty:
X-Forwarded-For: 1.2.3.4

`)
	service.wantHead("GET / HTTP/1.1\nCookie: a=1\nCookie: b=2\nHost: Shop.example:81\nX-Empty: \n" +
		"X-Forwarded-For: 1.2.3.4")
	service.send("HTTP/1.1 103 Early Hints\nLink: </a>\n\n")
	caller.wantHead("HTTP/1.1 103 Early Hints\nLink: </a>")
	service.send(`HTTP/1.1 302 Found
Date: then
Location: /b
Content-Encoding: gzip
Content-Length: 6
Connection: X-Hop
X-Hop: 1

<html>`)
	caller.wantHead("HTTP/1.1 302 Found\nContent-Encoding: gzip\nContent-Length: 6\nDate: then\nLocation: /b")
	caller.want("<html>")

	caller, service = begin(t, "GET / HTTP/1.1\nHost: h\n\n")
	service.head()
	service.send("HTTP/1.1 200 OK\nDate: then\nContent-Length: 6\n\n<html>")
	caller.wantHead("HTTP/1.1 200 OK\nContent-Length: 6\nDate: then")
}

// Each part of a request and of its answer arrives before the next is sent, and both keep their trailers.
func TestBothWays(t *testing.T) {
	caller, service := begin(t, "POST / HTTP/1.1\nHost: h\nTransfer-Encoding: chunked\nTrailer: Sum\n\n1\na\n")
	service.wantHead("POST / HTTP/1.1\nHost: h\nTrailer: Sum\nTransfer-Encoding: chunked")
	service.want("1\na\n")
	service.send("HTTP/1.1 200 OK\nTransfer-Encoding: chunked\nTrailer: Count\n\n")
	caller.head()
	for _, part := range []string{"b", "c"} {
		service.send("1\n" + part + "\n")
		caller.want("1\n" + part + "\n")
		caller.send("1\n" + part + "\n")
		service.want("1\n" + part + "\n")
	}
	caller.send("0\nSum: 7\n\n")
	service.want("0\nSum: 7\n\n")
	service.send("0\nCount: 2\n\n")
	caller.want("0\nCount: 2\n\n")
}

// A caller that reads only after it has sent everything gets the answer of a service that has refused at once.
func TestEarlyAnswer(t *testing.T) {
	const size = 16 << 20
	for _, header := range []string{"", "Expect: 100-continue\n"} {
		caller, service := begin(t, fmt.Sprintf("PUT / HTTP/1.1\nHost: h\n%sContent-Length: %d\n\nx", header, size))
		service.head()
		service.send("HTTP/1.1 413 Too Large\nConnection: close\nContent-Length: 2\n\nno")
		service.conn.Close()
		caller.send(strings.Repeat("x", size-1))
		head := caller.head()
		if strings.HasPrefix(head, "HTTP/1.1 100") { // the relay may have begun to read before the refusal
			head = caller.head()
		}
		if !strings.HasPrefix(head, "HTTP/1.1 413") {
			t.Errorf("with %q, the caller got %q", header, head)
		}
		caller.want("no")
	}
}

// Only the size of the headers is limited, not their number.
func TestManyHeaders(t *testing.T) {
	headers := strings.Repeat("X-Group: g\n", 1000)
	_, service := begin(t, "GET / HTTP/1.1\nHost: h\n"+headers+"\n")
	service.wantHead("GET / HTTP/1.1\nHost: h\n" + strings.TrimSpace(headers))
}

// An answer that breaks off does not look complete.
func TestBrokenAnswer(t *testing.T) {
	caller, service := begin(t, "GET / HTTP/1.1\nHost: h\n\n")
	service.head()
	service.send("HTTP/1.1 200 OK\nTransfer-Encoding: chunked\n\n1\na\n")
	caller.head()
	caller.want("1\na\n")
	service.conn.Close()
	if rest, _ := io.ReadAll(caller.from); len(rest) > 0 {
		t.Errorf("the answer goes on with %q", rest)
	}
}

// What a caller sends right behind its upgrade is not lost, and each side learns when the other has finished.
func TestUpgrade(t *testing.T) {
	const upgrade = "Connection: Upgrade\nUpgrade: echo\n\n"
	caller, service := begin(t, "GET / HTTP/1.1\nHost: h\n"+upgrade+"early")
	service.head()
	service.send("HTTP/1.1 101 Switching Protocols\n" + upgrade)
	caller.head()
	caller.conn.(*net.TCPConn).CloseWrite()
	if all, err := io.ReadAll(service.from); string(all) != "early" {
		t.Fatalf("the service got %q: %v", all, err)
	}
	service.send("late")
	caller.want("late")
}
