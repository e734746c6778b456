package server

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestPacer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const takes = 20 * time.Millisecond
		p := pacer{turn: make(chan struct{}, 1)}
		ctx, late := t.Context(), false
		write := func(what string, items int, want time.Duration) {
			t.Helper()
			began := time.Now()
			defer p.admit(ctx, items, late)()
			if waited := time.Since(began); waited != want {
				t.Errorf("%s waited for %v, want %v", what, waited, want)
			}
			<-time.After(takes)
		}
		write("the first batch", 1000, 0)
		write("a batch without other writers", 1000, 0)
		write("a single chain", 1, 0)
		write("the batch after it", 1000, 0)
		write("a batch beside other writers", 1000, 3*takes)
		write("a single chain in the pause", 1, 0)
		<-time.After(pacedFor)
		write("a batch after the other writers", 1000, 0)
		late = true
		write("the next one", 1000, 0)
		late = false
		write("a batch while renewals are late", 1000, 3*takes)
		defer p.admit(t.Context(), 1000, false)()
		write("a batch behind one that hangs", 1000, paceWaitMax)
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		write("a batch with a short timeout", 1000, time.Second/10)
	})
}
