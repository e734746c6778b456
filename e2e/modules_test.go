//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const (
	holdfastModule = "github.com/holdfast-cluster/holdfast"
	boltModule     = "github.com/hashicorp/raft-boltdb/v2"
	// embeddingPage names the newest versions that are tested. They are fixed, so that a new release
	// elsewhere cannot fail a test here.
	embeddingPage = "docs/build/embedding.md"
	// release030 is the last release that requires raft-boltdb v2.3.1 and serf v0.10.2.
	release030 = "ceac227dfd9bdb94a0da58ac3cb7ba77920726ed"
	// sharedTags lets a module share the build cache with the examples. No user needs the tag.
	sharedTags = "-tags hashicorpmetrics"
)

// outsideModule is the module of a user, who has a clone of Holdfast.
type outsideModule struct {
	t   *testing.T
	dir string
}

// newOutsideModule returns a module without packages that requires this checkout.
func newOutsideModule(t *testing.T) outsideModule {
	m := outsideModule{t: t, dir: t.TempDir()}
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(root, m.clone()); err != nil {
		t.Fatal(err)
	}
	m.write("go.mod", "module user\ngo 1.27.0\n")
	m.write("go.sum", source{file: "go.sum"}.read(t))
	m.run(fmt.Sprintf("go mod edit -require %s@v0.0.0 -replace %[1]s=../holdfast", holdfastModule))
	return m
}

// clone returns the directory in which the module finds Holdfast.
func (m outsideModule) clone() string { return filepath.Join(m.dir, "..", "holdfast") }

func (m outsideModule) write(name, text string) {
	m.t.Helper()
	path := filepath.Join(m.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		m.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

// try runs shell commands in the module until one fails, and returns their output.
func (m outsideModule) try(commands string) (string, error) {
	cmd := exec.Command("sh", "-ec", commands)
	cmd.Dir = m.dir
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// run is try for commands that must succeed.
func (m outsideModule) run(commands string) string {
	m.t.Helper()
	out, err := m.try(commands)
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", commands, err, out)
	}
	return out
}

// uses checks that the build takes these modules, each given as path@version.
func (m outsideModule) uses(modules ...string) {
	m.t.Helper()
	for _, want := range modules {
		path, _, _ := strings.Cut(want, "@")
		got := m.run("go list -m -f '{{.Path}}@{{.Version}}' " + path)
		if strings.TrimSpace(got) != want {
			m.t.Fatalf("the module uses %s, want %s", got, want)
		}
	}
}

// addFailoverTests copies the failover tests of the README and the manual into the module.
func (m outsideModule) addFailoverTests() {
	imports := fmt.Sprintf("package failover\nimport (%q; %q; %q; %q)\n",
		"testing", "testing/synctest", holdfastModule+"/api", holdfastModule+"/testcluster")
	m.write("readme_test.go", imports+codeBlocks(m.t, "README.md", "Test a failover")[0])
	m.write("failover_test.go", codeBlocks(m.t, "docs/start/test-failover.md", "Test a failover")[0])
}

func (m outsideModule) passFailoverTests() {
	m.t.Helper()
	out := m.run("go test " + sharedTags + " -vet=off -v")
	if strings.Count(out, "--- PASS") != 2 {
		m.t.Fatalf("want two tests to pass:\n%s", out)
	}
}

// needsModules leaves a test to make modules, because it compiles Holdfast with other dependencies.
func needsModules(t *testing.T) {
	if os.Getenv("HOLDFAST_MODULES") == "" {
		t.Skip("run by make modules")
	}
}

// newest returns the version of a module of HashiCorp that the manual names, as path@version.
func newest(t *testing.T, name string) string {
	pattern := regexp.MustCompile(`github\.com/hashicorp/` + name + `@v[\d.]+`)
	found := pattern.FindString(source{file: embeddingPage}.read(t))
	if found == "" {
		t.Fatalf("%s names no version of %s", embeddingPage, name)
	}
	return found
}

// A module that has the newest raft and memberlist can import every public package, and passes the
// failover tests, without any other step.
func TestModuleWithNewestRaft(t *testing.T) {
	needsModules(t)
	m := newOutsideModule(t)
	m.addFailoverTests()
	imports := "package failover\n"
	listed := m.run(`go list -C ../holdfast -f '{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}' ./...`)
	for path := range strings.FieldsSeq(listed) {
		if strings.HasPrefix(path, holdfastModule) && !strings.Contains(path+"/", "/internal/") {
			imports += fmt.Sprintf("import _ %q\n", path)
		}
	}
	if !strings.Contains(imports, holdfastModule+"/route") {
		t.Fatalf("the public packages lack route:\n%s", listed)
	}
	m.write("imports.go", imports)

	raft := newest(t, "raft")
	memberlist := newest(t, "memberlist")
	m.run("go mod edit -require " + raft + " -require " + memberlist)
	m.run("go mod tidy")
	m.uses(raft, memberlist)
	m.passFailoverTests()
}

// A program that was written for 0.3.0 builds after it takes only the new Holdfast. The newest raft
// then breaks it. The commands of the manual repair it, and a later go get -u does no harm.
func TestModuleOfRelease030(t *testing.T) {
	needsModules(t)
	m := newOutsideModule(t)
	m.run("git -C ../holdfast archive " + release030 + ":examples/embed | tar -x")
	m.run("go mod edit -module user -replace " + holdfastModule + "=../holdfast")
	m.run("go mod tidy")
	m.uses(boltModule+"@v2.3.1", "github.com/hashicorp/serf@v0.10.2", "github.com/hashicorp/raft@v1.7.3")
	m.run("go build " + sharedTags + " -o /dev/null .")

	raft := newest(t, "raft")
	m.run("go get " + raft)
	const symptom = "github.com/hashicorp/go-metrics/compat"
	out, err := m.try("go list -deps .")
	if err == nil || !strings.Contains(out, symptom) {
		t.Fatalf("want an error about %s, as in the manual: %v\n%s", symptom, err, out)
	}

	m.run(source{embeddingPage, "-exclude"}.read(t))
	// The only update that this proxy offers is the harmful one.
	m.write("../proxy/"+boltModule+"/@v/list", "v2.3.0\nv2.3.1\n")
	m.run(`GOPROXY="file://$(dirname "$PWD")/proxy" go get -u ./...`)
	m.uses(boltModule+"@v2.3.0", raft, newest(t, "memberlist"), newest(t, "serf"))
	m.run("go build " + sharedTags + " -o /dev/null .")
}
