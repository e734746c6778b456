package leader

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/verdict"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The probes of a thousand silent nodes must not wait for each other.
func TestSilentNodesDelayNoProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silence := func(context.Context, *placement.Node) { time.Sleep(probeTimeout) }
		p := &prober{probe: silence, probing: map[placement.NodeID]bool{}}
		began := time.Now()
		for i := range 1000 {
			p.start(t.Context(), &placement.Node{ID: placement.NodeID(fmt.Sprint("n", i))})
		}
		p.inFlight.Wait()
		if took := time.Since(began); took != probeTimeout {
			t.Errorf("the round took %v, want %v", took, probeTimeout)
		}
	})
}

// The checks of a thousand slow services must not wait for each other.
func TestSlowServicesDelayNoCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := func(context.Context, *placement.Node, *placement.Node, string) (string, error) {
			time.Sleep(time.Second)
			return "", nil
		}
		checks := make([]verdict.Check, 1000)
		for i := range checks {
			checks[i].Results = make([]verdict.Result, 1)
		}
		term := &leadership{Config: &Config{CheckService: slow}}
		began := time.Now()
		term.runHealthChecks(t.Context(), fsm.New().View(), checks)
		if took := time.Since(began); took != time.Second {
			t.Errorf("the round took %v, want 1s", took)
		}
	})
}
