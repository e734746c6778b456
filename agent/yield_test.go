package agent

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A service must be able to save its state through its own node while the node stops. The node
// with the only copy is the owner, and it asks its own API when it is asked to yield.
//
//race:sample
func TestYieldBeforeAPICloses(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		saved := make(chan error, 1)
		w.startAll(func(c *Config) {
			name := c.Node
			c.Own = func(ctx context.Context, o holder.Ownership) error {
				select {
				case <-o.Yield:
				case <-ctx.Done():
				}
				_, err := w.client(name).Status(ctx)
				saved <- err
				return nil
			}
		})
		owner := w.ownerOf("web")
		owner.cancel()
		if err := <-saved; err != nil {
			t.Error(err)
		}
		<-owner.done
	})
}

// Without a majority, a node cannot give its chains back. When it stops, it must wait for a leader
// only once, and not for as long as a service may take. The other two nodes are killed.
func TestYieldWithoutMajority(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(func(c *Config) {
			c.Own = func(ctx context.Context, o holder.Ownership) error {
				select {
				case <-o.Yield:
				case <-ctx.Done():
				}
				return nil
			}
		})
		owner := w.ownerOf("web")
		for _, m := range w.agents {
			if m != owner {
				w.net.Kill(m.name)
				m.Kill()
				<-m.done
			}
		}
		began := time.Now()
		owner.cancel()
		<-owner.done
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("stopping took %v, want little more than 2s", took)
		}
	})
}

// ownerOf creates a chain with one copy and returns its owner.
func (w *world) ownerOf(id string) *member {
	w.t.Helper()
	one, owned := 1, true
	if _, err := w.client().PutChain(w.t.Context(), id, api.Spec{Desired: &one, Owned: &owned}); err != nil {
		w.t.Fatal(err)
	}
	var owner *member
	w.until("chain "+id+" has an owner", func() bool {
		for _, m := range w.agents {
			if _, ok := m.Owned(placement.ChainID(id)); ok {
				owner = m
			}
		}
		return owner != nil
	})
	return owner
}
