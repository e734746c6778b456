package filestore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

const chainsName = "chains"

// Missing returns the name of a part that the store in dir lacks, or "". Open would begin that part
// anew. completed says that [Store.Complete] has succeeded for the store. Missing is read-only.
func Missing(dir string, completed bool) (string, error) {
	parts := []string{chainsName}
	if completed {
		parts = append(parts, smallName)
	}
	for _, name := range parts {
		if _, err := os.Stat(filepath.Join(dir, name)); errors.Is(err, os.ErrNotExist) {
			return name, nil
		} else if err != nil {
			return "", err
		}
	}
	return "", nil
}

// Complete creates the parts that a store otherwise gets when it first needs them, so that
// [Missing] can tell a lost part from an unused one.
func (s *Store) Complete() error {
	if _, err := os.Stat(s.smallPath()); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return s.small.Write()
}

// checkMounted returns an error if the directory has vanished while the store is open.
func (s *Store) checkMounted() error {
	if _, err := os.Stat(s.chains); err != nil {
		return fmt.Errorf("%w; check that the content volume is mounted", err)
	}
	return nil
}
