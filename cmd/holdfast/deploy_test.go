package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"
)

// deploy/release.sh keeps the pages of a release this way.
var pagesDir = flag.String("pages", "", "directory for the man pages and completions")

// The linker cannot set the version of a test, so deploy/release.sh passes it.
var pagesVersion = flag.String("release", buildVersion(), "version that the man pages name")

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
	root := new(program).rootCommand()
	root.DisableAutoGenTag = true
	header := &doc.GenManHeader{Section: "1", Source: "Holdfast " + *pagesVersion, Manual: "Holdfast"}
	if err := doc.GenManTree(root, header, man); err != nil {
		t.Fatal(err)
	}
	if page, _ := os.ReadFile(filepath.Join(man, "holdfast.1")); !strings.Contains(string(page), *pagesVersion) {
		t.Errorf("the man page does not name the version %s: %.200s", *pagesVersion, page)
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

// deployed returns a file of the directory deploy.
func deployed(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "deploy", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// imageSettings returns the environment that the container image sets.
func imageSettings(t *testing.T) map[string]string {
	t.Helper()
	env := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^ENV (\w+)=(.+)$`).FindAllStringSubmatch(deployed(t, "Containerfile"), -1) {
		env[m[1]] = m[2]
	}
	return env
}

// mustStart checks the environment of a node as an agent does when it starts, and that the
// agent has a flag for each variable.
func mustStart(t *testing.T, env map[string]string) {
	t.Helper()
	p := &program{hostname: func() (string, error) { return "n1", nil }}
	flags := pflag.NewFlagSet("agent", pflag.ContinueOnError)
	v := newAgentFlags(flags)
	for name, value := range env {
		flag, ok := strings.CutPrefix(name, "HOLDFAST_")
		if ok && flags.Lookup(strings.ReplaceAll(strings.ToLower(flag), "_", "-")) == nil {
			t.Errorf("the agent has no flag for %s", name)
		}
		p.environ = append(p.environ, name+"="+value)
	}
	if err := p.settle(flags); err != nil {
		t.Fatal(err)
	}
	if _, err := p.agentConfig(v); err != nil {
		t.Error(err)
	}
}

// The settings of the Debian package start a node as they are, and so do the lines for a
// cluster of three.
func TestPackageSettings(t *testing.T) {
	text := deployed(t, "deb/holdfast.yaml")
	three := strings.Replace(text, "\nbootstrap-expect: 1\n", "\n", 1)
	three = regexp.MustCompile(`(?m)^#([a-z-]+: )`).ReplaceAllString(three, "$1")
	if three == text {
		t.Fatal("the file has no lines for a cluster of three")
	}
	for _, settings := range []string{text, three} {
		file := filepath.Join(t.TempDir(), "holdfast.yaml")
		if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
			t.Fatal(err)
		}
		mustStart(t, map[string]string{"HOLDFAST_CONFIG": file})
	}
}

// The nodes of the compose file start with their settings, and find each other by their names.
func TestComposeSettings(t *testing.T) {
	var file struct {
		Services map[string]struct {
			Environment map[string]string `yaml:"environment"`
		} `yaml:"services"`
	}
	if err := yaml.Unmarshal([]byte(deployed(t, "compose.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	var advertised []string
	for _, name := range slices.Sorted(maps.Keys(file.Services)) {
		env := imageSettings(t)
		maps.Copy(env, file.Services[name].Environment)
		mustStart(t, env)
		advertised = append(advertised, env["HOLDFAST_ADVERTISE"])
		if !strings.HasPrefix(env["HOLDFAST_ADVERTISE"], name+":") {
			t.Errorf("%s advertises %s", name, env["HOLDFAST_ADVERTISE"])
		}
	}
	for name, service := range file.Services {
		if got := service.Environment["HOLDFAST_JOIN"]; got != strings.Join(advertised, ",") || len(advertised) != 3 {
			t.Errorf("%s joins %s, but the nodes are %v", name, got, advertised)
		}
	}
}

// The pods of the Kubernetes file start with their settings, find each other by the names that
// the headless service gives them, and run a command that exists before they stop.
func TestKubernetesSettings(t *testing.T) {
	var set struct {
		Metadata struct{ Name string } `yaml:"metadata"`
		Spec     struct {
			ServiceName string `yaml:"serviceName"`
			Replicas    int    `yaml:"replicas"`
			Template    struct {
				Spec struct {
					Containers []struct {
						Env       []struct{ Name, Value string }       `yaml:"env"`
						Resources struct{ Requests map[string]string } `yaml:"resources"`
						Lifecycle struct {
							PreStop struct {
								Exec struct{ Command []string } `yaml:"exec"`
							} `yaml:"preStop"`
						} `yaml:"lifecycle"`
					} `yaml:"containers"`
				} `yaml:"spec"`
			} `yaml:"template"`
		} `yaml:"spec"`
	}
	documents := strings.Split(deployed(t, "kubernetes.yaml"), "\n---\n")
	if err := yaml.Unmarshal([]byte(documents[len(documents)-1]), &set); err != nil {
		t.Fatal(err)
	}
	container := set.Spec.Template.Spec.Containers[0]
	if requests := container.Resources.Requests; requests["cpu"] == "" || requests["memory"] == "" {
		t.Errorf("the pods request %v, want cpu and memory", requests)
	}
	env, pod := imageSettings(t), set.Metadata.Name+"-0"
	for _, e := range container.Env {
		env[e.Name] = strings.ReplaceAll(e.Value, "$(HOLDFAST_NODE_ID)", pod)
	}
	env["HOLDFAST_NODE_ID"], env["HOLDFAST_ZONE"] = pod, "machine-1" // fields of the pod
	mustStart(t, env)
	if want := pod + "." + set.Spec.ServiceName + ":7400"; env["HOLDFAST_ADVERTISE"] != want {
		t.Errorf("a pod advertises %s, but its name is %s", env["HOLDFAST_ADVERTISE"], want)
	}
	var pods []string
	for i := range set.Spec.Replicas {
		pods = append(pods, fmt.Sprintf("%s-%d.%s:7400", set.Metadata.Name, i, set.Spec.ServiceName))
	}
	if got := env["HOLDFAST_JOIN"]; got != strings.Join(pods, ",") {
		t.Errorf("the pods join %s, but their names are %v", got, pods)
	}

	preStop := container.Lifecycle.PreStop.Exec.Command
	_, line, _ := strings.Cut(preStop[len(preStop)-1], "holdfast ")
	shell := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\n' `+line)
	shell.Env = []string{"HOLDFAST_NODE_ID=" + pod}
	expanded, err := shell.Output()
	if err != nil {
		t.Fatal(err)
	}
	words := strings.Split(strings.TrimSuffix(string(expanded), "\n"), "\n")
	cmd, args, err := new(program).rootCommand().Find(words)
	if err == nil {
		err = cmd.ParseFlags(args)
	}
	if err != nil || cmd.CommandPath() != "holdfast node maintenance" {
		t.Errorf("before a pod stops, it runs %q: %v", words, err)
	}
}
