package cli

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// deploy/release.sh keeps the pages of a release this way.
var pagesDir = flag.String("pages", "", "directory for the man pages and completions")

// The linker cannot set the version of a test, so deploy/release.sh passes it.
var pagesVersion = flag.String("release", new(kit.Program).BuildVersion(), "version that the man pages name")

// Every command that the help lists has a man page with its examples, and each shell has
// its completions.
func TestPages(t *testing.T) {
	dir := *pagesDir
	if dir == "" {
		dir = t.TempDir()
	}
	man, completions := filepath.Join(dir, "man"), filepath.Join(dir, "completions")
	for _, d := range []string{man, completions} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	root := rootCommand(new(kit.Program))
	root.DisableAutoGenTag = true
	for _, cmd := range root.Commands() {
		describeFlagGroups(cmd)
	}
	header := &doc.GenManHeader{Section: "1", Source: "Holdfast " + *pagesVersion, Manual: "Holdfast"}
	if err := doc.GenManTree(root, header, man); err != nil {
		t.Fatal(err)
	}
	if page, _ := os.ReadFile(filepath.Join(man, "holdfast.1")); !strings.Contains(string(page), *pagesVersion) {
		t.Errorf("the man page does not name the version %s: %.200s", *pagesVersion, page)
	}
	if page, _ := os.ReadFile(filepath.Join(man, "holdfast-agent.1")); !strings.Contains(string(page), "ADDRESSES") {
		t.Errorf("the man page of agent does not group its flags: %s", page)
	}
	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		page, err := os.ReadFile(filepath.Join(man, strings.ReplaceAll(cmd.CommandPath(), " ", "-")+".1"))
		if err != nil || !strings.Contains(string(page), ".SH EXAMPLE") {
			t.Errorf("%s: a page without an example, or none: %v", cmd.CommandPath(), err)
		}
		for _, c := range cmd.Commands() {
			if c.IsAvailableCommand() {
				check(c)
			}
		}
	}
	check(root)

	for name, write := range map[string]func(string) error{
		"holdfast.bash": func(file string) error { return root.GenBashCompletionFileV2(file, true) },
		"_holdfast":     root.GenZshCompletionFile,
		"holdfast.fish": func(file string) error { return root.GenFishCompletionFile(file, true) },
	} {
		file := filepath.Join(completions, name)
		if err := write(file); err != nil {
			t.Fatal(err)
		}
		if text, err := os.ReadFile(file); err != nil || !strings.Contains(string(text), "__complete") {
			t.Errorf("%s does not ask the program for completions: %v", name, err)
		}
	}
}

// describeFlagGroups moves the grouped flags of a command into its description, because cobra's
// man pages have only one list of flags.
func describeFlagGroups(cmd *cobra.Command) {
	for _, g := range flagGroups(cmd) {
		var text strings.Builder
		flags := g.flags(cmd)
		writeFlags(&text, g.title, flags)
		_, list, _ := strings.Cut(text.String(), ":\n")
		list = strings.ReplaceAll("\n"+list, "\n      ", "\n")
		cmd.Long += "\n\n# OPTIONS: " + strings.ToUpper(g.title) + "\n\n```" + list + "```"
		flags.VisitAll(func(f *pflag.Flag) { f.Hidden = true })
	}
}

// The pods of the Kubernetes file run a command that exists before they stop.
func TestKubernetesPreStop(t *testing.T) {
	type container struct {
		Lifecycle struct {
			PreStop struct {
				Exec struct{ Command []string } `yaml:"exec"`
			} `yaml:"preStop"`
		} `yaml:"lifecycle"`
	}
	var set struct {
		Metadata struct{ Name string }
		Spec     struct {
			Template struct {
				Spec struct{ Containers []container }
			}
		}
	}
	documents := strings.Split(clitest.Deployed(t, "kubernetes.yaml"), "\n---\n")
	if err := yaml.Unmarshal([]byte(documents[len(documents)-1]), &set); err != nil {
		t.Fatal(err)
	}
	pod := set.Metadata.Name + "-0"
	preStop := set.Spec.Template.Spec.Containers[0].Lifecycle.PreStop.Exec.Command
	_, line, _ := strings.Cut(preStop[len(preStop)-1], "holdfast ")
	shell := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\n' `+line)
	shell.Env = []string{"HOLDFAST_NODE_ID=" + pod}
	expanded, err := shell.Output()
	if err != nil {
		t.Fatal(err)
	}
	words := strings.Split(strings.TrimSuffix(string(expanded), "\n"), "\n")
	cmd, args, err := rootCommand(new(kit.Program)).Find(words)
	if err == nil {
		err = cmd.ParseFlags(args)
	}
	if err != nil || cmd.CommandPath() != "holdfast node maintenance" {
		t.Errorf("before a pod stops, it runs %q: %v", words, err)
	}
}
