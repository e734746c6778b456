package datadir

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/holdfast-cluster/holdfast/internal/sys/diskerr"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// checkUser returns an error if this process runs as root, but the node runs as another user, who could
// not read the files that root writes. Other users are stopped by the permissions of the files.
//
// The owner of the files shows who runs the node. The owner of the directory does not, because a node that
// runs as root may have been given a user's directory.
func checkUser(dir string) error {
	const root = 0
	if os.Geteuid() != root {
		return nil
	}
	owner, err := diskerr.Owner(filepath.Join(dir, probeFile)) // a running node keeps rewriting this file
	if err != nil {
		owner, err = diskerr.Owner(filepath.Join(dir, formatFile))
	}
	if err != nil || owner == root || createsFilesAs(dir, owner) {
		return nil //nolint:nilerr // a new directory, or one that cannot be opened anyway
	}
	name := diskerr.User(owner)
	sudo := name
	if name == strconv.Itoa(owner) {
		sudo = "#" + name
	}
	return fmt.Errorf("data directory %s belongs to user %s, who could not use the files that root would write; nothing was changed: "+
		"run this as that user (sudo -u %s …), or, if the node is to run as root from now on, first: chown -R root %s",
		dir, name, shell.Word(sudo), shell.Path(dir))
}

// createsFilesAs reports whether the files that this process creates in dir belong to that user, as
// on NFS with root_squash.
func createsFilesAs(dir string, user int) bool {
	f, err := os.CreateTemp(dir, ".tmp-user-")
	if err != nil {
		return false
	}
	defer os.Remove(f.Name())
	defer f.Close()
	owner, err := diskerr.Owner(f.Name())
	return err == nil && owner == user
}
