package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/internal/testing/filelimit"
)

// A snapshot that does not fit must not keep the disk full. One whose checksum did not fit can be read.
func TestSnapshotOnFullDisk(t *testing.T) {
	const limit = 1 << 20
	filelimit.Run(t, limit, func() {
		dir := t.TempDir()
		store, err := OpenSnapshots(dir, nil, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		_, trans := raft.NewInmemTransport("")
		write := func(index uint64, size int) (string, error) {
			sink, err := store.Create(raft.SnapshotVersionMax, index, 1, raft.Configuration{}, 1, trans)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := sink.Write(make([]byte, size)); err != nil {
				return "", errors.Join(err, sink.Cancel())
			}
			return sink.ID(), sink.Close()
		}
		_, err = write(1, 2*limit)
		if left, _ := os.ReadDir(filepath.Join(dir, snapshotsDir)); err == nil || len(left) > 0 {
			t.Errorf("a snapshot that is too large left %v: %v", left, err)
		}
		id, err := write(2, 100)
		if err := errors.Join(err, os.Remove(filepath.Join(dir, snapshotsDir, id, checksumFile))); err != nil {
			t.Fatal(err)
		}
		_, state, err := store.Open(id)
		if err != nil {
			t.Fatal(err)
		}
		state.Close()
	})
}
