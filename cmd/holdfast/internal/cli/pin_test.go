package cli

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Pinning and unpinning must restore the policy of a chain, and change nothing else.
func TestUnpinRestores(t *testing.T) {
	a := runNode(t)
	do := func(args ...string) {
		t.Helper()
		if r := execute(t, []string{"HOLDFAST_ADDR=http://" + a.HTTPAddr()}, "", args...); r.code != kit.ExitDone {
			t.Fatalf("holdfast %v: exit %d, %s", args, r.code, r.err)
		}
	}
	for _, policy := range []placement.Policy{placement.PolicyLazy, placement.PolicyEager} {
		id := "c-" + string(policy)
		spec := func() placement.Spec { return *a.Node().View().Chain(placement.ChainID(id)).Spec }
		do("chain", "create", id, "--policy", string(policy), "--label", "team=a")
		for _, commands := range [][]string{{"unpin"}, {"pin", "unpin"}, {"pin", "pin", "unpin", "unpin"}} {
			for _, command := range commands {
				do("chain", command, id)
				if command == "pin" && spec().Policy != placement.PolicyPinned {
					t.Errorf("%s is %s after pin", id, spec().Policy)
				}
			}
			if got := spec(); got.Policy != policy || len(got.Labels) != 1 {
				t.Errorf("%s after %v: %s, labels %v", id, commands, got.Policy, got.Labels)
			}
		}
	}
}
