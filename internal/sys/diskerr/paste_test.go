package diskerr

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/testing/paste"
)

// The advice on permissions runs as root, so it must change the directory and nothing else.
func TestAccessAdviceCanBePasted(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range paste.Texts() {
		if dir == "" {
			continue
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		path := dir
		if strings.HasPrefix(dir, "-") {
			path = "./" + dir
		}
		got := paste.Run(t, paste.From(t, access(dir), "chown -R"))
		want := [][]string{{"chown", "-R", User(os.Geteuid()), path}, {"chmod", "-R", "u+rwX", path}}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
