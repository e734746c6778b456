package bench

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// What a cluster uses must be the sum over its nodes, except what only the leader knows.
func TestUsed(t *testing.T) {
	p := new(processes)
	for i := range 3 {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, "# HELP x\nprocess_cpu_seconds_total %d.5\nholdfast_node_calls_total %d\nholdfast_leases_renewed_total %d\n", i, 10*i, 100*i)
		}))
		t.Cleanup(node.Close)
		p.all = append(p.all, &process{http: strings.TrimPrefix(node.URL, "http://"), web: node.Client()})
	}
	want := cost{all: 4.5, leader: 2.5, calls: 30, renewals: 200}
	if got := p.used(t.Context(), p.all[2]); got != want {
		t.Errorf("used %+v, want %+v", got, want)
	}
}
