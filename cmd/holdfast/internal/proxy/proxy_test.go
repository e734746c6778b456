package proxy_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/proxy"
	"github.com/holdfast-cluster/holdfast/route"
	"github.com/holdfast-cluster/holdfast/worker"
)

func inPool() proxy.Config { return proxy.Config{Pool: "p"} }

// W9: keys map to chains as the pool says, also after it was deleted and created again in another way, and
// if the proxy has not heard of the deletion.
func TestMappingFollowsPool(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(2)})
		s := w.worker(nil)
		w.proxy("path:1", inPool())
		check := func() {
			t.Helper()
			for _, key := range []string{"a", "b", "c", "ann@example.org"} {
				at, err := w.admin.Lookup(w.Context(), "p", key)
				w.must(err)
				w.want(w.ask("GET", "/"+key, ""), fmt.Sprintf("200 %s %s %s 0", s.name, at.Chain, key))
			}
		}
		remove := func() {
			_, err := w.admin.DeletePool(w.Context(), "p", "")
			w.must(err)
			s.stop()
		}
		check()
		for _, put := range []api.PoolPut{{Slots: new(7)}, {Slots: new(3)}, {OnDemand: true}} {
			release := w.holdWatch()
			_, err := w.admin.PutChain(w.Context(), "p-extra", api.Spec{Pool: "p"}) // it ends the pending request
			w.must(err)
			remove()
			w.pool(put)
			s = w.worker(nil)
			release()
			w.pass(time.Second)
			check()
		}
		remove()
		w.want(w.ask("GET", "/a", ""), "404 pool p does not exist")
		w.pool(api.PoolPut{OnDemand: true})
		s = w.worker(nil)
		check()
	})
}

// W10: concurrent first uses of a key share a lookup, and a caller repeats it after a 421 or when the chain
// is gone. Neither needs the watch. Without a worker a request waits; beyond chains_max it fails at once.
func TestFirstUse(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{OnDemand: true, ChainsMax: new(1)})
		w.proxy("path:1", inPool())
		waiting := w.later("POST", "/blue", "x")
		w.pass(time.Second)
		idle := make(chan struct{})
		w.worker(nil, func(cfg *worker.Config) {
			cfg.Own = func(ctx context.Context, _ worker.Ownership) error {
				select {
				case <-idle:
				case <-ctx.Done():
				}
				return worker.ErrIdle
			}
		})
		w.want(<-waiting, "200 w1 p-")
		w.within(time.Second, func() { w.want(w.ask("GET", "/red", ""), "503 the pool has as many chains") })
		w.want(w.ask("GET", "/%ff", ""), "400 the key is invalid: ")
		w.want(w.ask("GET", "/"+strings.Repeat("x", 513), ""), "400 the key is invalid: it has 513 bytes")

		burst := func() (lookups int64) {
			before := w.firstUses.Load()
			var all sync.WaitGroup
			for range 20 {
				all.Go(func() { w.want(w.ask("POST", "/blue", "x"), "200 w1 p-") })
			}
			all.Wait()
			return w.firstUses.Load() - before
		}
		if n := burst(); n != 0 {
			t.Errorf("a known chain took %d lookups", n)
		}
		w.net.Delay("proxy", "server", 20*time.Millisecond)
		for _, heard := range []bool{true, false} {
			if !heard {
				w.holdWatch()
			}
			idle <- struct{}{}
			w.pass(time.Second)
			if n := burst(); n < 1 || n > 4 {
				t.Errorf("20 requests for a deleted chain took %d lookups", n)
			}
			w.pass(time.Second)
		}
	})
}

// W13: without a server, the proxy routes by its last map without delay, also after a 421.
func TestWithoutServers(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{OnDemand: true, OnSilence: api.OnSilenceContinue})
		var refuse sync.Once
		w.worker(func(rw http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				refuse.Do(func() { rw.WriteHeader(http.StatusMisdirectedRequest) })
			}
		})
		w.proxy("path:1", inPool())
		w.want(w.ask("GET", "/blue", ""), "200 ")
		w.pass(time.Second)
		w.net.Partition([]string{"server"}, []string{"proxy", "w1", "caller"})
		for range 4 {
			w.pass(10 * time.Second)
			w.within(50*time.Millisecond, func() { w.want(w.ask("POST", "/blue", "x"), "200 ") })
		}
		w.want(w.ask("GET", "/new", ""), "503 this key has no owner that answers")
	})
}

// Without a pool, and in one without slots or chains on demand, the key is the id of a chain.
func TestKeysAreIDs(t *testing.T) {
	for _, pool := range []string{"", "p"} {
		inWorld(t, func(w *world) {
			w.pool(api.PoolPut{})
			w.worker(nil)
			w.proxy("header:x-chain", proxy.Config{Pool: pool})
			for id, spec := range map[string]api.Spec{"job-1": {Pool: "p"}, "room": {Owned: new(true), Desired: new(1)}, "plain": {}} {
				_, err := w.admin.PutChain(w.Context(), id, spec)
				w.must(err)
			}
			ask := func(id string) string { return w.ask("POST", "/", "text", "X-Chain", id) }
			w.want(ask("job-1"), "200 w1 job-1 job-1 4")
			w.want(ask("room"), map[string]string{"": "200 n1 room room 4", "p": "404 pool p has no chain room"}[pool])
			w.want(ask("job"), "404 ")
			w.want(ask("plain"), "404 ")
			w.want(ask("../status"), "400 the key is invalid: chain id")
			w.want(w.ask("GET", "/", ""), "400 the request has no key: the header X-Chain is missing")
		})
	}
}

// The service must get the request as it was sent, and only the proxy's word on chain, key, token and origin.
func TestHeaders(t *testing.T) {
	for trust, want := range map[bool]string{false: "[10.0.0.9] [http] [Shop.example:81]", true: "[1.2.3.4, 10.0.0.9] [https] [Shop.example:81]"} {
		inWorld(t, func(w *world) {
			w.pool(api.PoolPut{Slots: new(1)})
			w.worker(func(rw http.ResponseWriter, r *http.Request) {
				h := r.Header
				fmt.Fprintln(rw, r.Host, r.RequestURI, r.ContentLength, h[api.HeaderChain], h[api.HeaderKey], h["Holdfast_key"],
					h["Accept-Encoding"], h["X-Forwarded-For"], h["X-Forwarded-Proto"], h["X-Forwarded-Host"])
			})
			w.proxy("path:2", proxy.Config{Pool: "p", TrustForwarded: trust})
			got := w.ask("POST", "/t/caf%C3%A9%2F%0A/x?a=1;b", "text", "Host", "Shop.example:81", "X-Forwarded-For", "1.2.3.4",
				"X-Forwarded-Proto", "https", api.HeaderChain, "other", api.HeaderKey, "other", "Holdfast_Key", "other",
				api.HeaderOwnerToken, "1", "Connection", api.HeaderChain)
			w.want(got, "200 Shop.example:81 /t/caf%C3%A9%2F%0A/x?a=1;b 4 [p-0] [caf%C3%A9/%0A] [] [] "+want)
		})
	}
}

// The service must see the key that was routed, under whichever name its language gives the header.
func TestKeyHeader(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		w.worker(func(rw http.ResponseWriter, r *http.Request) {
			h := r.Header
			fmt.Fprint(rw, h["X-Tenant"], h["X_tenant"], h["X.tenant"], h["X_other"])
		})
		w.proxy("header:X-Tenant", inPool())
		got := w.ask("GET", "/", "", "X-Tenant", "a", "X_Tenant", "b", "X.Tenant", "c", "X_Other", "d",
			"Connection", "X-Tenant")
		w.want(got, "200 [a] [] [] [d]")
	})
}

// A request must be sent again only if that is safe and its body is kept. Else the status must say whether
// it may have been processed.
func TestRepeats(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		var seen sync.Map
		s := w.worker(func(rw http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			switch _, again := seen.LoadOrStore(r.URL.Path, true); {
			case again:
				fmt.Fprint(rw, len(body))
			case strings.HasPrefix(r.URL.Path, "/refuse"):
				rw.WriteHeader(http.StatusMisdirectedRequest)
			default:
				panic(http.ErrAbortHandler)
			}
		})
		w.proxy("path:1", inPool())
		kept, large := strings.Repeat("x", 1000), strings.Repeat("x", 5000)
		w.want(w.ask("POST", "/refuse1", kept), "200 1000")
		w.want(w.ask("POST", "/refuse2", large), "503 the owner has changed, and the body is too large")
		w.want(w.ask("GET", "/crash1", ""), "200 0")
		w.want(w.ask("POST", "/crash2", kept, api.HeaderIdempotencyKey, "k"), "200 1000")
		before := s.processed.Load()
		w.want(w.ask("POST", "/crash3", kept), "502 the outcome is unknown")
		if n := s.processed.Load() - before; n != 1 {
			t.Errorf("a POST was processed %d times", n)
		}

		w.want(w.ask("GET", "/crash1", ""), "200 0") // it is no suspect any more
		s.server.Close()
		w.pass(time.Millisecond)
		refused := w.later("POST", "/a", large)
		w.worker(nil)
		w.pass(300 * time.Millisecond) // in the middle of a renewal, it would hear of its chain after the proxy
		s.stop()
		w.want(<-refused, "200 w2 p-0 a 5000")
	})
}

// No POST may fail when a distant worker closes its connections at the moment at which it gives up its
// last chain, and the proxy hears of the next owner later.
func TestWorkerThatExitsAtOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		var s *service
		s = w.worker(nil, func(cfg *worker.Config) {
			cfg.Own = func(ctx context.Context, o worker.Ownership) error {
				defer func() { s.server.Close() }()
				defer w.pass(100 * time.Millisecond) // it saves
				return own(ctx, o)
			}
		})
		w.worker(nil)
		w.proxy("path:1", inPool())
		w.net.Delay("proxy", "w1", 10*time.Millisecond)
		w.want(w.ask("POST", "/a", "x"), "200 w1")
		var callers sync.WaitGroup
		for range 4 { // so that one is always on its way
			callers.Go(func() {
				for got := "200 w1"; strings.HasPrefix(got, "200 w1"); {
					got = w.ask("POST", "/a", "x")
					w.want(got, "200 w")
				}
			})
			w.pass(25 * time.Millisecond)
		}
		go s.stop()
		w.within(time.Second, callers.Wait)
	})
}

// A request to a frozen owner must end also if the chain gets no other one. A worker without an address
// must be named as the cause, at once.
func TestNoUsableOwner(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		w.worker(func(http.ResponseWriter, *http.Request) { <-w.Context().Done() })
		w.proxy("path:1", inPool())
		get, post := w.later("GET", "/a", ""), w.later("POST", "/a", "x")
		w.pass(100 * time.Millisecond)
		w.net.Partition([]string{"w1"}, []string{"proxy", "server", "caller"})
		w.within(11*time.Second, func() {
			w.want(<-post, "502 the outcome is unknown")
			w.want(<-get, "503 this key has no owner that answers")
		})
		w.worker(nil, func(cfg *worker.Config) { cfg.Address = "" })
		w.within(time.Second, func() { w.want(w.ask("GET", "/a", ""), "503 the worker that owns this key has no address") })
	})
}

// With route's Forward, any worker of a pool must accept any key, and create its chain on demand.
func TestForwardInPool(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{OnDemand: true})
		for i, s := range []*service{w.worker(nil), w.worker(nil)} {
			ip := fmt.Sprint("10.0.1.", i+1)
			host := w.net.Host(s.name, ip)
			tr := w.transport(host)
			owners, err := route.Open(w.Context(), w.client(tr, workerToken), route.Options{
				Pool: "p", Owned: s.owned, Base: tr, Logger: slog.New(slog.DiscardHandler),
			})
			w.must(err)
			w.Cleanup(owners.Close)
			s.server.Close()
			w.serve(host, ip+":80", owners.Forward(func(r *http.Request) string { return r.URL.Path[1:] },
				http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) { fmt.Fprint(rw, ip, ":80") })))
		}
		for _, key := range []string{"a", "b", "%ff"} {
			for _, at := range []string{"10.0.1.1", "10.0.1.2"} {
				resp, err := w.caller.Post("http://"+at+":80/"+key, "", strings.NewReader("x"))
				w.must(err)
				text, _ := io.ReadAll(resp.Body)
				resp.Body.Close()
				want := "400 the key of this request is invalid"
				if key != "%ff" {
					found, err := w.admin.Lookup(w.Context(), "p", key)
					w.must(err)
					want = "200 " + found.Owner.Address
				}
				w.want(fmt.Sprint(resp.StatusCode, " ", string(text)), want)
			}
		}
	})
}

// A worker whose port stays closed is reported with the token of a worker, for as long as that lasts. A short
// outage is not.
func TestDeadPortIsReported(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(2)})
		s := w.worker(nil)
		w.proxy("path:1", inPool())
		reported := func(want bool) {
			t.Helper()
			l, err := w.admin.Workers(w.Context(), "p", client.Page{})
			w.must(err)
			if got := l.Workers[0].Conditions; (len(got) > 0) != want {
				t.Fatalf("the worker has the conditions %+v", got)
			}
		}
		s.server.Close()
		answer := w.later("GET", "/a", "")
		w.pass(4 * time.Second)
		reported(false)
		w.want(<-answer, "503")
		for range 8 { // longer than a report lasts
			reported(true)
			w.want(w.ask("GET", "/a", ""), "503")
		}
		w.serve(s.host, "10.0.1.1:80", s)
		w.want(w.ask("GET", "/a", ""), "200")
		w.pass(3 * time.Second)
		reported(false)
	})
}
