package postgres

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
)

// replaceFile replaces a file atomically.
func replaceFile(path, text string, durable bool) error {
	file, err := os.Create(path + ".new")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	_, err = file.WriteString(text)
	if err == nil && durable {
		err = file.Sync()
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), path); err != nil || !durable {
		return err
	}
	return datadir.SyncDir(filepath.Dir(path))
}

// removeDurably removes a file, if it exists.
func removeDurably(path string) error {
	err := os.Remove(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return datadir.SyncDir(filepath.Dir(path))
}

// renameDurably renames a file within its directory.
func renameDurably(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return datadir.SyncDir(filepath.Dir(to))
}
