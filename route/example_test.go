package route_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/route"
)

// counters is a service with one counter per tenant. Only the tenant's owner has it.
type counters struct{ gate holder.Gate }

type counterKey struct{}

type counter struct {
	mu sync.Mutex
	n  int
}

// Own keeps the counter of one tenant while this node owns it.
func (c *counters) Own(ctx context.Context, o holder.Ownership) error {
	t := new(counter) // a real service reads it from its storage, and saves it after Serve
	return c.gate.Serve(context.WithValue(ctx, counterKey{}, t), o)
}

// ServeHTTP adds one to the tenant's counter.
func (c *counters) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	t := r.Context().Value(counterKey{}).(*counter)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.n++
	fmt.Fprintf(w, "request %d for %s", t.n, tenant(r))
}

// tenant returns the chain of a request for /<tenant>/….
func tenant(r *http.Request) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	return "tenant-" + name
}

// A service of one node, and a program that calls it. More nodes need no other code.
func Example() {
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	defer stop()
	dir, err := os.MkdirTemp("", "holdfast")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer os.RemoveAll(dir)

	// The service: an HTTP server, and an agent that says which tenants it owns.
	service := new(counters)
	server := httptest.NewUnstartedServer(nil)
	defer server.Close()
	node, err := agent.New(agent.Config{
		Node: "n1", DataDir: dir, BootstrapExpect: 1, Listen: "127.0.0.1:0", HTTP: "127.0.0.1:0",
		ServiceAddr: server.Listener.Addr().String(), Own: service.Own,
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	ended := make(chan error, 1)
	go func() { ended <- node.Run(ctx) }()
	<-node.Ready()
	cluster, err := client.New([]string{node.HTTPAddr()})
	if err != nil {
		fmt.Println(err)
		return
	}
	owners, err := route.Open(ctx, cluster, route.Options{Prefix: "tenant-", Enter: service.gate.Enter})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer owners.Close()
	server.Config.Handler = owners.Forward(tenant, service)
	server.Start()

	// A caller. It need not know any node of the service.
	if _, err := cluster.PutChain(ctx, "tenant-acme", api.Spec{Owned: new(true)}); err != nil {
		fmt.Println(err)
		return
	}
	web := http.Client{Transport: owners.Transport(tenant)}
	for range 2 {
		resp, err := web.Get("http://counters/acme/")
		if err != nil {
			fmt.Println(err)
			return
		}
		text, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		fmt.Println(string(text))
	}

	stop()
	fmt.Println("stopped:", <-ended)
	// Output:
	// request 1 for tenant-acme
	// request 2 for tenant-acme
	// stopped: <nil>
}
