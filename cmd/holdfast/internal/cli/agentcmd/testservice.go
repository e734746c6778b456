package agentcmd

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// testService is the flag with which bench owners gives a node a service that owns chains. It
// answers a request for /CHAIN with its token, if it owns the chain.
const testService = "test-service"

// OwnUntilAsked is the service: it has nothing to do.
func OwnUntilAsked(ctx context.Context, o holder.Ownership) error {
	select {
	case <-o.Yield:
	case <-ctx.Done():
	}
	return nil
}

// serveOwned serves the test service until stop is called, which finishes the requests in
// progress.
func serveOwned(a *agent.Agent, address string) (stop func(), err error) {
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", testService, err)
	}
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		chain := placement.ChainID(strings.TrimPrefix(r.URL.Path, "/"))
		token, owns := a.Owned(chain)
		if !owns {
			refuse(a, w, chain)
			return
		}
		fmt.Fprintln(w, token)
	})}
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = s.Serve(ln) // ends with stop
	}()
	return func() {
		_ = s.Shutdown(context.Background())
		<-served
	}, nil
}

// refuse answers a request for a chain that this node does not own with the owner that it knows.
func refuse(a *agent.Agent, w http.ResponseWriter, chain placement.ChainID) {
	address, revision := "", uint64(0)
	v := a.Node().View()
	if c, o := v.Chain(chain), v.Owner(chain); c != nil && !o.Vacant() {
		if n := v.Node(o.Node); n != nil {
			address, revision = n.Addresses.Service, uint64(c.Revision)
		}
	}
	api.WriteNotOwner(w, address, revision)
}
