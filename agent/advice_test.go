package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
)

// Whichever file of a node is damaged or missing, the step that the message advises must bring the
// node back with the only copy of a chain.
func TestAdviceKeepsContent(t *testing.T) {
	garble := func(path string) error { return os.WriteFile(path, []byte("garbage"), 0o600) }
	rejoin := func(dir, _ string) error {
		d, err := datadir.Open(dir, datadir.Options{MustExist: true, ForReset: true})
		if err != nil {
			return err
		}
		defer d.Close()
		if d.NeedsReset() {
			_, err = d.Reset()
		}
		return err
	}
	steps := map[string]func(dir, file string) error{
		"raft recover --rejoin":  rejoin,
		"delete this file alone": func(dir, file string) error { return os.Remove(filepath.Join(dir, file)) },
		"copy it from another node": func(dir, file string) error {
			data, err := os.ReadFile(filepath.Join(dir, "..", "n2", file))
			if err != nil {
				return err
			}
			return os.WriteFile(filepath.Join(dir, file), data, 0o600)
		},
	}
	steps["copy that file from another node"] = steps["copy it from another node"]
	for _, c := range []struct {
		file, how string
		harm      func(string) error
	}{
		{"raft/log.db", "garbled", garble},
		{"raft", "missing", os.RemoveAll},
		{"cluster", "garbled", garble},
		{"cluster", "missing", os.Remove},
		{"node-id", "garbled", garble},
		{"node-id", "missing", os.Remove},
		{"pledge", "garbled", garble},
		{"withdrawn", "garbled", garble},
		{"heartbeat", "garbled", garble},
		{"content-label", "garbled", garble},
		{"format", "garbled", garble},
		{"format", "missing", os.Remove},
	} {
		t.Run(c.file+" "+c.how, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				want := text(3000)
				dir := w.onlyCopyOnFirst("web", want)
				must(t, c.harm(filepath.Join(dir, c.file)))
				said := w.refusal(1)
				for words, step := range steps {
					if strings.Contains(said, words) {
						must(t, step(dir, c.file))
						w.serves(w.start(1), "web", want)
						return
					}
				}
				t.Errorf("no step in %q", said)
			})
		})
	}
}

// onlyCopyOnFirst starts the cluster, gives n1 the only copy of a content, stops n1 and returns
// its data directory.
func (w *world) onlyCopyOnFirst(id string, data []byte) string {
	w.t.Helper()
	w.startAll(func(c *Config) {
		if c.Node != "n1" {
			c.CapacityBytes = 1
		}
	})
	w.upload(id, 1, data)
	if holders := w.healthy(id).Holders; len(holders) != 1 || holders[0].Node != "n1" {
		w.t.Fatalf("the holders are %+v", holders)
	}
	w.agents["n1"].stop()
	return w.agents["n1"].cfg.DataDir
}

// A node that has lost its instance cannot keep its name. A new node that gets its content
// directory, as the message advises, must keep the bytes.
func TestAdviceForLostInstance(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		want := text(3000)
		dir := w.onlyCopyOnFirst("web", want)
		must(t, os.Remove(filepath.Join(dir, "instance")))
		if said := w.refusal(1); !strings.Contains(said, "--content-dir") {
			t.Fatalf("it said %q", said)
		}
		w.serves(w.start(4, func(c *Config) { c.BootstrapExpect, c.ContentDir = 0, filepath.Join(dir, contentDir) }), "web", want)
	})
}
