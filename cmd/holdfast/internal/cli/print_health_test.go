package cli

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
)

// chain show must have what the adapters say about their copies.
func TestChainShowHealth(t *testing.T) {
	chain := withAcks()
	copies := chain.Replication.Copies
	copies[0].SizeBytes = new(uint64(3 << 30))
	copies[0].FreeBytes = new(uint64(0))
	copies[0].Health = "has a full volume (0 B free)"
	copies[1].Warning = "fsync was off"
	copies[2].Unproven = &api.Position{Token: 7, Offset: 100}
	answers := exampleAnswers()
	answers["GET /v1/chains/db"] = chain
	r := execute(t, newCluster(t, answers).environ(), "", "chain", "show", "db")
	clitest.Fits(t, r.out)
	for _, want := range []string{"GiB used, 0 B free", "n1 has a full volume", "n2: fsync was off", "7/100?"} {
		if !strings.Contains(r.out, want) {
			t.Errorf("%q is missing in\n%s", want, r.out)
		}
	}
}
