package route_test

import (
	"net/http"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/route"
)

func wantText(t *testing.T, what, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func wantRequests(t *testing.T, s *service, want ...string) {
	t.Helper()
	if got := s.requests(); !reflect.DeepEqual(got, want) && len(got)+len(want) > 0 {
		t.Errorf("node %s got %q, want %q", s.name, got, want)
	}
}

// Each request must reach the owner of its chain, with its method, host, path and body.
func TestTransport(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s1, s2 := w.service("s1", nil), w.service("s2", func(w http.ResponseWriter, r *http.Request) { w.Write([]byte(r.Host)) })
		w.own("a", "s1")
		w.own("b", "s2")
		c := caller(w.open(route.Options{}))
		wantText(t, "a GET", send(c, time.Second, "GET", "http://a/x", ""), "s1")
		wantText(t, "a POST", send(c, time.Second, "POST", "http://b/y", "text"), "b")
		wantRequests(t, s1, "GET /x")
		wantRequests(t, s2, "POST /y text")
	})
}

// Requests for a chain without an owner must wait for one, but not longer than their context. The
// error says why the chain has no owner.
func TestVacant(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s1 := w.service("s1", nil)
		w.own("a", "")
		c := caller(w.open(route.Options{Wait: time.Hour}))
		wantText(t, "without an owner", send(c, time.Second, "POST", "http://a/1", "x"), "chain a has no owner: a new owner is being chosen: context deadline exceeded")
		time.AfterFunc(20*time.Minute, func() { w.own("a", "s1") })
		began := time.Now()
		wantText(t, "with an owner later", send(c, time.Hour, "POST", "http://a/2", "x"), "s1")
		if took := time.Since(began); took > 20*time.Minute+time.Second {
			t.Errorf("the request was answered after %v", took)
		}
		wantRequests(t, s1, "POST /2 x")

		w.own("a", "")
		c = caller(w.open(route.Options{}))
		wantText(t, "by default", send(c, time.Hour, "GET", "http://a/3", ""), "a new owner is being chosen: gave up after 1m0s")
	})
}

// A request that has failed many times must go to the next owner as soon as that is known, and not
// after its pause.
func TestNewOwnerEndsPause(t *testing.T) {
	for _, after := range []time.Duration{2 * time.Second, 2200 * time.Millisecond, 2400 * time.Millisecond} {
		inWorld(t, func(t *testing.T, w *world) {
			w.serve("s1", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { api.WriteNotOwner(w, "", 0) }))
			w.service("s2", nil)
			w.own("a", "s1")
			c := caller(w.open(route.Options{}))
			var change sync.WaitGroup
			defer change.Wait()
			change.Go(func() { w.pass(after); w.own("a", "s2") })
			began := time.Now()
			wantText(t, "the answer", send(c, time.Hour, "POST", "http://a/", "x"), "s2")
			if late := time.Since(began) - after; late > 20*time.Millisecond {
				t.Errorf("the answer came %v after the new owner", late)
			}
		})
	}
}

// A chain that the map does not have must be found if it was created just now. Else the request must
// fail at once, with the reason.
func TestUnknownChain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.service("s1", nil)
		w.state.put(api.Chain{ID: "t-plain"}, func(*api.Chain) {})
		c := caller(w.open(route.Options{Prefix: "t-"}))
		began := time.Now()
		wantText(t, "an unknown chain", send(c, time.Hour, "GET", "http://t-none", ""), "there is no chain t-none (unknown-chain)")
		wantText(t, "a chain without owners", send(c, time.Hour, "GET", "http://t-plain", ""), "set owned in its spec")
		wantText(t, "another prefix", send(c, time.Hour, "GET", "http://other", ""), `does not begin with "t-"`)
		wantText(t, "no chain", send(c, time.Hour, "POST", "/x", "x"), "the request belongs to no chain")
		if took := time.Since(began); took > time.Second {
			t.Errorf("the errors took %v", took)
		}
		w.net.Cut("caller", "a1") // the watch does not hear of the new chain at once
		go w.own("t-new", "s1")
		wantText(t, "a new chain", send(c, time.Minute, "GET", "http://t-new", ""), "s1")
	})
}

// A node that has given up a chain refuses requests and names the new owner. The request must go there
// at once, and later ones directly, although the directory has no news from the cluster.
func TestRefusal(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s1 := w.service("s1", func(w http.ResponseWriter, _ *http.Request) { api.WriteNotOwner(w, address("s2"), 100) })
		s2 := w.service("s2", nil)
		w.own("a", "s1")
		c := caller(w.open(route.Options{}))
		began := time.Now()
		wantText(t, "first", send(c, time.Second, "POST", "http://a/1", "x"), "s2")
		wantText(t, "second", send(c, time.Second, "POST", "http://a/2", "y"), "s2")
		if took := time.Since(began); took > 20*time.Millisecond {
			t.Errorf("the requests took %v", took)
		}
		w.own("a", "s1")
		stream, _ := http.NewRequest(http.MethodPost, "http://a/0", struct{ *strings.Reader }{strings.NewReader("stream")})
		resp, err := c.Do(stream)
		if err != nil || resp.StatusCode != http.StatusMisdirectedRequest {
			t.Fatalf("a body that cannot be sent again: %v, %v", resp, err)
		}
		resp.Body.Close()
		wantText(t, "third", send(c, time.Second, "POST", "http://a/3", "z"), "s2")
		wantRequests(t, s1, "POST /1 x", "POST /0 stream")
		wantRequests(t, s2, "POST /1 x", "POST /2 y", "POST /3 z")
	})
}

// A new owner may refuse at first, because it has not heard of it yet; then it names an older one or
// none. The request must be tried again, in growing pauses.
func TestRefusalByNewOwner(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		began := time.Now()
		s1 := w.service("s1", func(w http.ResponseWriter, _ *http.Request) {
			if time.Since(began) < time.Second {
				api.WriteNotOwner(w, address("s2"), 0)
			}
		})
		w.own("a", "s1")
		c := caller(w.open(route.Options{}))
		wantText(t, "the request", send(c, 10*time.Second, "POST", "http://a/1", "x"), "")
		if n := len(s1.requests()); time.Since(began) > 2*time.Second || n < 3 || n > 10 {
			t.Errorf("answered after %v and %d attempts", time.Since(began), n)
		}
	})
}

// When a node with many chains fails, the news of a chain's next owner comes after those of many others.
// Requests must find that owner sooner: other nodes with a copy know it. Naive: they ask the last
// owner, which has started again and knows nothing yet, until the directory has heard of the next.
func TestOwnerBehindManyChanges(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.service("s1", func(w http.ResponseWriter, _ *http.Request) { api.WriteNotOwner(w, "", 0) })
		w.service("s2", nil)
		w.service("s3", func(w http.ResponseWriter, _ *http.Request) { api.WriteNotOwner(w, address("s2"), 1e6) })
		w.own("a", "s1")
		c := caller(w.open(route.Options{}))
		w.state.change(api.LimitMax)
		w.pass(10 * time.Millisecond)
		w.state.setFail(http.StatusServiceUnavailable) // the rest of the news takes long
		wantText(t, "the request", send(c, time.Second, "POST", "http://a/", "x"), "s2")
	})
}

// If the owner's process is killed, requests that cannot have reached it must wait for the next owner,
// and so must a GET whose connection broke. A POST that was sent fails: it may have had an effect.
func TestKilledOwner(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.service("s1", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		s2 := w.service("s2", nil)
		w.own("a", "s1")
		c := caller(w.open(route.Options{}))
		answers := make(chan string)
		for _, method := range []string{"GET", "POST"} {
			go func() { answers <- method + " " + send(c, time.Minute, method, "http://a/"+method, "") }()
		}
		w.pass(time.Second)
		w.net.Kill("s1")
		wantText(t, "the POST that was under way", <-answers, "POST error: ")
		go func() { answers <- "POST " + send(c, time.Minute, "POST", "http://a/later", "x") }()
		w.pass(5 * time.Second)
		w.own("a", "s2")
		for range 2 {
			wantText(t, "a request that waited", <-answers, " s2")
		}
		if got := s2.requests(); len(got) != 2 {
			t.Errorf("the new owner got %q", got)
		}
	})
}

// If the owner hangs, a GET that it has received must move on as soon as there is another owner. A POST
// fails at its deadline.
func TestHangingOwner(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.service("s1", nil)
		w.service("s2", nil)
		w.own("a", "s1")
		c := caller(w.open(route.Options{}))
		wantText(t, "before", send(c, time.Second, "GET", "http://a/", ""), "s1")
		w.net.Cut("caller", "s1")
		answers := make(chan string)
		go func() { answers <- send(c, time.Hour, "GET", "http://a/", "") }()
		w.pass(time.Millisecond) // it has been sent over the existing connection
		wantText(t, "a POST to a silent node", send(c, time.Second, "POST", "http://a/", "x"), "error: ")
		w.pass(5 * time.Second)
		w.own("a", "s2")
		began := time.Now()
		wantText(t, "the GET", <-answers, "s2")
		if took := time.Since(began); took > time.Second {
			t.Errorf("the GET moved to the new owner after %v", took)
		}
	})
}

// If a node falls silent, no more requests may be lost there after the first one has timed out, not even
// those with a connection from before. They must all reach the next owner.
func TestSilentOwner(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const count = 20
		w.web.MaxIdleConnsPerHost = count
		w.service("s1", func(http.ResponseWriter, *http.Request) { w.pass(time.Second) })
		s2 := w.service("s2", nil)
		w.own("a", "s1")
		c := caller(w.open(route.Options{}))
		answers := make(chan string)
		post := func() { answers <- send(c, time.Minute, "POST", "http://a/", "x") }
		for range count {
			go post()
		}
		for range count {
			wantText(t, "before", <-answers, "")
		}
		w.net.Cut("caller", "s1")
		wantText(t, "the first POST", send(c, time.Second, "POST", "http://a/", "x"), "deadline exceeded")
		for range count {
			go post()
		}
		w.pass(6 * time.Second)
		w.own("a", "s2")
		for range count {
			wantText(t, "after that", <-answers, "s2")
		}
		if n := len(s2.requests()); n != count {
			t.Errorf("the next owner got %d requests, want %d", n, count)
		}
	})
}

// A slow request that its caller gives up must not keep others from a healthy owner.
func TestWrongSuspicion(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.service("s1", func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/slow" {
				w.pass(time.Minute)
			}
		})
		w.own("a", "s1")
		c := caller(w.open(route.Options{}))
		for range 20 {
			for range 3 {
				go send(c, time.Second, "GET", "http://a/slow", "")
			}
			w.pass(1001 * time.Millisecond)
			began := time.Now()
			wantText(t, "a quick request", send(c, time.Second, "POST", "http://a/", "x"), "")
			if took := time.Since(began); took > 50*time.Millisecond {
				t.Errorf("a quick request took %v", took)
			}
		}
		w.pass(time.Hour)
	})
}

// An owner that accepts connections and always closes them must not be asked for ever.
func TestBrokenOwner(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s1 := w.service("s1", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
		w.own("a", "s1")
		c := caller(w.open(route.Options{}))
		wantText(t, "a GET", send(c, time.Minute, "GET", "http://a/", ""), "the outcome is unknown")
		if n := len(s1.requests()); n != 2 {
			t.Errorf("the owner was asked %d times", n)
		}
	})
}
