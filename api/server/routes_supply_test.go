package server

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

func archiveOf(t *testing.T, files ...tar.Header) []byte {
	t.Helper()
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, f := range files {
		if err := w.WriteHeader(&f); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(make([]byte, f.Size)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func TestReadSupplies(t *testing.T) {
	good := archiveOf(t, tar.Header{Name: "./"}, tar.Header{Name: "./a", Size: 700}, tar.Header{Name: "b"})
	all, err := readSupplies(good)
	if err != nil || len(all) != 2 || all[0].Chain != "a" || len(all[0].Bytes) != 700 || all[1].Chain != "b" {
		t.Errorf("read %+v, %v", all, err)
	}
	var many []tar.Header
	for i := range api.SupplyContentsMax + 1 {
		many = append(many, tar.Header{Name: fmt.Sprint("c", i)})
	}
	for want, body := range map[string][]byte{
		"at least one file":   nil,
		"tar archive":         []byte(`{"chains":[]}`),
		"ends within a":       good[:1500],
		"has a twice":         archiveOf(t, tar.Header{Name: "a"}, tar.Header{Name: "./a"}),
		"dir/a":               archiveOf(t, tar.Header{Name: "dir/a"}),
		"not a regular file":  archiveOf(t, tar.Header{Name: "a", Typeflag: tar.TypeSymlink, Linkname: "b"}),
		"hard link":           archiveOf(t, tar.Header{Name: "a", Typeflag: tar.TypeLink, Linkname: "b"}),
		"with a PUT":          archiveOf(t, tar.Header{Name: "a", Size: api.SupplyBytesMax + 1}),
		"more than 128 files": archiveOf(t, many...),
	} {
		if _, err := readSupplies(body); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// unreached is a Supplier whose holders never answer.
type unreached struct{ Content }

func (unreached) Supply(_ context.Context, all []*Supply) {
	for _, one := range all {
		one.Refusal = "node n2: it hangs"
	}
}

// The result of a content that too few disks have stored says why. A node without a store refuses the request.
func TestSupplyWithoutHolders(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1", func(cfg *Config) { cfg.Content = unreached{cfg.Content} })
	b.must(&fsm.RaiseLevel{Level: 2})
	b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1}))
	b.settle()
	if w := ask(t, s, http.MethodPut, "/v1/chains/c/content", "\x00"); w.Code != http.StatusOK {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	holder := b.m.View().Node(b.m.View().Chain("c").Holders[0].Node)
	b.must(&fsm.Observe{Node: holder.ID, Incarnation: holder.Incarnation, State: placement.NodeDead})
	body := string(archiveOf(t, tar.Header{Name: "c", Size: 1}))
	w := ask(t, s, http.MethodPost, "/v1/chains:supply", body)
	got := w.Body.String()
	if w.Code != http.StatusOK || !strings.Contains(got, `"too-few-holders"`) || !strings.Contains(got, "it hangs") {
		t.Errorf("%d %s", w.Code, got)
	}
	_, s = b.serve("n1", func(cfg *Config) { cfg.Content = nil })
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/chains:supply", body), api.Unsupported, "")
}
