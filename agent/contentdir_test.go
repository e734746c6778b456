package agent

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// stop stops a node and waits for it.
func (m *member) stop() {
	m.cancel()
	<-m.done
}

// refusal starts node i, which must end without becoming ready, and returns its message.
func (w *world) refusal(i int, change ...func(*Config)) string {
	w.t.Helper()
	m := w.start(i, change...)
	select {
	case <-m.Ready():
		w.t.Fatal("the node has started")
	case <-m.done:
	}
	return m.err.Error()
}

// serves waits until a node serves the content of a chain.
func (w *world) serves(m *member, id string, want []byte) {
	w.t.Helper()
	w.until(m.name+" serves "+id, func() bool {
		select {
		case <-m.done:
			w.t.Fatalf("%s has ended: %v", m.name, m.err)
		default:
		}
		if m.HTTPAddr() == "" {
			return false
		}
		got, err := w.get(m.name, id)
		return err == nil && bytes.Equal(got, want)
	})
}

// upload creates a chain with a content.
func (w *world) upload(id string, desired int, data []byte) {
	w.t.Helper()
	w.chain(id, desired)
	if _, err := w.client().PutContent(w.t.Context(), id, bytes.NewReader(data), int64(len(data))); err != nil {
		w.t.Fatal(err)
	}
	w.healthy(id)
}

// tree returns all names below a directory, with the content of the files.
func tree(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		var data []byte
		if err == nil && !d.IsDir() {
			data, err = os.ReadFile(path)
		}
		all[path] = string(data)
		return err
	})
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return all
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// A node whose content directory is not its own, or not whole, must refuse to start and leave it
// as it is. It starts when the directory is back. With the setting that the message names it goes
// on without it and gets its copies again, and that setting does not cover the next loss.
func TestContentDirIsMissing(t *testing.T) {
	gone := func(_, _, _ string) error { return nil }
	empty := func(dir, _, _ string) error { return os.MkdirAll(filepath.Join(dir, "lost+found"), 0o700) }
	others := func(dir, _, other string) error { return os.CopyFS(dir, os.DirFS(other)) }
	without := func(name string) func(dir, own, _ string) error {
		return func(dir, own, _ string) error {
			return errors.Join(os.CopyFS(dir, os.DirFS(own)), os.RemoveAll(filepath.Join(dir, name)))
		}
	}
	for name, c := range map[string]struct {
		instead          func(dir, own, other string) error // creates what is at dir instead of own
		says             string
		separate, oldDir bool
	}{
		"no mount point":              {instead: gone, says: "is missing or empty", separate: true},
		"empty mount point":           {instead: empty, says: "is missing or empty", separate: true},
		"default directory":           {instead: gone, says: "is missing or empty"},
		"small.db":                    {instead: without("small.db"), says: `lacks "small.db"`},
		"chains":                      {instead: without("chains"), says: `lacks "chains"`},
		"label":                       {instead: without("label"), says: `no valid file "label"`},
		"another node's":              {instead: others, says: "belongs to node n2", separate: true},
		"older build, not mounted":    {instead: empty, says: "is missing or empty", separate: true, oldDir: true},
		"older build, another node's": {instead: others, says: "belongs to node n2", separate: true, oldDir: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				place := func(cfg *Config) {
					if c.separate {
						cfg.ContentDir = cfg.DataDir + "-volume"
					}
				}
				w.startAll(place)
				want := text(3000)
				w.upload("web", 3, want)
				n1, n2 := w.agents["n1"], w.agents["n2"]
				n1.stop()
				n2.stop()
				dir, own := n1.cfg.contentPath(), filepath.Join(w.root, "own")
				lose := func() {
					if c.oldDir {
						must(t, os.Remove(filepath.Join(n1.cfg.DataDir, "content-label")), os.Remove(filepath.Join(dir, "label")))
					}
					must(t, os.Rename(dir, own), c.instead(dir, own, n2.cfg.contentPath()))
				}
				lose()
				w.start(2, place)
				before := tree(t, dir)
				if said := w.refusal(1, place); !strings.Contains(said, c.says) || !strings.Contains(said, dir) {
					t.Errorf("it said %q, want %q", said, c.says)
				}
				if !maps.Equal(before, tree(t, dir)) {
					t.Error("the refusal has changed the directory")
				}

				must(t, os.RemoveAll(dir), os.Rename(own, dir))
				n1 = w.start(1, place)
				w.serves(n1, "web", want)
				n1.stop()

				lose()
				id := regexp.MustCompile(`--replace-content-dir ([0-9a-f-]+)`).FindStringSubmatch(w.refusal(1, place))[1]
				replace := func(cfg *Config) { cfg.ReplaceContentDir = id }
				n1 = w.start(1, place, replace)
				w.serves(n1, "web", want)
				w.until("n1 has its copy again", func() bool {
					return strings.Contains(tree(t, dir)[filepath.Join(dir, "small.db")], string(want))
				})
				n1.stop()
				n1 = w.start(1, place)
				w.serves(n1, "web", want)
				n1.stop()
				must(t, os.RemoveAll(dir))
				w.refusal(1, place, replace)
			})
		})
	}
}

// A content directory may move. It also stays the node's own if the node was started once while its
// data directory was not mounted.
func TestContentDirIsRecognized(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		want := text(3000)
		w.upload("web", 3, want)
		w.agents["n1"].stop()
		moved := filepath.Join(w.root, "moved")
		there := func(c *Config) { c.ContentDir = moved }
		old := w.agents["n1"].cfg.contentPath()
		if said := w.refusal(1, there); !strings.Contains(said, "the content was in "+old) {
			t.Errorf("before the move it said %q", said)
		}
		must(t, os.Rename(old, moved))
		unmounted := w.start(1, there, func(c *Config) { c.DataDir += "-empty" })
		<-unmounted.nodeBound(w)
		unmounted.stop()
		w.serves(w.start(1, there), "web", want)
	})
}
