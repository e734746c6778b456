package agentcmd

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// imageSettings returns the environment that the container image sets.
func imageSettings(t *testing.T) map[string]string {
	t.Helper()
	env := map[string]string{}
	text := clitest.Deployed(t, "Containerfile")
	for _, m := range regexp.MustCompile(`(?m)^ENV (\w+)=(.+)$`).FindAllStringSubmatch(text, -1) {
		env[m[1]] = m[2]
	}
	return env
}

// mustStart checks the environment of a node as an agent does when it starts, and that the
// agent has a flag for each variable.
func mustStart(t *testing.T, env map[string]string) {
	t.Helper()
	p := &kit.Program{Hostname: func() (string, error) { return "n1", nil }}
	flags := pflag.NewFlagSet("agent", pflag.ContinueOnError)
	v := newAgentFlags(flags)
	for name, value := range env {
		flag, ok := strings.CutPrefix(name, "HOLDFAST_")
		if ok && flags.Lookup(strings.ReplaceAll(strings.ToLower(flag), "_", "-")) == nil {
			t.Errorf("the agent has no flag for %s", name)
		}
		p.Environ = append(p.Environ, name+"="+value)
	}
	if err := settle(p, flags); err != nil {
		t.Fatal(err)
	}
	if _, err := agentConfig(p, v); err != nil {
		t.Error(err)
	}
}

// The settings of the Debian package start a node as they are, and so do the lines for a
// cluster of three.
func TestPackageSettings(t *testing.T) {
	text := clitest.Deployed(t, "deb/holdfast.yaml")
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
	if err := yaml.Unmarshal([]byte(clitest.Deployed(t, "compose.yaml")), &file); err != nil {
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

// The pods of the Kubernetes file start with their settings, and find each other by the names that
// the headless service gives them.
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
					} `yaml:"containers"`
				} `yaml:"spec"`
			} `yaml:"template"`
		} `yaml:"spec"`
	}
	documents := strings.Split(clitest.Deployed(t, "kubernetes.yaml"), "\n---\n")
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
}
