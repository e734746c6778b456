package worker

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
)

// A worker with one address takes a new connection after a failure of the node, so that a TCP balancer can choose
// another one. It keeps its connection to a node that is only busy.
func TestLeavesNodeBehindBalancer(t *testing.T) {
	for status, leaves := range map[int]bool{http.StatusServiceUnavailable: true, http.StatusTooManyRequests: false} {
		callers := make(chan string, 100)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(status)
			callers <- r.RemoteAddr
		}))
		log := slog.New(slog.DiscardHandler)
		w, err := New(Config{Servers: []string{server.URL}, Pool: "p", Own: obey, Logger: log})
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan error)
		go func() { ended <- w.Run(t.Context()) }()
		first := <-callers
		if second := <-callers; (first != second) != leaves {
			t.Errorf("after status %d to %s, the next request came from %s", status, first, second)
		}
		w.Abort()
		<-ended
		server.Close()
	}
}
