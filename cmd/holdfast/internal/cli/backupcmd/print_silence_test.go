package backupcmd

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// servedByThree returns a state in which m1 is the primary of db, with the replicas m2 and m3.
func servedByThree(directTTL time.Duration) *fsm.View {
	v := *fsm.New().View()
	r := &placement.Replication{
		Acks: 1, Primary: "m1", DirectTTL: directTTL,
		Members: []placement.Member{{Node: "m1"}, {Node: "m2"}, {Node: "m3"}},
	}
	chain := &placement.Chain{ID: "db", Spec: &placement.Spec{Acks: new(1)}}
	v.Chains = placement.TableOf(map[placement.ChainID]*placement.Chain{"db": chain})
	v.Owners = placement.TableOf(map[placement.ChainID]*placement.Owner{"db": {Node: "m1", Replication: r}})
	return &v
}

// R11: a recovery, and a restore that brings a chain back, must name the machines that may still serve it.
func TestRecoveriesNameMachines(t *testing.T) {
	continuing := servedByThree(time.Second)
	stopping := servedByThree(0)
	empty := fsm.New().View()
	recovery := func(v *fsm.View) string {
		var out strings.Builder
		warnOfRecovery(&kit.Program{Stdout: &out}, v)
		return out.String()
	}
	for _, text := range []string{recovery(continuing), servingAfterRestore(continuing, empty)} {
		if !strings.Contains(text, "m1, m2, m3 may still serve chain db") {
			t.Errorf("the warning is %q", text)
		}
	}
	quiet := recovery(stopping) + servingAfterRestore(stopping, empty) + servingAfterRestore(continuing, continuing)
	if quiet != "" {
		t.Errorf("it warns without need: %s", quiet)
	}
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
