package testcluster_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// Callers that follow the owners must learn that a service fails its health check.
func TestCallersLearnOfFailingService(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 1, Config: func(_ int, cfg *agent.Config) {
			cfg.ServiceAddr, cfg.ServiceCheck = strings.Split(cfg.Listen, ":")[0]+":8000", "tcp" // nothing listens there
			cfg.Own = func(ctx context.Context, _ holder.Ownership) error { <-ctx.Done(); return nil }
		}})
		if _, err := c.Client().PutChain(t.Context(), "room", api.Spec{Desired: new(1), Owned: new(true)}); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		for u, err := range c.Client().Watch(ctx, "", client.Position{}, client.OnlyOwners(), client.Heartbeat(time.Second)) {
			if err != nil {
				t.Fatal(err)
			}
			if len(u.Nodes) == 1 && u.Nodes[0].ServiceFails {
				return
			}
		}
		t.Error("the watch has ended without the news")
	})
}
