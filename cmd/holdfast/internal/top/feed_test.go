package top

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

func dial(addrs ...string) (*client.Client, error) { return client.New(addrs, client.WithRetry(0)) }

// firstHangs is a transport whose host a never answers. The others know a leader.
type firstHangs struct{}

func (firstHangs) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host == "a" {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	fmt.Fprint(w, `{"status":{"node":"b","leader":{"node":"b"}}}`)
	return w.Result(), nil
}

// A silent node costs the feed a second, and only once.
func TestFeedLeavesSilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewFeed([]string{"a", "b"}, func(addrs ...string) (*client.Client, error) {
			return client.New(addrs, client.WithRetry(0), client.WithHTTPClient(&http.Client{Transport: firstHangs{}}))
		})
		begin := time.Now()
		for range 3 {
			if _, err := f.Load(t.Context(), Ask{}); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(begin); took > time.Second {
			t.Errorf("three pictures took %v", took)
		}
	})
}

// The feed must go on with another voter when a node stops answering, and prefer a node that knows
// a leader.
func TestFeed(t *testing.T) {
	var second *httptest.Server
	serve := func(node string, leader *api.Leader) *httptest.Server {
		return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if r.URL.Path != "/v1/overview" {
				fmt.Fprint(w, "{}")
				return
			}
			leads := "null"
			if leader != nil {
				leads = `{"node":"` + leader.Node + `"}`
			}
			fmt.Fprintf(w, `{"status":{"node":%q,"leader":%s},"nodes":[{"id":"n2","voter":true,"http":%q}]}`, node, leads, second.URL)
		}))
	}
	second = serve("n2", &api.Leader{Node: "n2"})
	first := serve("n1", &api.Leader{Node: "n2"})
	lonely := serve("n3", nil)
	defer lonely.Close()
	ask := func(f *Feed, want string) {
		t.Helper()
		s, err := f.Load(t.Context(), Ask{})
		if err != nil || s.Overview.Status.Node != want {
			t.Errorf("got %+v, %v; want an answer of %s", s, err, want)
		}
	}
	f := NewFeed([]string{lonely.URL, first.URL}, dial)
	ask(f, "n1")
	first.Close()
	ask(f, "n2")
	second.Close()
	ask(f, "n3")
	lonely.Close()
	if _, err := f.Load(t.Context(), Ask{}); err == nil {
		t.Errorf("no node answers: %v", err)
	}
}

// With very many chains, the feed must read only those that lack copies and the chosen one, and find
// others by the beginning of their names. What has not changed must not be read again.
func TestFeedOfManyChains(t *testing.T) {
	var asked []string
	moves := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, strings.TrimPrefix(r.URL.Path, "/v1/")+" "+r.URL.Query().Get("health")+r.URL.Query().Get("prefix"))
		w.Header().Set("Content-Type", "application/json")
		switch r.URL.Path {
		case "/v1/overview":
			fmt.Fprintf(w, `{"status":{"index":7,"leader":{"node":"n1"},"moves_open":%d,"chains":{"total":5000,"under":1}}}`, moves)
		case "/v1/chains":
			fmt.Fprint(w, `{"chains":[{"id":"web-2"}]}`)
		case "/v1/chains/web-1":
			fmt.Fprint(w, `{"id":"web-1"}`)
		default:
			fmt.Fprint(w, "{}")
		}
	}))
	defer server.Close()
	f := NewFeed([]string{server.URL}, dial)
	rest := []string{"config ", "decisions ", "audit "}
	for _, c := range []struct {
		ask    Ask
		moves  int
		want   []string
		chains int
		found  int
	}{
		{Ask{}, 0, append([]string{"overview ", "chains under"}, append(rest, "history ")...), 1, 0},
		{Ask{}, 0, []string{"overview "}, 1, 0},
		{Ask{Chain: "web-1"}, 0, []string{"overview ", "chains/web-1 "}, 2, 0},
		{Ask{Chain: "web-1", Why: true}, 0, []string{"overview ", "chains/web-1/explain "}, 2, 0},
		{Ask{Chain: "web-1", Why: true}, 0, []string{"overview "}, 2, 0},
		{Ask{Find: "web"}, 0, []string{"overview ", "chains web"}, 2, 1},
		{Ask{Node: "n1"}, 1, append(append([]string{"overview ", "chains under"}, rest...), "moves ", "history ", "nodes/n1 ", "nodes/n1/can-stop "), 1, 0},
	} {
		asked, moves = nil, c.moves
		s, err := f.Load(t.Context(), c.ask)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(c.want, asked); diff != "" || len(s.Chains) != c.chains || len(s.Answer.Found) != c.found || s.Answer.Ask != c.ask {
			t.Errorf("%+v: %d chains, answer %+v, requests (-want +got):\n%s", c.ask, len(s.Chains), s.Answer, diff)
		}
	}
}

// The history is read in parts. Each decision must be there once, the newest first.
func TestNewer(t *testing.T) {
	list := func(revisions ...uint64) (out []api.Decision) {
		for _, r := range revisions {
			out = append(out, api.Decision{Revision: r})
		}
		return out
	}
	for _, c := range []struct{ read, known, want []api.Decision }{
		{list(3, 2), nil, list(3, 2)},
		{list(), list(3, 2), list(3, 2)},
		{list(5, 4, 3), list(3, 2), list(5, 4, 3, 2)},
	} {
		if diff := cmp.Diff(c.want, newer(c.read, c.known), cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%v and %v (-want +got):\n%s", c.read, c.known, diff)
		}
	}
}
