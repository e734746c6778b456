package route

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// While chains and workers come and go, AfterOwner must call its function at the end of its own ownership,
// and not for older news. In the end, nothing may be left of them.
func TestComingAndGoing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &Directory{
			opened: time.Now(), next: make(chan struct{}), ready: make(chan struct{}),
			endings: endings{byChain: map[string]map[*ending]struct{}{}},
		}
		d.chains.Store(new(table))
		var calls atomic.Int64
		step := func(u client.Update, revision uint64, want int64) {
			t.Helper()
			u.Complete, u.Position.Revision = true, revision
			d.apply(&u)
			if synctest.Wait(); calls.Swap(0) != want {
				t.Fatalf("at revision %d, want %d calls", revision, want)
			}
		}
		for at := uint64(10); at < 100; at += 10 {
			chain := fmt.Sprint("p-", at)
			owned := func(token uint64) client.Update {
				return client.Update{Owners: []api.ChainOwner{{Chain: chain, Pool: "p", Owner: "p:1", Address: "w:80", Token: token}}}
			}
			d.silent.add(chain, turnedAway)
			d.AfterOwner(chain, at+2, func() { calls.Add(1) })
			d.AfterOwner(chain, at+2, func() { calls.Add(10) })()
			step(owned(at), at, 0)
			step(client.Update{Deleted: []string{chain}}, at+1, 0)
			step(owned(at+2), at+2, 0)
			step(client.Update{Deleted: []string{chain}, Reset: at == 50}, at+3, 1)
			d.AfterOwner(chain, at+2, func() { calls.Add(1) })
			step(client.Update{}, at+4, 1)
		}
		time.Sleep(2 * time.Minute)
		step(client.Update{}, 100, 0)
		left := len(d.endings.byChain)
		count := func(_, _ any) bool { left++; return true }
		d.chains.Load().Range(count)
		if d.silent.byAddress.Range(count); left > 0 {
			t.Errorf("%d records are left", left)
		}
	})
}
