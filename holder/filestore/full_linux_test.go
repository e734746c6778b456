package filestore

import (
	"os"
	"path/filepath"
	"testing"
)

// A full volume is not an error for CheckDisk; /dev/full simulates it.
func TestCheckDiskOfFullVolume(t *testing.T) {
	if _, err := os.Stat("/dev/full"); err != nil {
		t.Skip("no /dev/full here")
	}
	s := openStore(t, t.TempDir(), Config{})
	path := filepath.Join(s.dir, "probe")
	if err := os.RemoveAll(path); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("/dev/full", path); err != nil {
		t.Fatal(err)
	}
	if err := s.CheckDisk(); err != nil {
		t.Errorf("check of a full volume: %v", err)
	}
}
