package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// withStale answers stale reads with known, and other requests like c.
func withStale(c *fakeCluster, known any) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("consistency") != api.Stale {
			c.serve(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(known)
	})
}

// lying sends content with a wrong hash.
func lying() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("ETag", `"`+sumOf([]byte("the truth"))+`"`)
		fmt.Fprint(w, "a lie")
	})
}

// followEvents runs `holdfast events`, and interrupts it after two events.
func followEvents(t *testing.T, args []string) ran {
	t.Helper()
	ctx, interrupt := context.WithCancel(t.Context())
	c := newCluster(t, nil)
	c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		chain, _ := json.Marshal(exampleChain())
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(w, ": hello\n\nid: l-57\nevent: chain\ndata: %s\n\n", chain)
		fmt.Fprintf(w, "id: l-58\nevent: move\ndata: {\"id\":\"54\",\"revision\":58,\"deleted\":true}\n\n")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	out := &countingBuffer{enough: interrupt}
	var errs bytes.Buffer
	p := &kit.Program{Stdout: out, Stderr: &errs, Environ: c.environ(), Now: make(chan struct{})}
	code := run(ctx, p, append([]string{"events"}, args...))
	return ran{code, out.String(), errs.String()}
}

// countingBuffer calls enough after two lines.
type countingBuffer struct {
	bytes.Buffer
	enough func()
}

func (b *countingBuffer) Write(p []byte) (int, error) {
	n, err := b.Buffer.Write(p)
	if bytes.Count(b.Bytes(), []byte{'\n'}) >= 2 {
		b.enough()
	}
	return n, err
}
