package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/source"
)

// The flag --version must print the same line as the command version, whatever follows it.
func TestVersionFlag(t *testing.T) {
	want := ran{code: kit.ExitDone, out: release(new(kit.Program)) + "\n"}
	for _, line := range []string{"version", "--version", "-v", "--version status"} {
		if got := execute(t, nil, "", strings.Fields(line)...); got != want {
			t.Errorf("holdfast %s: got %+v, want %+v", line, got, want)
		}
	}
}

// The worker libraries must have the version of the source, and no page may name their files with another one.
func TestLibraryVersions(t *testing.T) {
	if !regexp.MustCompile(`^\d+\.\d+\.\d+(-dev|-rc\.\d+)?$`).MatchString(source.Version) {
		t.Fatalf("%s is none of the forms that semver, Debian and PEP 440 sort alike", source.Version)
	}
	python := strings.NewReplacer("-dev", ".dev0", "-rc.", "rc").Replace(source.Version)
	check := func(file, pattern, want string, least int) {
		text, err := os.ReadFile(file)
		found := regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1)
		if err != nil || len(found) < least {
			t.Errorf("%s has %d versions, want %d: %v", file, len(found), least, err)
		}
		for _, m := range found {
			if m[1] != want {
				t.Errorf("%s has the version %s, want %s", file, m[1], want)
			}
		}
	}
	const npm = `"name": "holdfast-worker",\s+"version": "(.*)"`
	check("../../../../worker/node/package.json", npm, source.Version, 1)
	check("../../../../worker/node/package-lock.json", npm, source.Version, 2)
	check("../../../../worker/python/build_backend.py", `\nVERSION = "(.*)"`, python, 1)
	pages, _ := filepath.Glob("../../../../docs/*/*.md")
	for _, page := range pages {
		check(page, `holdfast_worker-(\d[^-]*)-py3`, python, 0)
		check(page, `holdfast-worker-(\d\S*)\.tgz`, source.Version, 0)
	}
}
