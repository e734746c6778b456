package route

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api/client"
)

// oldServer counts requests, and knows no route.
type oldServer struct{ asked atomic.Int64 }

func (s *oldServer) RoundTrip(r *http.Request) (*http.Response, error) {
	s.asked.Add(1)
	body := io.NopCloser(strings.NewReader("not found"))
	return &http.Response{StatusCode: http.StatusNotFound, Body: body, Request: r}, nil
}

// A caller that is cut off from all workers sends few reports, also to a server that refuses them, and forgets
// the workers when no request needs them any more.
func TestReportsAreFew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var server oldServer
		c, err := client.New([]string{"10.0.0.1:7401"}, client.WithHTTPClient(&http.Client{Transport: &server}))
		if err != nil {
			t.Fatal(err)
		}
		d := &Directory{
			client: c, cfg: Options{Pool: "p", Logger: slog.New(slog.DiscardHandler)},
			unreachable: unreachable{byWorker: map[string]*outage{}, wake: make(chan struct{}, 1)},
		}
		go d.report(t.Context())
		for range 60 {
			for i := range 200 {
				d.unreachable.note(fmt.Sprint("p:", i), &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED})
			}
			time.Sleep(time.Second)
		}
		if n := server.asked.Load(); n < 20 || n > 60 {
			t.Errorf("%d requests in a minute", n)
		}
		time.Sleep(2 * time.Minute)
		if d.unreachable.some.Load() {
			t.Error("it still remembers workers")
		}
	})
}
