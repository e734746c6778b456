package route_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/route"
)

// A write to an owner that vanishes or hangs must fail soon after the chain has another owner, say
// that its outcome is unknown, and not be sent again.
func TestWriteToLostOwner(t *testing.T) {
	for name, lose := range map[string]func(*world){
		"its machine vanishes": func(w *world) { w.net.Cut("caller", "s1") },
		"it fails its health check": func(w *world) {
			w.state.mu.Lock()
			defer w.state.mu.Unlock()
			w.state.failing = "s1"
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.service("s1", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
				s2 := w.service("s2", nil)
				w.own("a", "s1")
				c := caller(w.open(route.Options{}))
				c.Timeout = time.Minute
				errs := make(chan error)
				for range 3 {
					go func() {
						resp, err := c.Post("http://a/", "", strings.NewReader("x"))
						if err == nil {
							resp.Body.Close()
						}
						errs <- err
					}()
					w.pass(100 * time.Millisecond)
				}
				lose(w)
				w.pass(5 * time.Second)
				w.own("a", "s2")
				began := time.Now()
				for range 3 {
					if err := <-errs; !errors.Is(err, route.ErrOutcomeUnknown) || time.Since(began) > 2*time.Second {
						t.Errorf("%v after the new owner: %v", time.Since(began), err)
					}
				}
				wantRequests(t, s2)
			})
		})
	}
}

// A write that still waits for a connection to the lost owner has had no effect, so it must reach the
// new one.
func TestUnsentWriteReachesNewOwner(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s1, s2 := w.service("s1", nil), w.service("s2", nil)
		w.own("a", "s1")
		c := caller(w.open(route.Options{}))
		w.net.Cut("caller", "s1")
		answer := make(chan string)
		go func() { answer <- send(c, 2500*time.Millisecond, "POST", "http://a/", "x") }() // less than a dial takes
		w.pass(100 * time.Millisecond)
		w.own("a", "s2")
		wantText(t, "the write", <-answer, "s2")
		wantRequests(t, s1)
		wantRequests(t, s2, "POST / x")
	})
}

// After a hand-over, the earlier owner must be able to finish its writes, however long they take, also
// when it has closed its port to shut down. Many waiting writes must not flood it with probes.
func TestHandOverFinishesWrites(t *testing.T) {
	for _, shutdown := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			listener, err := w.net.Host("s1", "10.0.2.1").Listen(address("s1"))
			if err != nil {
				t.Fatal(err)
			}
			var probes atomic.Int64
			server := &http.Server{DisableGeneralOptionsHandler: true, Handler: http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodOptions {
					probes.Add(1)
					w.pass(100 * time.Millisecond)
					return
				}
				w.pass(20 * time.Second)
				fmt.Fprint(rw, "finished")
			})}
			go server.Serve(listener)
			defer server.Close()
			s2 := w.service("s2", nil)
			w.own("a", "s1")
			c := caller(w.open(route.Options{}))
			answers := make(chan string)
			for range 10 {
				go func() { answers <- send(c, time.Minute, "POST", "http://a/", "x") }()
			}
			w.pass(time.Second)
			w.own("a", "s2")
			if shutdown {
				server.Shutdown(context.Background())
			}
			for range 10 {
				wantText(t, "a write", <-answers, "finished")
			}
			if wantRequests(t, s2); probes.Load() > 40 {
				t.Errorf("the earlier owner got %d probes in 20 s", probes.Load())
			}
		})
	}
}

// Forward must tell its caller that a write to a lost owner may have been processed, and must not
// advise to send it again.
func TestForwardToLostOwner(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var o owning
		o.Store("a", "s1")
		w.own("a", "s1")
		all := w.forwarding(&o)
		plain, url := &http.Client{Transport: w.web}, "http://"+address("s2")+"/a"
		wantText(t, "before", send(plain, time.Second, "POST", url, "x"), "s1")
		w.net.Cut("caller", "s1")
		answer := make(chan string)
		go func() { answer <- send(plain, 8*time.Second, "POST", url, "y") }()
		w.pass(5 * time.Second)
		o.Store("a", "s3")
		w.own("a", "s3")
		wantText(t, "the write", <-answer, "502 the node for this request did not answer, and may have processed it")
		wantRequests(t, all["s3"])
	})
}
