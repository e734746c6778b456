package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// DamageError reports a damaged file. The file is left as it is.
type DamageError struct {
	File   string // path
	Reason string // what is wrong with it
}

// Error returns what is damaged, and the least destructive way to recover.
func (e *DamageError) Error() string {
	dir, name := filepath.Split(e.File)
	var advice string
	switch name {
	case heartbeatFile, ownerFile, contentLabelFile:
		advice = "delete this file alone, and the node will write it again"
	case programFile:
		advice = "make sure that no process of --service is left, and delete this file alone"
	case formatFile:
		advice = "copy it from another node of this version, where it is the same"
	case instanceFile:
		advice = "start a new node with another --node-id and --data-dir, and with the content of this one as --content-dir; " +
			"keep this directory until all chains are healthy"
	default:
		advice = RejoinAdvice(filepath.Clean(dir))
	}
	return fmt.Sprintf("%s is damaged: %s; restore the file, or %s", e.File, e.Reason, advice)
}

// RejoinAdvice returns the end of an error message for a node whose replicated state is unusable. It tells
// the operator how to rejoin the cluster without losing the node's content.
func RejoinAdvice(dir string) string {
	return "let the node get the state from the others again, which keeps its name and content: " +
		"holdfast raft recover --rejoin --data-dir " + shell.Word(dir)
}

// tolerate records a [DamageError] and returns nil if the directory was opened with ForReset. Otherwise it
// returns err.
func (d *Dir) tolerate(err error) error {
	if damage, ok := errors.AsType[*DamageError](err); ok && d.forReset {
		d.damagedPaths = append(d.damagedPaths, damage.File)
		return nil
	}
	return err
}

// setDamagedAside renames the files whose damage was tolerated.
func (d *Dir) setDamagedAside() error {
	for _, path := range d.damagedPaths {
		if err := os.Rename(path, path+"-of-"+d.instance); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

// NeedsReset reports whether the directory has anything that [Dir.Reset] would change: a cluster id,
// a damaged file, or raft's files.
func (d *Dir) NeedsReset() bool {
	raft, _ := os.ReadDir(d.filePath(raftDir)) // it may not exist
	return !d.Fresh() || len(d.damagedPaths) > 0 || len(raft) > 0
}

// WasMember reports whether the node is or has ever been a member of a cluster.
func (d *Dir) WasMember() bool {
	entries, _ := os.ReadDir(d.path) // Open has shown that the directory is readable
	return len(d.Cluster().IDs()) > 0 ||
		slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), oldRaftDirPrefix) })
}
