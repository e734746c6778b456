package route_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/sys/sendonce"
	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/route"
)

// world is a simulated network in a bubble, with real HTTP. Hosts a1 and a2 answer like nodes of a
// cluster, with chains that the test sets. Hosts s1 to s3 run the service.
type world struct {
	t     *testing.T
	net   *simnet.Net
	state state
	web   *http.Transport     // of the calling program
	once  *sendonce.Transport // over web
	logs  strings.Builder
}

// inWorld runs a test in a bubble and then ends everything.
func inWorld(t *testing.T, test func(*testing.T, *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, net: simnet.New(1), state: state{chains: map[string]*api.Chain{}, news: make(chan struct{})}}
		caller := w.net.Host("caller", "10.0.0.9")
		w.web = &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
			defer cancel()
			return caller.Dial(ctx, address)
		}}
		w.once = sendonce.New(w.web)
		w.serve("a1", &w.state)
		w.serve("a2", &w.state)
		t.Cleanup(func() {
			w.web.CloseIdleConnections()
			w.net.Close()
		})
		test(t, w)
	})
}

// address returns the address of the only port on a host: a1 is 10.0.1.1:80, s2 is 10.0.2.2:80.
func address(host string) string {
	return fmt.Sprintf("10.0.%d.%c:80", 1+strings.IndexByte("as", host[0]), host[1])
}

// serve runs an HTTP server on a host until the test ends.
func (w *world) serve(host string, h http.Handler) {
	w.t.Helper()
	ip, _, _ := strings.Cut(address(host), ":")
	listener, err := w.net.Host(host, ip).Listen(address(host))
	if err != nil {
		w.t.Fatal(err)
	}
	server := &http.Server{Handler: h, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0)}
	go server.Serve(listener)
	w.t.Cleanup(func() { server.Close() })
}

// open opens a directory that asks both nodes of the cluster. It is closed when the test ends.
func (w *world) open(o route.Options) *route.Directory {
	w.t.Helper()
	o.Base = w.once
	o.Logger = slog.New(slog.NewTextHandler(&w.logs, nil))
	dir, err := route.Open(w.t.Context(), w.client(), o)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(dir.Close)
	return dir
}

func (w *world) client() *client.Client {
	c, err := client.New([]string{address("a1"), address("a2")}, client.WithHTTPClient(&http.Client{Transport: w.web}))
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

// own makes a host the owner of a chain that has copies on s1 to s3; "" = it is vacant.
func (w *world) own(chain, host string) {
	c := api.Chain{ID: chain}
	for i, zone := range []api.NullString{"x", "y", "z"} {
		node := fmt.Sprintf("s%d", i+1)
		c.Holders = append(c.Holders, api.Holder{Node: node, Address: address(node), Zone: zone, Phase: "ready", Live: true})
	}
	w.state.put(c, func(c *api.Chain) {
		if c.Vacant = (&api.Vacancy{Why: "a new owner is being chosen"}); host != "" {
			c.Vacant, c.Owner = nil, &api.Owner{Node: host, Address: address(host), Zone: c.Holders[host[1]-'1'].Zone, Token: c.Revision}
		}
	})
	w.pass(10 * time.Millisecond) // until callers know
}

// pass lets fake time pass.
func (w *world) pass(d time.Duration) { time.Sleep(d) }

// state is what the cluster's nodes know. It answers like their API.
type state struct {
	mu       sync.Mutex
	revision uint64
	chains   map[string]*api.Chain // nil = deleted
	deleted  map[string]uint64
	dead     map[string]bool // nodes of the service
	failing  string          // the node whose service fails its health check
	news     chan struct{}
	fail     int // status of all answers, unless 0
}

// put stores a chain with a new revision.
func (s *state) put(c api.Chain, finish func(*api.Chain)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.revision++
	c.Revision = s.revision
	finish(&c)
	s.chains[c.ID] = &c
	s.tell()
}

// change changes many other chains at once.
func (s *state) change(count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range count {
		s.revision++
		id := fmt.Sprintf("other-%d", i)
		s.chains[id] = &api.Chain{ID: id, Revision: s.revision}
	}
	s.tell()
}

func (s *state) tell() {
	close(s.news)
	s.news = make(chan struct{})
}

// remove deletes a chain.
func (s *state) remove(chain string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.revision++
	delete(s.chains, chain)
	s.deleted = map[string]uint64{chain: s.revision}
	s.tell()
}

// setFail makes every request fail with a status; 0 = none.
func (s *state) setFail(status int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fail = status
	s.tell()
}

// changes returns what has changed after a revision.
func (s *state) changes(after uint64, prefix string) (*api.ChainList, int, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := &api.ChainList{Revision: s.revision}
	for _, c := range s.chains {
		if c.Revision > after && strings.HasPrefix(c.ID, prefix) {
			list.Chains = append(list.Chains, *c)
		}
	}
	for id, at := range s.deleted {
		if at > after {
			list.Deleted = append(list.Deleted, id)
		}
	}
	return list, s.fail, s.news
}

// onlyOwners replaces the chains of an answer by their owners.
func (s *state) onlyOwners(list *api.ChainList) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range list.Chains {
		c := &list.Chains[i]
		out := api.ChainOwner{Chain: c.ID, Revision: c.Revision}
		if c.Vacant != nil {
			out.Vacant = api.NullString(c.Vacant.Why)
		}
		if c.Owner != nil {
			out.Owner, out.Token = api.NullString(c.Owner.Node), c.Owner.Token
		}
		for _, h := range c.Holders {
			if h.Phase == "ready" {
				out.Copies = append(out.Copies, h.Node)
			}
			if c.Replication != nil {
				if out.Members == nil {
					out.Members = map[string]string{}
				}
				out.Members[h.Node] = h.Address
			}
		}
		list.Owners = append(list.Owners, out)
	}
	list.Chains = nil
	for i, zone := range []api.NullString{"x", "y", "z"} {
		node := fmt.Sprintf("s%d", i+1)
		n := api.NodeState{ID: node, State: api.NodeAlive, Address: address(node), Zone: zone, ServiceFails: node == s.failing}
		if s.dead[node] {
			n.State = "suspect"
		}
		list.Nodes = append(list.Nodes, n)
	}
}

func (s *state) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	after, _ := strconv.ParseUint(query.Get("since"), 10, 64)
	wait, _ := time.ParseDuration(query.Get("wait"))
	list, fail, news := s.changes(after, query.Get("prefix"))
	if len(list.Chains)+len(list.Deleted) == 0 && query.Has("since") && fail == 0 {
		select {
		case <-time.After(wait):
		case <-news:
		case <-r.Context().Done():
		}
		list, fail, _ = s.changes(after, query.Get("prefix"))
	}
	if query.Get("fields") == api.FieldsOwners {
		s.onlyOwners(list)
	}
	w.Header().Set(api.HeaderLineage, "l")
	w.Header().Set(api.HeaderRevision, strconv.FormatUint(list.Revision, 10))
	w.Header().Set(api.HeaderKnownLeader, "true")
	w.Header().Set(api.HeaderLastContact, "0s")
	var answer any = list
	if id, one := strings.CutPrefix(r.URL.Path, "/v1/chains/"); one {
		answer = api.NewProblem(api.UnknownChain, "there is no chain %s", id)
		for i := range list.Chains {
			if list.Chains[i].ID == id {
				answer = &list.Chains[i]
			}
		}
	}
	if fail != 0 {
		answer = &api.Problem{Code: api.Internal, Status: fail, Detail: "broken"}
	}
	if p, bad := answer.(*api.Problem); bad {
		w.WriteHeader(p.Status)
	}
	json.NewEncoder(w).Encode(answer)
}

// service is one node of the test's service. It answers with its name, and counts requests.
type service struct {
	name string
	mu   sync.Mutex
	got  []string // "METHOD path body"
	then http.HandlerFunc
}

// service starts the service on a host. then answers; nil = with the host's name.
func (w *world) service(host string, then http.HandlerFunc) *service {
	s := &service{name: host, then: then}
	w.serve(host, s)
	return s
}

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	s.mu.Lock()
	s.got = append(s.got, strings.TrimSpace(r.Method+" "+r.URL.Path+" "+string(body)))
	s.mu.Unlock()
	if s.then != nil {
		s.then(w, r)
		return
	}
	fmt.Fprint(w, s.name)
}

// requests returns what the service got.
func (s *service) requests() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), s.got...)
}

// byHost takes the chain from the host of the URL.
func byHost(r *http.Request) string { return r.URL.Hostname() }

// caller returns a client that sends requests through the directory.
func caller(dir *route.Directory) *http.Client { return &http.Client{Transport: dir.Transport(byHost)} }

// send sends a request within a time, and returns the text of the answer or of the error.
func send(c *http.Client, within time.Duration, method, url, body string) string {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	var content io.Reader
	if body != "" {
		content = strings.NewReader(body)
	}
	r, err := http.NewRequestWithContext(ctx, method, url, content)
	if err != nil {
		return err.Error()
	}
	resp, err := c.Do(r)
	if err != nil {
		return "error: " + err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return "error: " + err.Error()
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Sprintf("%d %s", resp.StatusCode, strings.TrimSpace(string(text)))
	}
	return string(text)
}
