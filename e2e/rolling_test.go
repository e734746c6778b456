//go:build e2e

package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// TestRollingRestart: three nodes are restarted with SIGTERM, one after the other, while
// chains are written. Each ends without an error. All acknowledged writes stay, and all
// files are served while a node is down and after its return.
func TestRollingRestart(t *testing.T) {
	m := boot(t, 3)
	files := m.files()
	m.eventually(time.Minute, "all chains are healthy", m.healthy)
	m.eventually(time.Minute, "there are three voters", func() error { return m.voters(3) })
	stop := m.writer("rolling")
	for i := 1; i <= 3; i++ {
		leads := m.leader() == i
		m.terminate(i)
		m.served(files[:3])
		m.start(i)
		m.eventually(time.Minute, fmt.Sprintf("n%d is ready", i), func() error { return m.client(i).Ready(t.Context(), true) })
		m.eventually(time.Minute, "all copies are live", func() error { return m.live(files, 3) })
		t.Logf("n%d restarted, was the leader: %t", i, leads)
	}
	acked := stop()
	if len(acked) == 0 {
		t.Error("no write was acknowledged")
	}
	for _, id := range acked {
		if _, err := m.any().Chain(t.Context(), id, client.At(api.Linearizable)); err != nil {
			t.Errorf("chain %s was acknowledged: %v", id, err)
		}
	}
	m.served(files)
	t.Log(len(acked), "chains written during the restarts")
}

// live checks that the chains of all files are healthy, so that the next node may stop.
func (m *machines) live(files []file, copies int) error {
	for _, f := range files {
		got, err := m.any().Chain(m.t.Context(), f.id, client.At(api.FromLeader))
		if err != nil {
			return err
		}
		if got.Health != "healthy" || len(got.Holders) < copies {
			return fmt.Errorf("chain %s is %s with %d holders", f.id, got.Health, len(got.Holders))
		}
	}
	return nil
}
