//go:build linux

package postgres

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter"
)

// TestOpenRefusesOtherDatabase: the adapter does not start in a directory with a copy of Redis.
func TestOpenRefusesOtherDatabase(t *testing.T) {
	for _, name := range []string{"redis.conf", "dump.rdb"} {
		dir := t.TempDir()
		if err := os.CopyFS(dir, fstest.MapFS{"a-1/chain": {Data: []byte("shop")}, "a-1/" + name: {}}); err != nil {
			t.Fatal(err)
		}
		unset := func(string) (string, bool) { return "", false }
		_, err := Open(adapter.Config{Dir: dir, Host: "127.0.0.1", Env: unset})
		if err == nil || !strings.Contains(err.Error(), "holds copies of Redis") {
			t.Errorf("with %s: got %v", name, err)
		}
	}
}
