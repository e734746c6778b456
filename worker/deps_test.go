package worker_test

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// A worker and its callers link nothing of a server.
func TestLinksNoServer(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", ".", "../route").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "internal/keeper") {
		t.Fatalf("go list: %v\n%s", err, out)
	}
	server := regexp.MustCompile(`(?m)^.*(raft|memberlist|bbolt|prometheus|holdfast/fsm|holdfast/cluster).*$`)
	for _, found := range server.FindAll(out, -1) {
		t.Errorf("they link %s", found)
	}
}
