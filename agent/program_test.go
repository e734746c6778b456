package agent

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A program must get the address of its agent and a token for it, but none of the agent's own
// settings, some of which are secret.
func TestProgramEnviron(t *testing.T) {
	for name, value := range map[string]string{"HOLDFAST_GOSSIP_KEY": "secret", "HOLDFAST_ADDR": "http://other", "HOLDFAST_TOKEN": "token", "OTHER": "x"} {
		t.Setenv(name, value)
	}
	a := &Agent{cfg: Config{Node: "n1", TLSCA: "ca.pem"}, local: "127.0.0.1:7401"}
	var got []string
	for _, kv := range a.programEnviron() {
		if strings.HasPrefix(kv, "HOLDFAST_") || strings.HasPrefix(kv, "OTHER=") {
			got = append(got, kv)
		}
	}
	slices.Sort(got)
	ca, _ := filepath.Abs("ca.pem")
	self, _ := os.Executable()
	want := []string{
		"HOLDFAST_ADDR=http://127.0.0.1:7401", "HOLDFAST_CACERT=" + ca, "HOLDFAST_EXECUTABLE=" + self,
		"HOLDFAST_NODE_ID=n1", "HOLDFAST_TOKEN=token", "OTHER=x",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
