package filestore

import (
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Names and suffixes of the files in a chain's directory.
const (
	idName     = "id"
	blobEnding = ".blob"
	partEnding = ".part"
	copyEnding = ".copy"
	tmpEnding  = ".tmp"
	badInfix   = ".bad-"
)

// dirName returns the name of a chain's directory, which is safe on every file system
// (docs/internals/rules.md#s6).
func dirName(id placement.ChainID) string {
	sum := sha256.Sum256([]byte(id))
	return strings.ToLower(base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(sum[:]))
}

func (s *Store) chainDir(id placement.ChainID) string { return filepath.Join(s.chains, dirName(id)) }

func (s *Store) blobPath(id placement.ChainID, sha string) string {
	return filepath.Join(s.chainDir(id), sha+blobEnding)
}

func (s *Store) partPath(id placement.ChainID, sha string) string {
	return filepath.Join(s.chainDir(id), sha+partEnding)
}

func (s *Store) recordPath(r record) string {
	sha := r.SHA256
	if sha == "" {
		sha = "empty"
	}
	return filepath.Join(s.chainDir(r.Chain), fmt.Sprintf("%d-%s%s", r.Epoch, sha, copyEnding))
}

// checkSHA returns an error unless sha is a hash, so that it can be used in a file name.
func checkSHA(sha string) error {
	if len(sha) == 2*sha256.Size && strings.Trim(sha, "0123456789abcdef") == "" {
		return nil
	}
	return fmt.Errorf("%.80q is not a lower-case hexadecimal SHA-256", sha)
}

// makeChainDir creates a chain's directory and its id file. It syncs nothing:
// [Store.commitLocked] syncs the name of the directory, and each record contains the id as
// well.
func (s *Store) makeChainDir(id placement.ChainID) error {
	dir := s.chainDir(id)
	path := filepath.Join(dir, idName)
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	if err := os.Mkdir(dir, 0o755); err != nil && !os.IsExist(err) {
		return err
	}
	err := os.WriteFile(path, []byte(id+"\n"), 0o644)
	if err != nil {
		os.Remove(path) // a partial id could be mistaken for a complete one
	}
	return err
}

// makeDirs creates a directory and its missing parents, and syncs their names.
func makeDirs(path string) error {
	if _, err := os.Stat(path); err == nil {
		return nil // if it is not a directory, using it fails
	}
	parent := filepath.Dir(path)
	if err := makeDirs(parent); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o755); err != nil && !os.IsExist(err) {
		return err
	}
	return syncDir(parent)
}

// writeDurably replaces a small file atomically: after a crash it has either the old or the
// new content.
func writeDurably(path string, b []byte) error {
	f, err := writeTemp(path, b)
	if err != nil {
		return err
	}
	defer discard(f)
	if err := f.Sync(); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// writeTemp writes a new file beside path. The caller syncs and renames it, and then calls
// discard in any case.
func writeTemp(path string, b []byte) (*os.File, error) {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*"+tmpEnding)
	if err != nil {
		return nil, err
	}
	if _, err := f.Write(b); err != nil {
		discard(f)
		return nil, err
	}
	return f, nil
}

// discard closes a temporary file, and removes it if it has not been renamed.
func discard(f *os.File) {
	f.Close()
	os.Remove(f.Name())
}

// inParallel calls all functions at once and returns their errors. Several syncs at once
// take a disk little more time than one.
func inParallel(functions ...func() error) error {
	errs := make([]error, len(functions))
	var all sync.WaitGroup
	for i, f := range functions {
		all.Go(func() { errs[i] = f() })
	}
	all.Wait()
	return errors.Join(errs...)
}

// syncDir makes the names in a directory durable.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}

// sharedSync lets concurrent callers share the syncs of one directory.
type sharedSync struct {
	begun atomic.Uint64 // number of syncs
	mu    sync.Mutex    // held during a sync
	err   error         // of the last one
}

// do returns the result of a call of syncDir that began after the call of do.
func (s *sharedSync) do(syncDir func() error) error {
	before := s.begun.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.begun.CompareAndSwap(before, before+1) {
		s.err = syncDir()
	}
	return s.err
}

// syncChains makes the names of the chains' directories durable.
func (s *Store) syncChains() error {
	return s.chainsSync.do(func() error { return syncDir(s.chains) })
}

// setAside renames a damaged file so that it is not used any more.
func (s *Store) setAside(path, why string) {
	for n := 1; ; n++ {
		bad := fmt.Sprintf("%s%s%d", path, badInfix, n)
		if _, err := os.Lstat(bad); err == nil {
			continue
		}
		err := os.Rename(path, bad)
		if err == nil {
			err = syncDir(filepath.Dir(path))
		}
		s.log.Error("set aside a damaged file; its copies no longer count as held", "file", path, "as", filepath.Base(bad), "why", why, "error", err)
		return
	}
}
