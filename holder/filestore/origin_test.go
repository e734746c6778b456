package filestore

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

func cluster(ids ...string) func() []string { return func() []string { return ids } }

// reopenIn opens a store again for a node in the given cluster.
func reopenIn(t *testing.T, s *Store, ids func() []string) *Store {
	t.Helper()
	s.cfg.Cluster = ids
	return reopen(t, s)
}

// wantForeign checks which copies are foreign. want has the form "chain epoch/10".
func wantForeign(t *testing.T, s *Store, want ...string) []holder.Copy {
	t.Helper()
	held, err := s.Held(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	var foreign []holder.Copy
	for _, c := range held {
		if c.Foreign {
			got = append(got, line(c.Chain, c.Epoch, "", 0))
			foreign = append(foreign, c)
		}
	}
	var lines []string
	for _, w := range want {
		chain, epoch, _ := strings.Cut(w, " ")
		lines = append(lines, line(placement.ChainID(chain), placement.Epoch(epoch[0]-'0')*10, "", 0))
	}
	if !slices.Equal(got, lines) {
		t.Fatalf("foreign copies %q, want %q", got, lines)
	}
	return foreign
}

// A copy is foreign if the origin file names another cluster, or if it names none. After a
// recovery, which changes the cluster id, and after an upgrade from a build without the
// file, copies are not foreign.
func TestForeignCopies(t *testing.T) {
	b, _ := content(90, 1000)
	forget := func(s *Store) error { return os.Remove(filepath.Join(s.dir, originName)) }
	truncate := func(s *Store) error { return os.Truncate(filepath.Join(s.dir, originName), 5) }
	for _, test := range []struct {
		name    string
		made    func() []string
		change  func(*Store) error
		now     func() []string
		foreign bool
	}{
		{"same cluster", cluster("a"), nil, cluster("a"), false},
		{"another cluster", cluster("a"), nil, cluster("b"), true},
		{"recovered since", cluster("a"), nil, cluster("c", "b", "a"), false},
		{"made after a recovery, now in the old cluster", cluster("b", "a"), nil, cluster("a"), true},
		{"upgrade of a member", nil, nil, cluster("a"), false},
		{"upgrade of a recovered member", nil, nil, cluster("b", "a"), false},
		{"file lost by a member", cluster("a"), forget, cluster("a"), false},
		{"truncated file", cluster("a"), truncate, cluster("a"), true},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := openStore(t, t.TempDir(), Config{Cluster: test.made})
			receive(t, s, Upload{Chain: "x", Epoch: 40}, b)
			if test.change != nil {
				if err := test.change(s); err != nil {
					t.Fatal(err)
				}
			}
			s = reopenIn(t, s, test.now)
			for range 2 {
				want := []string{}
				if test.foreign {
					want = []string{"x 4"}
				}
				wantForeign(t, s, want...)
				receive(t, s, Upload{Chain: "y", Epoch: 50}, b) // made by this cluster in any case
				s = reopen(t, s)
			}
		})
	}
}

// If a new data directory is used with existing content, the copies are foreign as soon as
// the node has joined, whatever is called first. Before that, calls return an error.
func TestForeignCopiesOfNewNode(t *testing.T) {
	b, c := content(91, 1000)
	for name, first := range map[string]func(s *Store) error{
		"listing": func(s *Store) error { _, err := s.Held(t.Context()); return err },
		"upload": func(s *Store) error {
			_, err := s.Receive(t.Context(), Upload{Chain: "y", Epoch: 50, Size: c.Size}, bytes.NewReader(b))
			return err
		},
		"pull": func(s *Store) error { return s.Pull(t.Context(), assignment("y", 50, c, "n2")) },
	} {
		t.Run(name, func(t *testing.T) {
			s := openStore(t, t.TempDir(), Config{Fetch: &sources{bytes: map[placement.NodeID][]byte{"n2": b}}})
			receive(t, s, Upload{Chain: "x", Epoch: 40}, b)
			var ids []string
			s = reopenIn(t, s, func() []string { return ids })
			if err := first(s); !errors.Is(err, errNoCluster) {
				t.Fatalf("before the node has joined: %v, want errNoCluster", err)
			}
			ids = []string{"b"}
			if err := first(s); err != nil {
				t.Fatal(err)
			}
			wantForeign(t, s, "x 4")
			wantForeign(t, reopen(t, s), "x 4")
		})
	}
}

// A pull adopts foreign content without a source: under a new epoch, under the same epoch
// by chance, and for a chain without content. Afterwards it is the only copy, and not
// foreign.
func TestPullAdoptsForeignCopy(t *testing.T) {
	b, c := content(92, 1000)
	for _, content := range []*placement.Content{c, nil} {
		for _, epoch := range []placement.Epoch{40, 50, 30} {
			s := openStore(t, t.TempDir(), Config{Cluster: cluster("a")})
			made := copyLine("x", epoch, &placement.Content{})
			if content != nil {
				receive(t, s, Upload{Chain: "x", Epoch: 40}, b)
				made = copyLine("x", epoch, c)
			} else if err := s.Pull(t.Context(), holder.Assignment{Task: placement.Task{Chain: "x", Epoch: 40, First: true}}); err != nil {
				t.Fatal(err)
			}
			s = reopenIn(t, s, cluster("b"))
			wantForeign(t, s, "x 4")
			if err := s.Pull(t.Context(), holder.Assignment{Task: placement.Task{Chain: "x", Epoch: epoch, Content: content, Adopt: true}}); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				wantHeld(t, s, made)
				wantForeign(t, s)
				s = reopen(t, s)
			}
			if content != nil {
				wantBytes(t, s, "x", c, b)
			}
		}
	}
}

// If an upload of the same content is abandoned, the foreign copy stays, even if both have
// the same epoch. A purge removes it.
func TestForeignCopyOutlivesUpload(t *testing.T) {
	b, c := content(93, 1000)
	s := openStore(t, t.TempDir(), Config{Cluster: cluster("a")})
	receive(t, s, Upload{Chain: "x", Epoch: 40}, b)
	s = reopenIn(t, s, cluster("b"))
	for _, epoch := range []placement.Epoch{40, 50} {
		stored := receive(t, s, Upload{Chain: "x", Epoch: epoch}, b)
		if err := s.Abandon(t.Context(), "x", epoch, c.SHA256, stored.Ticket); err != nil {
			t.Fatal(err)
		}
		wantHeld(t, s, copyLine("x", 40, c))
		wantForeign(t, s, "x 4")
		wantBytes(t, s, "x", c, b)
	}
	if err := s.Drop(t.Context(), wantForeign(t, s, "x 4")[0]); err != nil {
		t.Fatal(err)
	}
	wantHeld(t, s)
	receive(t, s, Upload{Chain: "x", Epoch: 40}, b) // the same record, now made by this cluster
	wantForeign(t, reopen(t, s))
}

// S38: a node joins a new cluster, which later continues the first one by restoring its snapshot. Each copy is
// foreign exactly while the node is in a cluster of another origin, and says who made it.
func TestOriginComesBack(t *testing.T) {
	b, _ := content(94, 1000)
	s := openStore(t, t.TempDir(), Config{Cluster: cluster("a")})
	receive(t, s, Upload{Chain: "x", Epoch: 40}, b)
	s.cfg.Cluster = cluster("b")
	receive(t, s, Upload{Chain: "y", Epoch: 50}, b)
	for _, step := range []struct{ in, foreign, made string }{{"b", "x 4", "a"}, {"a", "y 5", "b"}, {"b", "x 4", "a"}} {
		s.cfg.Cluster = cluster(step.in)
		for range 2 {
			if got := wantForeign(t, s, step.foreign)[0].Origin; got != step.made {
				t.Errorf("in cluster %s, the foreign copy has the origin %q, want %q", step.in, got, step.made)
			}
			s = reopen(t, s)
		}
	}
}
