package agentcmd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"
	"go.uber.org/goleak"

	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// A flag must override the environment, which overrides the file, which overrides the default.
// Unknown keys are errors.
func TestSettings(t *testing.T) {
	path := filepath.Join(t.TempDir(), "agent.yaml")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	settle := func(environ []string, args ...string) (*agentFlags, error) {
		flags := pflag.NewFlagSet("agent", pflag.ContinueOnError)
		v := newAgentFlags(flags)
		flags.VisitAll(kit.ReadFlagWithUnits)
		if err := flags.Parse(args); err != nil {
			t.Fatal(err)
		}
		return v, settle(&kit.Program{Environ: environ}, flags)
	}
	write("node-id: file\nzone: file\ncluster: file\nbootstrap-expect: 3\ninsecure: true\njoin: [a:1, b:2]\nlabel: {disk: ssd, arch: arm}\ncapability: {gpus: 2, ram: 4GiB}\n")
	environ := []string{"HOLDFAST_CONFIG=" + path, "HOLDFAST_NODE_ID=env", "HOLDFAST_ZONE=env", "HOLDFAST_JOIN=c:3,d:4", "HOLDFAST_CAPACITY="}
	v, err := settle(environ, "--node-id", "flag")
	if err != nil {
		t.Fatal(err)
	}
	got := []any{v.nodeID, v.zone, v.cluster, v.expect, v.insecure, v.join, v.labels, v.capabilities, v.capacity, v.maxPulls}
	want := []any{"flag", "env", "file", 3, true, []string{"c:3", "d:4"}, []string{"arch=arm", "disk=ssd"}, []string{"gpus=2", "ram=4GiB"}, int64(0), 2}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for text, want := range map[string]string{
		"zoen: a":                    `"zoen" is not a flag`,
		"config: other.yaml":         `"config" is not a flag`,
		"zone: a\nzone: b":           "zone",
		"- a":                        "not a mapping",
		"zone: [a, b]":               "expected one value",
		"bootstrap-expect: many":     `bootstrap-expect: "many" is not a whole number`,
		"zone: null":                 "a value is missing",
		"join: [[a]]\nzone: {a: {}}": "", // whichever comes first
	} {
		write(text)
		var wrong *kit.UsageError
		if _, err := settle(nil, "--config", path); !errors.As(err, &wrong) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q in it", text, err, want)
		}
	}
	if _, err := settle([]string{"HOLDFAST_MAX_PULLS=x"}); err == nil || !strings.Contains(err.Error(), `HOLDFAST_MAX_PULLS: "x" is not a whole number`) {
		t.Errorf("got %v, want the variable's name", err)
	}
}

// All flags must reach the agent's configuration.
func TestAgentConfig(t *testing.T) {
	flags := pflag.NewFlagSet("agent", pflag.ContinueOnError)
	v := newAgentFlags(flags)
	if err := flags.Parse([]string{
		"--data-dir", "/d", "--bootstrap-expect", "3", "--join", "a:1,b:2", "--join", "c:3", "--capacity", "1KiB", "--disk-reserve", "2KiB",
		"--label", "disk=ssd", "--capability", "gpu=a100,ram=4KiB", "--gossip-key", "AAAAAAAAAAAAAAAAAAAAAA==", "--insecure", "--listen", "0.0.0.0:1", "--advertise", "h:1",
		"--http", ":2", "--http-advertise", "h:2", "--service-addr", "h:3", "--zone", "z", "--content-dir", "/c", "--max-pulls", "5", "--profile", "wan", "--service", "./serve -p 1",
		"--rack", "r7", "--resource", "cpu=0.5", "--resource", "memory=1KiB", "--load-capacity", "32", "--service-check", "/up",
	}); err != nil {
		t.Fatal(err)
	}
	cfg, err := agentConfig(&kit.Program{Hostname: func() (string, error) { return "Host-1", nil }}, v)
	if err != nil {
		t.Fatal(err)
	}
	c := cfg
	got := []any{
		c.Node, c.DataDir, c.BootstrapExpect, c.Join, c.CapacityBytes, cfg.DiskReserve, c.Labels, c.Capabilities, len(cfg.GossipKey), c.Insecure, c.Listen, c.Advertise,
		cfg.HTTP, cfg.HTTPAdvertise, c.ServiceAddr, c.Zone, cfg.ContentDir, c.MaxPulls, c.Profile, c.Cluster, c.Version, cfg.ExternalRunner, c.Service,
		c.Rack, c.Resources, c.LoadCapacity, c.ServiceCheck,
	}
	want := []any{
		"host-1", "/d", 3,
		[]string{"a:1", "b:2", "c:3"},
		int64(1024), int64(2048),
		map[string]string{"disk": "ssd"},
		map[string]any{"gpu": "a100", "ram": 4096.0},
		16, true, "0.0.0.0:1", "h:1",
		":2", "h:2", "h:3", "z", "/c", 5, cluster.ProfileWAN, "holdfast", new(kit.Program).BuildVersion(),
		false, "./serve -p 1",
		"r7",
		map[string]float64{"cpu": 0.5, "memory": 1024},
		32.0, "/up",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
