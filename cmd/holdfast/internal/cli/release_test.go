package cli

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Debian must order the versions of packages as they were released: candidates before their release.
func TestDebianVersions(t *testing.T) {
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("needs dpkg")
	}
	before := "0~"
	for _, tag := range []string{
		"12ab34c-dirty", "0.3.0", "0.4.0-dev", "0.4.0-dev+20260131150405.gff000000", "0.4.0-dev+20260201080000.g00ff0000",
		"0.4.0-dev+20260201080000.g00ff0000.dirty", "0.4.0-rc.1", "0.4.0",
		"v0.9.0", "v1.0.0-beta", "v1.0.0-rc.2", "v1.0.0-rc.2-3-gabc1234", "v1.0.0-rc.10",
		"v1.0.0", "v1.0.0-dirty", "v1.0.1rc1", "v1.0.1", "v1.0.1-9-gf00", "v1.0.1-10-g123-dirty", "1.0.2",
	} {
		out, err := exec.Command("../../../../deploy/deb/version.sh", tag).Output()
		version := strings.TrimSpace(string(out))
		said, wrong := exec.Command("dpkg", "--compare-versions", before, "lt", version).CombinedOutput()
		if err != nil || wrong != nil || len(said) > 0 {
			t.Errorf("%s becomes %s, which is not after %s: %v %s", tag, version, before, err, said)
		}
		before = version
	}
}

// Every link of the README and the other pages of an archive must lead to a file of that archive.
func TestArchiveHasNoDeadLinks(t *testing.T) {
	if err := exec.Command("git", "rev-parse", "HEAD").Run(); err != nil {
		t.Skip("needs a clone")
	}
	dir := t.TempDir()
	if out, err := exec.Command("../../../../deploy/manual.sh", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	archive, link, links := os.DirFS(dir), regexp.MustCompile(`\]\(([^)#]+)`), 0
	err := fs.WalkDir(archive, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".md" {
			return err
		}
		text, err := fs.ReadFile(archive, name)
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			links++
			if _, err := fs.Stat(archive, path.Join(path.Dir(name), m[1])); err != nil && !strings.Contains(m[1], "://") {
				t.Errorf("%s links to %s: %v", name, m[1], err)
			}
		}
		return err
	})
	if err != nil || links == 0 {
		t.Errorf("%d links: %v", links, err)
	}
}

// fakeGo stands in for the go command of deploy/release.sh, and writes empty files.
const fakeGo = `#!/bin/sh
while [ $# -gt 0 ]; do
	case $1 in
	-o) touch "$2" ;;
	-pages)
		mkdir -p "$2/man" "$2/completions" && cd "$2" &&
			touch man/holdfast.1 completions/holdfast.bash completions/_holdfast completions/holdfast.fish ;;
	esac
	shift
done
`

// The Debian package must have the pages of the manual that messages and alerts point to.
func TestPackageHasManual(t *testing.T) {
	if _, err := exec.LookPath("dpkg-deb"); err != nil {
		t.Skip("needs dpkg-deb")
	}
	if err := exec.Command("git", "rev-parse", "HEAD").Run(); err != nil {
		t.Skip("needs a clone")
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "go"), []byte(fakeGo), 0o700); err != nil {
		t.Fatal(err)
	}
	release := exec.Command("../../../../deploy/release.sh", "0.0.1", dir, "linux/amd64")
	release.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
	if out, err := release.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	files, err := exec.Command("dpkg-deb", "--contents", filepath.Join(dir, "holdfast_0.0.1_amd64.deb")).Output()
	if err != nil {
		t.Fatal(err)
	}
	pages, err := exec.Command("git", "-C", "../../../..", "grep", "-ohE", `docs/[a-z/-]+\.md`, "--",
		"cmd/*.go", "internal/*.go", "deploy/prometheus/alerts.yaml", ":!*_test.go", ":!internal/testing").Output()
	if err != nil {
		t.Fatal(err)
	}
	for page := range strings.Lines(string(pages)) {
		if !strings.Contains(string(files), "./usr/share/doc/holdfast/"+page) {
			t.Errorf("the package lacks %s", page)
		}
	}
}
