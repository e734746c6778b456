package bench

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/route"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/transport"
)

// A dying owner can break a GET, and also the GET that package route repeats. The measurement must go on,
// and count both as part of the gap.
func TestChangeSurvivesBrokenRequests(t *testing.T) {
	const requestTime = 50 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		networks := make([]transport.Network, 3)
		c := testcluster.Start(t, testcluster.Options{Nodes: 3, Config: func(i int, cfg *agent.Config) {
			host, _, _ := net.SplitHostPort(cfg.HTTP)
			cfg.ServiceAddr = host + ":80"
			cfg.Own = func(ctx context.Context, o holder.Ownership) error {
				select {
				case <-o.Yield:
				case <-ctx.Done():
				}
				return nil
			}
			networks[i-1] = cfg.Testing.Network
		}})
		o := &owners{processes: new(processes), cluster: c.Client()}
		var toBreak atomic.Int64
		for _, i := range c.Nodes() {
			o.all = append(o.all, &process{name: string(c.ID(i)), calls: c.Client(i), patient: c.Client(i)})
			host, _, _ := net.SplitHostPort(c.Node(i).Addr())
			ln, err := networks[i-1].Listen(host + ":80")
			if err != nil {
				t.Fatal(err)
			}
			service := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				time.Sleep(requestTime)
				if toBreak.Add(-1) >= 0 {
					panic(http.ErrAbortHandler) // closes the connection without an answer
				}
				fmt.Fprint(w, i) // differs from owner to owner, as a fencing token does
			})}
			go service.Serve(ln)
			t.Cleanup(func() { service.Close() })
		}
		if err := o.create(t.Context(), 1, true); err != nil {
			t.Fatal(err)
		}
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return networks[0].Dial(ctx, addr) }
		base := &http.Transport{DialContext: dial, DisableKeepAlives: true}
		var err error
		if o.dir, err = route.Open(t.Context(), o.cluster, route.Options{Base: base}); err != nil {
			t.Fatal(err)
		}
		defer o.dir.Close()
		id := string(chainName(0))
		o.web.Transport = o.dir.Transport(func(*http.Request) string { return id })

		gap, _, err := o.change(t.Context(), cause{strike: func(ctx context.Context, _ *process) error {
			toBreak.Store(2)
			_, err := o.cluster.HandOver(ctx, id, "", "test")
			return err
		}}, 0)
		if err != nil || gap < 3*requestTime {
			t.Errorf("the gap is %v, want that of two broken requests and an answered one; error: %v", gap, err)
		}
	})
}
