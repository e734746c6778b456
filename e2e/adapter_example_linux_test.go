//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// TestAdapterExampleHandsOver: under real nodes, the manual's adapter serves, reports its space, and hands over.
func TestAdapterExampleHandsOver(t *testing.T) {
	needExampleAdapter(t)
	command := fmt.Sprintf("exec python3 ../examples/adapter/adapter.py %q/$HOLDFAST_NODE_ID 127.0.0.1", t.TempDir())
	m := boot(t, 3, "--adapter", command)
	m.eventually(time.Minute, "the chain is created", func() error {
		_, err := m.any().PutChain(t.Context(), "db", api.Spec{Desired: new(3), Acks: new(1)})
		return err
	})
	servesAfter := func(token uint64) (owner *api.Owner) {
		m.eventually(time.Minute, "a new primary serves", func() error {
			c, err := m.any().Chain(t.Context(), "db")
			if err != nil {
				return err
			}
			owner = c.Owner
			r := c.Replication
			lacks := func(x api.CopyStand) bool { return x.FreeBytes == nil || x.Trouble != "" }
			serves := owner != nil && owner.Token > token && r.Serving != nil && *r.Serving
			if !serves || slices.ContainsFunc(r.Copies, lacks) {
				return fmt.Errorf("the owner is %+v, with %+v", owner, r)
			}
			return nil
		})
		return owner
	}
	first := servesAfter(0)
	m.eventually(time.Minute, "the hand-over begins", func() error {
		_, err := m.any().HandOver(t.Context(), "db", "", "test")
		return err
	})
	servesAfter(first.Token)
}
