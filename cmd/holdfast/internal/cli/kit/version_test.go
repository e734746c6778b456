package kit

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/source"
)

// Every way of building must give the version of the source, and tell the commit of what is no release.
func TestVersionOf(t *testing.T) {
	for _, c := range []struct{ tree, module, want string }{
		{"0.4.0-dev", "(devel)", "0.4.0-dev"},
		{"0.4.0-dev", "v0.0.0-20260131150405-12ab34cd56ef", "0.4.0-dev+20260131150405.g12ab34cd"},
		{"0.4.0-dev", "v0.3.1-0.20260131150405-12ab34cd56ef+dirty", "0.4.0-dev+20260131150405.g12ab34cd.dirty"},
		{"0.4.0", "v0.4.0", "0.4.0"},
		{"0.4.0", "v0.4.0+dirty", "0.4.0+dirty"},
		{"0.4.0", "v0.0.0-20260131150405-12ab34cd56ef", "0.4.0"},
	} {
		if got := versionOf(c.tree, c.module); got != c.want {
			t.Errorf("%s as %s: got %s, want %s", c.tree, c.module, got, c.want)
		}
	}
}

// The script that names the packages must print the version of the source, with the commit only in a clone.
func TestVersionScript(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs a clone")
	}
	dir := t.TempDir()
	sh := func(script string) string {
		t.Helper()
		cmd := exec.Command("bash", "-ec", script)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "DIR=" + dir, "GIT_COMMITTER_DATE=2026-01-31T16:04:05+01:00"}
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	want := func(version string) {
		t.Helper()
		if got := sh(`"$DIR"/deploy/version.sh`); got != version {
			t.Errorf("got %s, want %s", got, version)
		}
	}
	sh(`tar -C ../../../../.. -cf - deploy/version.sh internal/source | tar -xf - -C "$DIR"`)
	want(source.Version)
	for _, tree := range []string{"1.2.0-dev", "1.2.0"} {
		hash := sh(`cd "$DIR"; echo 'const Version = "` + tree + `"' >internal/source/source.go
			git init -q 2>/dev/null; git add .; git -c user.name=a -c user.email=a@example.org commit -qm a; git rev-parse HEAD`)
		module := "v0.0.0-20260131150405-" + hash[:12]
		want(versionOf(tree, module))
		sh(`echo >>"$DIR"/internal/source/source.go`)
		want(versionOf(tree, module+"+dirty"))
	}
}
