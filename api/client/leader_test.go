package client

import (
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// A client that writes much must find the leader among its addresses, follow it, and leave one that hangs.
func TestWritesFollowLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var leader, hanging, last string
		set := func(name *string, to string) {
			mu.Lock()
			defer mu.Unlock()
			*name = to
		}
		node := func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			name, leads, hangs := r.URL.Host, r.URL.Host == leader, r.URL.Host == hanging
			mu.Unlock()
			if hangs {
				<-r.Context().Done()
				return
			}
			if r.Method != http.MethodGet {
				set(&last, name)
			}
			if !leads {
				w.Header().Set(api.HeaderForwarded, name)
			}
			answerJSON(w, http.StatusOK, api.Chain{})
		}
		c := hosts{"a": node, "b": node, "c": node}.client(t)
		write := func(count int, wantAt string, within time.Duration) {
			t.Helper()
			began := time.Now()
			for range count {
				if _, err := c.PutChain(t.Context(), "x", api.Spec{}); err != nil {
					t.Fatal(err)
				}
			}
			if took := time.Since(began); last != wantAt || took > within {
				t.Fatalf("the last of %d writes went to %s after %v, want %s", count, last, took, wantAt)
			}
		}
		set(&leader, "c")
		write(searchAfter, "a", 0)
		write(1, "c", 0)
		set(&leader, "b")
		write(searchAfter+1, "b", 0)
		set(&hanging, "b")
		set(&leader, "c")
		write(1, "a", leaveAfter)
		write(searchAfter, "c", 0)
		set(&leader, "elsewhere")
		write(1000, "c", 6*searchTimeout)
	})
}
