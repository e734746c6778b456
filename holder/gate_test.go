package holder

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/internal/leasectx"
)

// After a pause of the process, the lease has ended but its context has not yet. The gate must notice by itself.
func TestGateReadsTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Gate
		var lapsed atomic.Bool
		go g.Serve(leasectx.With(t.Context(), func() bool { return !lapsed.Load() }), Ownership{Chain: "a", Token: 7})
		synctest.Wait()
		inside, leave, ok := g.Enter(t.Context(), "a")
		if !ok || inside.Err() != nil || OwnershipOf(inside).Token != 7 {
			t.Fatal("the gate is closed during the lease")
		}
		defer leave()
		lapsed.Store(true)
		if _, _, ok := g.Enter(t.Context(), "a"); ok || inside.Err() == nil {
			t.Errorf("after the lease, a new request is let in: %t; the open one has the error %v", ok, inside.Err())
		}
	})
}

// Serve waits for a cancelled request, and its end does not close the gate of the next ownership.
func TestGateOfTwoOwnerships(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Gate
		first, end := context.WithCancel(t.Context())
		served := make(chan error, 1)
		go func() { served <- g.Serve(first, Ownership{Chain: "a", Token: 1}) }()
		synctest.Wait()
		old, leave, _ := g.Enter(t.Context(), "a")
		go g.Serve(t.Context(), Ownership{Chain: "a", Token: 2})
		synctest.Wait()
		end()
		<-old.Done()
		synctest.Wait()
		if len(served) > 0 {
			t.Error("Serve has returned before its request")
		}
		leave()
		leave()
		if err := <-served; !errors.Is(err, context.Canceled) {
			t.Errorf("Serve has returned %v", err)
		}
		next, leave, ok := g.Enter(t.Context(), "a")
		if !ok || OwnershipOf(next).Token != 2 {
			t.Fatal("the gate of the next ownership is closed")
		}
		leave()
	})
}
