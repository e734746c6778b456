package server

import (
	"net/http"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// An upload whose body is not the whole content must be refused before anything is stored. Headers
// that only describe the content must not matter.
func TestOnlyWholeContentIsStored(t *testing.T) {
	b := newBackend(t)
	var got ContentWrite
	_, s := b.serve("n1", func(cfg *Config) { cfg.Content = noting{cfg.Content, &got} })
	b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1}))
	b.settle()
	const path = "/v1/chains/c/content"
	for _, h := range [][2]string{
		{"Content-Range", "bytes 3-5/6"},
		{"Content-Range", "bytes 0-2/*"},
		{"Content-Range", "nonsense"},
		{"Range", "bytes=3-5"},
		{"X-Update-Range", "append"},
		{"Upload-Offset", "3"},
		{"Upload-Complete", "?0"},
		{"Content-Encoding", "gzip"},
		{"Content-Type", "Multipart/Form-Data; boundary=x"},
		{"Content-Type", "multipart/byteranges; boundary=x"},
	} {
		refusedWith(t, ask(t, s, http.MethodPut, path, "abc", h[0], h[1]), api.Invalid, h[0])
		if got.Chain != "" {
			t.Fatalf("with %q, the body was stored", h)
		}
	}
	for _, h := range [][2]string{
		{"Content-Encoding", "Identity"},
		{"Upload-Complete", "?1"},
		{"Content-Type", "application/gzip"},
		{"Content-Type", "application/x-www-form-urlencoded"},
		{"Content-Type", "multipart/mixed; boundary=x"},
		{"Accept-Encoding", "gzip"},
	} {
		if w := ask(t, s, http.MethodPut, path, "abc", h[0], h[1]); w.Code != http.StatusOK {
			t.Errorf("with %q: %d %s", h, w.Code, w.Body)
		}
	}
}
