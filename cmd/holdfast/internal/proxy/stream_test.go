package proxy_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

const (
	helloFrame = "\x81\x05hello"
	movedFrame = "\x88\x17\x03\xf4the owner has changed"
)

// streaming is a service that never looks at its ownership again. Its websockets echo bytes.
func streaming(w http.ResponseWriter, r *http.Request) {
	control := http.NewResponseController(w)
	switch r.URL.Path {
	case "/a/socket":
		conn, buffered, _ := control.Hijack()
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		io.Copy(conn, buffered.Reader)
	case "/a/download":
		for range 8 {
			fmt.Fprint(w, "x")
			control.Flush()
			select {
			case <-time.After(time.Second):
			case <-r.Context().Done():
			}
		}
	case "/a/events":
		w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
		fmt.Fprint(w, "data: 1\n\n")
		control.Flush()
		<-r.Context().Done()
	}
}

// stream begins a request, and sends something if it is a websocket. It returns all that it then reads.
func (w *world) stream(path, send string) <-chan string {
	w.Helper()
	var headers []string
	if send != "" {
		headers = []string{"Connection", "Upgrade", "Upgrade", "websocket"}
	}
	resp, err := w.open("GET", path, nil, headers...) //nolint:bodyclose // the goroutine does
	w.must(err)
	if socket, ok := resp.Body.(io.Writer); ok {
		io.WriteString(socket, send)
	}
	all := make(chan string, 1)
	go func() {
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		all <- fmt.Sprintf("%s|%v", text, err)
	}()
	return all
}

// After a hand-over, websockets and event streams must end so that clients connect again, and a download must
// go on. A close frame must neither be put into another frame, nor follow the service's own.
func TestStreamsAfterHandOver(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		w.worker(streaming)
		w.proxy("path:1", inPool())
		medium, large := "\x82\x7e\x01\x00"+strings.Repeat("m", 256), "\x82\x7f\x00\x00\x00\x00\x00\x01\x00\x00"+strings.Repeat("l", 1<<16)
		want := map[<-chan string]string{w.stream("/a/events", ""): "data: 1\n\n|<nil>"}
		for sent, added := range map[string]string{helloFrame + medium + large: movedFrame, medium[:3]: "", medium[:9]: "", "\x88\x00": ""} {
			want[w.stream("/a/socket", sent)] = sent + added + "|<nil>"
		}
		w.worker(streaming)
		download := w.stream("/a/download", "")
		for s := range want {
			if len(s) > 0 {
				t.Fatalf("a stream has ended early: %q", <-s)
			}
		}
		_, err := w.admin.HandOver(w.Context(), "p-0", "", "")
		w.must(err)
		w.within(2*time.Second, func() {
			for s, text := range want {
				w.want(<-s, text)
			}
		})
		w.want(<-download, "xxxxxxxx|<nil>")
	})
}

// A websocket must stay open while the proxy's map has not reached its owner yet. All streams of a frozen
// owner must end once it has lost the chain, and a download must not look complete.
func TestStreamsOfFrozenOwner(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{OnDemand: true})
		w.worker(streaming)
		w.proxy("path:1", inPool())
		release := w.holdWatch()
		socket, events := w.stream("/a/socket", helloFrame), w.stream("/a/events", "")
		w.pass(time.Second)
		release()
		w.worker(streaming)
		if len(socket) > 0 {
			t.Fatalf("the websocket has ended early: %q", <-socket)
		}
		download := w.stream("/a/download", "")
		w.net.Partition([]string{"w1"}, []string{"proxy", "server", "caller", "w2"})
		w.within(7*time.Second, func() {
			w.want(<-socket, helloFrame+movedFrame+"|<nil>")
			w.want(<-events, "data: 1\n\n|<nil>")
		})
		w.want(<-download, "x|unexpected EOF")
	})
}

// A stopping proxy must finish its requests, answer one more on an open connection, and end its streams.
func TestStop(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		w.worker(streaming)
		w.proxy("path:1", inPool())
		socket, events, download := w.stream("/a/socket", helloFrame), w.stream("/a/events", ""), w.stream("/a/download", "")
		w.want(w.ask("POST", "/a", "x"), "200 ")
		w.stop()
		w.pass(100 * time.Millisecond)
		w.want(w.ask("POST", "/a", "x"), "200 ")
		if got := w.ask("POST", "/a", "x"); !strings.Contains(got, "refused") {
			t.Errorf("a new connection got %q", got)
		}
		w.within(time.Second, func() {
			w.want(<-socket, helloFrame+"\x88\x11\x03\xf4the proxy stops|<nil>")
			w.want(<-events, "data: 1\n\n|<nil>")
		})
		w.want(<-download, "xxxxxxxx|<nil>")
		w.within(time.Second, func() { <-w.ended })
	})
}
