package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
)

// A stream begins with its position, and outlasts elections. It ends if its node stays without a leader, unless it
// has asked for stale data.
func TestEventsWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		_, s := b.serve("n2")
		open := func(query string) (*httptest.ResponseRecorder, chan struct{}) {
			w := httptest.NewRecorder()
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				s.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/events"+query, nil))
			}()
			synctest.Wait()
			return w, ended
		}
		w, ended := open("")
		_, staleEnded := open("?consistency=stale")
		if want := fmt.Sprintf("id: %s-%d\n\n", lineage, b.m.View().Revision); w.Body.String() != want {
			t.Errorf("the stream begins with %q, want %q", w.Body, want)
		}
		for range 3 {
			b.setLeader("")
			time.Sleep(leaderlessMax - time.Second)
			b.setLeader("n1")
			time.Sleep(time.Second / 2)
		}
		if chans.Closed(ended) {
			t.Error("a short election has ended the stream")
		}
		b.setLeader("")
		late, lateEnded := open("")
		time.Sleep(leaderlessMax + time.Second)
		if !chans.Closed(ended) || !chans.Closed(lateEnded) || late.Code != http.StatusOK {
			t.Errorf("without a leader, a stream stays open, or a new one is refused (%d)", late.Code)
		}
		time.Sleep(time.Minute)
		if chans.Closed(staleEnded) {
			t.Error("the stream of stale data has ended")
		}
	})
}
