package backup_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/backup"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// format1 was written by the first build that had backups. Never regenerate it.
const format1 = "testdata/format1"

// A backup of every format is restored.
func TestFormat1(t *testing.T) {
	t.Parallel()
	run(t, format1, testcluster.Options{}, func(w *world) {
		w.restore()
		w.want("web", "hello\n")
		if first := w.started("tenant-7", 1); first.content != "rows\n" || w.status().Chains.Total != 3 {
			w.t.Errorf("the first owner has %+v; chains: %+v", first, w.status().Chains)
		}
	})
}

// A manifest may lose its layout on its way, but no value of it may change.
func TestManifestVariants(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(format1)))
	paths, _ := filepath.Glob(filepath.Join(dir, "backups", "*.json"))
	data, err := os.ReadFile(paths[0])
	must(t, err)
	text := string(data)
	for _, c := range []struct{ text, want string }{
		{"\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"), ""},
		{strings.ReplaceAll(text, "\n", ""), ""},
		{"", "damaged"},
		{"{}", "no format version"},
		{text[:len(text)/2], "damaged"},
		{strings.Replace(text, `"web"`, `"wed"`, 1), "checksum"},
		{strings.Replace(text, `"format": 1`, `"format": 2`, 1), "use a newer holdfast"},
	} {
		must(t, os.WriteFile(paths[0], []byte(c.text), 0o600))
		if _, err := backup.Verify(t.Context(), dir, "", nil); c.want == "" {
			must(t, err)
		} else {
			wantError(t, err, c.want)
		}
	}
}
