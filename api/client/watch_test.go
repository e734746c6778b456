package client

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// quietNode answers a watch like a node on which nothing changes.
type quietNode struct {
	hangs   bool
	contact time.Duration // since it heard from the leader; negative = it knows none now
	asked   int
}

// quietNodes is a transport with one node per host.
type quietNodes map[string]*quietNode

func (q quietNodes) RoundTrip(r *http.Request) (*http.Response, error) {
	n := q[r.URL.Host]
	if r.URL.Path != "/readyz" {
		n.asked++
	}
	if n.hangs {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	wait, _ := time.ParseDuration(r.URL.Query().Get("wait"))
	time.Sleep(wait)
	head := http.Header{}
	head.Set(api.HeaderLineage, "l")
	head.Set(api.HeaderRevision, "7")
	head.Set(api.HeaderKnownLeader, map[bool]string{true: "true", false: "false"}[n.contact >= 0])
	head.Set(api.HeaderLastContact, max(n.contact, -n.contact).String())
	body, err := json.Marshal(api.ChainList{Revision: 7})
	return &http.Response{StatusCode: http.StatusOK, Header: head, Body: io.NopCloser(strings.NewReader(string(body))), Request: r}, err
}

// A watch with a heartbeat must yield something that often, although nothing changes, and say
// how old the state is. It must leave a node that falls silent, or that has lost its leader.
func TestWatchHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := quietNodes{"a": {contact: time.Second}, "b": {}}
		client, err := New([]string{"http://a", "http://b"}, WithHTTPClient(&http.Client{Transport: all}))
		if err != nil {
			t.Fatal(err)
		}
		const every = 4 * time.Second
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		last, updates := time.Now(), 0
		for u, err := range client.Watch(ctx, "", Position{}, Heartbeat(every)) {
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait() // for the client's probes, which read the nodes
			a, b := all["a"], all["b"]
			since, age := time.Since(last), time.Since(u.AsOf)
			last = time.Now()
			switch updates++; updates {
			case 1: // the list
			case 2:
				if since != every || age != time.Second || b.asked != 0 {
					t.Errorf("an update after %v, as of %v ago; the second node was asked %d times", since, age, b.asked)
				}
				a.hangs = true
			case 3:
				if since > 3*every || age != 0 || b.asked != 1 {
					t.Errorf("after the first node fell silent: an update after %v, as of %v ago", since, age)
				}
				a.hangs, a.asked, b.contact = false, 0, -time.Minute
			case 4: // the second node has lost its leader
				if age != time.Minute {
					t.Errorf("without a leader: as of %v ago", age)
				}
			case 5:
				if a.asked != 1 {
					t.Error("the watch stays with a node that knows no leader")
				}
				return
			}
		}
	})
}
