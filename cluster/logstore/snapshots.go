package logstore

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/internal/sys/diskerr"
)

// snapshotsKept is the number of snapshots kept: the newest and one fallback.
const snapshotsKept = 2

// File names of raft's snapshot store and of this package.
const (
	snapshotsDir     = "snapshots"
	damagedDir       = "snapshots-damaged"
	metaFile         = "meta.json"
	stateFile        = "state.bin"
	checksumFile     = "meta.crc32c" // added by this package, because raft has a checksum only for state.bin
	incompleteSuffix = ".tmp"        // suffix of an incomplete snapshot
)

// OpenSnapshots opens or creates the snapshot store below dir and removes incomplete
// snapshots. For gate, see [Config].
func OpenSnapshots(dir string, gate func(what string) error, logger hclog.Logger) (raft.SnapshotStore, error) {
	store, err := raft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept, logger)
	path := filepath.Join(dir, snapshotsDir)
	if err == nil {
		err = errors.Join(datadir.SyncDir(dir), datadir.SyncDir(path))
	}
	if err == nil {
		err = cleanUpSnapshots(path)
	}
	if err != nil {
		return nil, fmt.Errorf("raft snapshots in %s cannot be used: %w", dir, err)
	}
	if gate == nil {
		gate = func(string) error { return nil }
	}
	return checksummedSnapshots{store, path, gate}, nil
}

// cleanUpSnapshots cleans up after a crash: it removes incomplete snapshots and writes missing
// checksums.
func cleanUpSnapshots(path string) error {
	entries, err := os.ReadDir(path)
	for _, entry := range entries {
		dir := filepath.Join(path, entry.Name())
		if strings.HasSuffix(dir, incompleteSuffix) {
			err = errors.Join(err, os.RemoveAll(dir))
		} else if exists(dir, metaFile) && !exists(dir, checksumFile) {
			err = errors.Join(err, writeMetaChecksum(dir))
		}
	}
	return err
}

func exists(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return !errors.Is(err, os.ErrNotExist)
}

// writeMetaChecksum stores the checksum of a snapshot's metadata.
func writeMetaChecksum(dir string) error {
	sum, err := metaChecksum(dir)
	if err != nil {
		return err
	}
	return datadir.WriteFile(filepath.Join(dir, checksumFile), []byte(sum))
}

func metaChecksum(dir string) (string, error) {
	data, err := os.ReadFile(filepath.Join(dir, metaFile))
	return fmt.Sprintf("%08x\n", checksumOf(nil, data)), err
}

// checksummedSnapshots extends raft's snapshot store. It syncs directories, because otherwise a power failure
// could empty a snapshot after the log was truncated. It also stores a checksum of the metadata: the snapshot's
// index, its term and the servers.
type checksummedSnapshots struct {
	*raft.FileSnapshotStore
	path        string
	beforeWrite func(what string) error
}

// Create starts a snapshot and makes the names of its files durable.
func (s checksummedSnapshots) Create(
	version raft.SnapshotVersion, index, term uint64,
	configuration raft.Configuration, configurationIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	if err := s.beforeWrite("begin a snapshot"); err != nil {
		return nil, err
	}
	sink, err := s.FileSnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	if err := datadir.SyncDir(filepath.Join(s.path, sink.ID()+incompleteSuffix)); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return &checksummingSink{SnapshotSink: sink, dir: filepath.Join(s.path, sink.ID()), beforeWrite: s.beforeWrite}, nil
}

// Open checks and opens a snapshot.
func (s checksummedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	dir := filepath.Join(s.path, id)
	kept, err := os.ReadFile(filepath.Join(dir, checksumFile))
	if errors.Is(err, os.ErrNotExist) { // the disk had no room for the checksum; the next start writes it
		return s.FileSnapshotStore.Open(id)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read the checksum of snapshot %s: %w", id, err)
	}
	now, err := metaChecksum(dir)
	if err != nil {
		return nil, nil, fmt.Errorf("read snapshot %s: %w", id, err)
	}
	if now != string(kept) {
		return nil, nil, fmt.Errorf("%s in %s is damaged: the checksum does not match the content", metaFile, dir)
	}
	return s.FileSnapshotStore.Open(id)
}

// checksummingSink stores the checksum when the snapshot is complete.
type checksummingSink struct {
	raft.SnapshotSink
	dir         string
	beforeWrite func(what string) error
	closed      bool
}

// Close completes the snapshot. raft may call Close and Cancel several times.
func (s *checksummingSink) Close() error {
	if s.closed {
		return s.SnapshotSink.Close()
	}
	if err := s.beforeWrite("end a snapshot"); err != nil {
		return errors.Join(err, s.Cancel())
	}
	if err := s.SnapshotSink.Close(); err != nil {
		return errors.Join(err, s.removeIncomplete())
	}
	s.closed = true
	return writeMetaChecksum(s.dir)
}

// Cancel discards the snapshot. After Close, it does nothing.
func (s *checksummingSink) Cancel() error {
	s.closed = true
	return errors.Join(s.SnapshotSink.Cancel(), s.removeIncomplete())
}

// removeIncomplete frees the space of a snapshot that has failed. If raft cannot write its last
// bytes, as on a full disk, it neither closes nor removes the file.
func (s *checksummingSink) removeIncomplete() error {
	dir := s.dir + incompleteSuffix
	_ = os.Truncate(filepath.Join(dir, stateFile), 0) // the file may be gone already
	return os.RemoveAll(dir)
}

// CheckContinuous checks the snapshots below dir. It fails if there is a gap between the
// newest intact snapshot and the log, because the node would then return to an old state.
// It moves damaged snapshots aside and returns their names, if the log still has their
// entries.
func CheckContinuous(log *Store, snapshots raft.SnapshotStore, dir string) (damaged []string, err error) {
	first, err := log.FirstIndex()
	if err != nil {
		return nil, err
	}
	first = max(first, log.continuousFrom)
	entries, err := os.ReadDir(filepath.Join(dir, snapshotsDir))
	if err != nil {
		return nil, fmt.Errorf("list raft snapshots: %w", err)
	}
	var covered uint64
	needed := map[string]uint64{} // last index of damaged snapshots whose entries are not in the log
	for _, entry := range entries {
		name := entry.Name()
		var index, term uint64
		if _, err := fmt.Sscanf(name, "%d-%d-", &term, &index); err != nil || !entry.IsDir() {
			continue // not a snapshot
		}
		if strings.HasSuffix(name, incompleteSuffix) {
			continue // raft is writing it
		}
		ok, err := isIntact(snapshots, name)
		if err != nil {
			return nil, err
		}
		if ok {
			covered = max(covered, index)
			continue
		}
		damaged = append(damaged, name)
		if !hasEntry(log, index, term) {
			needed[name] = index
		}
	}
	refused := func(why string) error {
		return fmt.Errorf("raft snapshots in %s are missing or damaged: the log starts at entry %d, the newest readable snapshot ends at %d%s: restore the snapshots, or %s", dir, first, covered, why, rejoinAdvice(dir))
	}
	for _, name := range damaged {
		if needed[name] > covered {
			return nil, refused(fmt.Sprintf(", and snapshot %s cannot be read", name))
		}
	}
	if first > covered+1 {
		return nil, refused("")
	}
	return damaged, moveDamagedAside(dir, damaged)
}

// isIntact reports whether a snapshot is intact. An error means that this process cannot tell.
func isIntact(snapshots raft.SnapshotStore, name string) (bool, error) {
	meta, state, err := snapshots.Open(name) // verifies the checksums
	if diskerr.Environmental(err) {
		return false, fmt.Errorf("check raft snapshot %s: %w", name, err)
	}
	if err != nil {
		return false, nil //nolint:nilerr // it is damaged
	}
	state.Close()
	return meta.ID == name, nil
}

// hasEntry reports whether the log has the last entry of a snapshot. A snapshot that came
// from the leader may be ahead of the log.
func hasEntry(log raft.LogStore, index, term uint64) bool {
	var entry raft.Log
	return log.GetLog(index, &entry) == nil && entry.Term == term
}

// moveDamagedAside moves damaged snapshots to another directory, for inspection. Otherwise raft would count
// them and send them to followers.
func moveDamagedAside(dir string, names []string) error {
	if len(names) == 0 {
		return nil
	}
	aside := filepath.Join(dir, damagedDir)
	err := os.MkdirAll(aside, 0o700)
	for _, name := range names {
		to := name
		for n := 2; exists(aside, to); n++ { // two snapshots of one millisecond have the same name
			to = fmt.Sprintf("%s-%d", name, n)
		}
		err = errors.Join(err, os.Rename(filepath.Join(dir, snapshotsDir, name), filepath.Join(aside, to)))
	}
	if err != nil {
		return fmt.Errorf("move damaged raft snapshots aside: %w", err)
	}
	return nil
}
