package tidy

import (
	"bytes"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Only the packages that keep B-trees may compile them (docs/internals/architecture.md#build-time). The test looks
// for their methods in what the compiler has written for each package of the module.
func TestTreesStayInTheirPackages(t *testing.T) {
	const format = "{{if .Export}}{{.ImportPath}} {{.Export}}{{end}}"
	list := exec.CommandContext(t.Context(), "go", "list", "-tags="+buildTags(), "-export", "-f", format, "./...")
	list.Dir = "../../.."
	list.Stderr = t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for line := range strings.Lines(string(out)) {
		pkg, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		object, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(object, []byte("tidwall/btree.(*")) {
			got = append(got, strings.TrimPrefix(pkg, House().Module+"/"))
		}
	}
	slices.Sort(got)
	want := []string{"fsm", "holder", "internal/chainset", "internal/pools/assign", "internal/pools/leases"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the packages that compile a B-tree have changed (-want +got):\n%s"+
			"They import a type that reaches one through a field or a method, or inline a function that uses one.", diff)
	}
}

// buildTags returns the tags of this test's build. With other tags, the go command would compile everything again.
func buildTags() string {
	info, _ := debug.ReadBuildInfo()
	for _, setting := range info.Settings {
		if setting.Key == "-tags" {
			return setting.Value
		}
	}
	return ""
}
