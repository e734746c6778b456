package route_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/route"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// live is a service on every node of a real cluster, and clients that call it through a directory.
type live struct {
	*testcluster.Cluster
	t       *testing.T
	net     *simnet.Net // of the service
	servers map[int]*http.Server
	web     *http.Transport
	dir     *route.Directory
	slots   route.SlotMap
}

// withService gives node i the address of its service, and lets it own chains until it is asked to yield.
func withService(i int, cfg *agent.Config) {
	cfg.ServiceAddr = address(fmt.Sprint("s", i))
	cfg.Own = func(ctx context.Context, o holder.Ownership) error {
		select {
		case <-o.Yield:
		case <-ctx.Done():
		}
		return nil
	}
}

// startLive starts three nodes that own eight chains.
func startLive(t *testing.T) *live {
	t.Helper()
	l := &live{t: t, net: simnet.New(1), servers: map[int]*http.Server{}, slots: route.Slots("t", 8)}
	l.Cluster = testcluster.Start(t, testcluster.Options{Config: withService})
	caller := l.net.Host("caller", "10.0.0.9")
	l.web = &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return caller.Dial(ctx, address) }}
	for _, i := range l.Nodes() {
		l.listen(i)
	}
	if err := l.slots.Create(t.Context(), l.Client(), api.Spec{Owned: new(true)}); err != nil {
		t.Fatal(err)
	}
	var err error
	if l.dir, err = route.Open(t.Context(), l.Client(), route.Options{Prefix: "t-", Base: l.web}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		l.dir.Close()
		for _, s := range l.servers {
			s.Close()
		}
		l.net.Close()
	})
	return l
}

// listen starts the service of node i, which refuses requests for the chains of others.
func (l *live) listen(i int) {
	l.t.Helper()
	host := fmt.Sprint("s", i)
	ip, _, _ := strings.Cut(address(host), ":")
	listener, err := l.net.Host(host, ip).Listen(address(host))
	if err != nil {
		l.t.Fatal(err)
	}
	l.servers[i] = &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, ok := l.Node(i).Owned(placement.ChainID(r.Host)); !ok {
			api.WriteNotOwner(w, "", 0)
			return
		}
		fmt.Fprint(w, host)
	})}
	go l.servers[i].Serve(listener)
}

// load sends requests for all chains from several goroutines until stop is called, which returns how many
// there were and the longest time that one took.
func (l *live) load(method, body string) (stop func() (count int, longest time.Duration)) {
	var (
		mu      sync.Mutex
		clients sync.WaitGroup
		count   int
		longest time.Duration
		end     = make(chan struct{})
	)
	for _, chain := range l.slots.Chains() {
		clients.Go(func() {
			for c := caller(l.dir); ; {
				began := time.Now()
				got := send(c, time.Minute, method, "http://"+chain+"/", body)
				mu.Lock()
				count++
				longest = max(longest, time.Since(began))
				if !strings.HasPrefix(got, "s") {
					l.t.Errorf("%s for %s: %s", method, chain, got)
				}
				mu.Unlock()
				select {
				case <-end:
					return
				case <-time.After(5 * time.Millisecond):
				}
			}
		})
	}
	return func() (int, time.Duration) {
		close(end)
		clients.Wait()
		return count, longest
	}
}

// When an owner is killed, idempotent requests must only take longer: until its lease has expired and the
// next owner acts.
func TestOwnerKilledUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLive(t)
		stop := l.load(http.MethodGet, "")
		l.Advance(time.Second)
		owner, ok := l.dir.Owner("t-0")
		if !ok {
			t.Fatal("t-0 has no owner")
		}
		l.net.Kill(strings.Replace(owner.Node, "n", "s", 1))
		l.Kill(l.Number(placement.NodeID(owner.Node)))
		l.Advance(15 * time.Second)
		if next, ok := l.dir.Owner("t-0"); !ok || next.Node == owner.Node {
			t.Errorf("the owner is %+v after %s was killed", next, owner.Node)
		}
		count, longest := stop()
		t.Logf("%d requests; the longest took %v", count, longest)
		if longest < time.Second || longest > 9*time.Second {
			t.Errorf("the longest request took %v; a lease lasts 5 s", longest)
		}
	})
}

// When nodes are stopped in order and started again, no request may fail, and none may take long.
// A distant caller always has requests on their way to an owner that has just handed over.
func TestRollingRestartUnderLoad(t *testing.T) {
	for name, distance := range map[string]time.Duration{"near": 0, "distant": 50 * time.Millisecond} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { rollingRestart(t, distance) }) })
	}
}

func rollingRestart(t *testing.T, distance time.Duration) {
	l := startLive(t)
	for _, i := range l.Nodes() {
		l.net.Delay("caller", fmt.Sprint("s", i), distance)
	}
	stop := l.load(http.MethodPost, "text")
	for _, i := range l.Nodes() {
		l.Advance(2 * time.Second)
		l.Stop(i)
		if err := l.servers[i].Shutdown(t.Context()); err != nil {
			t.Fatal(err)
		}
		l.listen(i)
		l.Restart(i)
		l.WaitLeader()
	}
	l.Advance(2 * time.Second)
	count, longest := stop()
	t.Logf("%d requests; the longest took %v", count, longest)
	if longest > time.Second {
		t.Errorf("a request took %v", longest)
	}
}
