package cluster

import (
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/logstore"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// A node whose newest snapshot has a feature level that its build does not know must
// refuse to start, say why, and change nothing.
func TestSnapshotOfTheNextLevel(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.start(1, 1)
		m := w.settle(1)
		index, term := m.node.View().Index, m.node.View().Term
		m.stop()
		text, err := os.ReadFile(filepath.Join("..", "fsm", "testdata", "golden", "next-snapshot.hex"))
		if err != nil {
			t.Fatal(err)
		}
		data, err := hex.DecodeString(strings.Join(strings.Fields(string(text)), ""))
		if err != nil {
			t.Fatal(err)
		}
		snaps, err := logstore.OpenSnapshots(filepath.Join(m.cfg.DataDir, "raft"), nil, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(m.node.member.Instance()), Address: raft.ServerAddress(m.node.Address())}}}
		_, names := raft.NewInmemTransport("")
		sink, err := snaps.Create(raft.SnapshotVersionMax, index, term, alone, 1, names)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := sink.Write(data); err != nil {
			t.Fatal(err)
		}
		if err := sink.Close(); err != nil {
			t.Fatal(err)
		}
		w.start(1, 1)
		<-m.done
		want := fmt.Sprintf("feature level %d, but this build supports at most %d; upgrade this node",
			fsm.Level+1, fsm.Level)
		if m.err == nil || !strings.Contains(m.err.Error(), want) {
			t.Errorf("it ended with %v", m.err)
		}
	})
}
