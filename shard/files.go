package shard

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/volume"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Each copy has the directory CHAIN@ID, with these files.
const (
	storeDir     = "data"
	newDir       = "data.new" // a full copy that is being built
	oldDir       = "data.old" // the store that it replaces
	historyFile  = "tokens"   // see history
	freshFile    = "fresh"    // exists while the store is empty, and has lost nothing
	incomingFile = "incoming" // what a replica is about to receive
)

// probeFile lies beside the copies for a moment; see disk.
const probeFile = ".holdfast-probe"

// droppedSuffix marks a directory that is being deleted, so that no crash leaves half a copy.
const droppedSuffix = "~"

func dirOf(root string, r holder.Replica) string {
	return filepath.Join(root, string(r.Chain)+"@"+r.ID)
}

// listCopies returns the copies in root. It finishes the deletions that a crash has interrupted.
func listCopies(root string) (list []holder.Replica, err error) {
	entries, err := os.ReadDir(root)
	for _, entry := range entries {
		switch chain, id, ok := strings.Cut(entry.Name(), "@"); {
		case !ok || !entry.IsDir():
		case strings.HasSuffix(id, droppedSuffix):
			os.RemoveAll(filepath.Join(root, entry.Name()))
		default:
			list = append(list, holder.Replica{Chain: placement.ChainID(chain), ID: id})
		}
	}
	return list, err
}

// dropCopy deletes a copy, or gives it the ID aside. It can be repeated.
func dropCopy(root string, r holder.Replica, aside string) error {
	dir := dirOf(root, r)
	dropped := dir + droppedSuffix
	if err := os.RemoveAll(dropped); err != nil {
		return err
	}
	to := dirOf(root, holder.Replica{Chain: r.Chain, ID: aside})
	if aside == "" || exists(to) {
		to = dropped
	}
	if err := os.Rename(dir, to); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := syncDir(root); err != nil {
		return err
	}
	return os.RemoveAll(dropped)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// makeDir creates a directory, and syncs its parent.
func makeDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return syncDir(filepath.Dir(dir))
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

func freeBytesOf(dir string) int64 {
	free, _, err := volume.Size(dir)
	if err != nil {
		return math.MaxInt64
	}
	return free
}

// sizeOf returns the bytes of all files below dir. It leaves out those that vanish meanwhile.
func sizeOf(dir string) (bytes uint64) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if entry.IsDir() {
			bytes += sizeOf(filepath.Join(dir, entry.Name()))
		} else if info, err := entry.Info(); err == nil {
			bytes += uint64(info.Size())
		}
	}
	return bytes
}
