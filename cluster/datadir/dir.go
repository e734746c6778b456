package datadir

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/internal/sys/diskerr"
)

// Format is the version of the layout that this build reads and writes.
const Format = 1

const (
	formatFile       = "format"
	lockFile         = "lock"
	instanceFile     = "instance"
	nodeIDFile       = "node-id"
	clusterFile      = "cluster"
	pledgeFile       = "pledge"
	withdrawnFile    = "withdrawn"
	heartbeatFile    = "heartbeat"
	probeFile        = "probe"
	leaseProbeFile   = "lease"
	ownerFile        = "owner"
	contentLabelFile = "content-label"
	raftDir          = "raft"
	oldRaftDirPrefix = "raft-of-" // followed by an instance: the raft files that Reset has moved aside

	programFile     = "program"
	programLockFile = "program-lock"
)

const formatPrefix = "holdfast data directory, format "

// ErrInUse is wrapped by the error of Open if another process uses the directory.
var ErrInUse = errors.New("stop that process or choose another directory")

// Options are for tests and tools; nodes use the zero value.
type Options struct {
	// Gate, if set, is called before every write with a description of it. It may block.
	// If it returns an error, the write fails. Tests use it to simulate broken disks.
	Gate func(what string) error
	// MustExist makes Open fail if the directory does not exist.
	MustExist bool
	// ForReset makes Open accept damage in the files that [Dir.Reset] does not need.
	ForReset bool
}

// Cluster is the cluster that a directory belongs to.
type Cluster struct {
	Name string `json:"name"` // as given by --cluster
	ID   string `json:"id"`   // empty until the node has joined or bootstrapped
	// Former are the ids that the cluster had before it was recovered after the loss
	// of its quorum, oldest first.
	Former []string `json:"former,omitempty"`
}

// IDs returns the current and all former ids of the cluster, newest first.
func (c Cluster) IDs() []string {
	ids := slices.Clone(c.Former)
	if c.ID != "" {
		ids = append(ids, c.ID)
	}
	slices.Reverse(ids)
	return ids
}

// Dir is an open, locked data directory.
type Dir struct {
	path         string
	beforeWrite  func(string) error
	lock         *os.File
	instance     string
	volume       *Volume
	forReset     bool
	damagedPaths []string // the damaged files that Open has accepted because of ForReset

	writeMu chans.Mutex // held while files are written

	fieldsMu sync.Mutex // guards the fields below; never held during a write
	nodeID   string
	cluster  Cluster
}

// Open opens the directory at path, or creates it with mode 0700, and locks it for this
// process until Close. It refuses a directory that is damaged, has an unknown format or
// contains other files, and does not change it. It refuses root if the node runs as another user.
func Open(path string, options Options) (*Dir, error) {
	if _, err := os.Stat(filepath.Join(path, formatFile)); options.MustExist && diskerr.Environmental(err) {
		return nil, err
	} else if options.MustExist && err != nil {
		return nil, fmt.Errorf("%s is not the data directory of a node: %w", path, err)
	}
	if err := MakeDirs(path); err != nil {
		return nil, fmt.Errorf("create data directory %s: %w", path, err)
	}
	d := &Dir{
		path: path, beforeWrite: options.Gate, forReset: options.ForReset,
		volume: NewVolume("the data directory"), writeMu: chans.NewMutex(),
	}
	complete, err := d.isComplete()
	if err != nil {
		return nil, err
	}
	d.lock, err = lockDir(path, d.filePath(lockFile))
	if err != nil {
		return nil, err
	}
	if !complete {
		err = d.create()
	}
	if err == nil {
		err = d.sync()
	}
	if err == nil {
		err = d.load()
	}
	if err != nil {
		d.lock.Close()
		return nil, err
	}
	return d, nil
}

// Close unlocks the directory. The caller must first stop everything that writes to it.
func (d *Dir) Close() error { return d.lock.Close() }

// Path returns the path of the directory.
func (d *Dir) Path() string { return d.path }

// Volume returns the disk under the directory, for writes and checks that need a timeout.
func (d *Dir) Volume() *Volume { return d.volume }

// Instance returns the UUID created with the directory, which is the raft server id.
func (d *Dir) Instance() string { return d.instance }

// NodeID returns the node id that the directory belongs to, or "".
func (d *Dir) NodeID() string {
	d.fieldsMu.Lock()
	defer d.fieldsMu.Unlock()
	return d.nodeID
}

// Cluster returns the cluster that the directory belongs to.
func (d *Dir) Cluster() Cluster {
	d.fieldsMu.Lock()
	defer d.fieldsMu.Unlock()
	return d.cluster
}

// Fresh reports whether the directory has no cluster id, that is, the node has never been
// a member of a cluster.
func (d *Dir) Fresh() bool { return d.Cluster().ID == "" }

// Sub creates a subdirectory durably if needed, and returns its path.
func (d *Dir) Sub(name string) (string, error) {
	path := d.filePath(name)
	err := os.Mkdir(path, 0o700)
	if err == nil || errors.Is(err, os.ErrExist) { // sync even if it exists: an earlier process may have died before the sync
		err = SyncDir(d.path)
	}
	if err != nil {
		return "", fmt.Errorf("create directory %s: %w", path, err)
	}
	return path, nil
}

// Probe checks the disk: it writes, syncs and reads back a small file
// (docs/internals/rules.md#s18). It blocks while the disk hangs. It must not be called
// concurrently.
func (d *Dir) Probe() error { return d.probe(probeFile) }

// ProbeLease is like Probe, but writes another file, so the two may run concurrently. It is the disk check
// that precedes the confirmation of a lease.
func (d *Dir) ProbeLease() error { return d.probe(leaseProbeFile) }

func (d *Dir) probe(name string) error {
	want := addChecksum(uuid.NewString())
	if err := d.replaceFile(name, want); err != nil {
		return err
	}
	got, err := os.ReadFile(d.filePath(name))
	if err != nil {
		return fmt.Errorf("probe data directory %s: %w", d.path, err)
	}
	if !bytes.Equal(got, want) {
		return fmt.Errorf("probe data directory %s: the disk returned different data", d.path)
	}
	return nil
}

func (d *Dir) filePath(name string) string { return filepath.Join(d.path, name) }

// isComplete reports whether the directory was created completely. It is read-only.
func (d *Dir) isComplete() (bool, error) {
	line, ok, err := readCheckedLine(d.filePath(formatFile))
	if err != nil {
		return false, err
	}
	if ok {
		return true, d.checkFormat(line)
	}
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return false, fmt.Errorf("read data directory %s: %w", d.path, err)
	}
	harmless := []string{lockFile, instanceFile, "lost+found"}
	for _, entry := range entries {
		name := entry.Name()
		if !slices.Contains(harmless, name) && !strings.HasPrefix(name, ".tmp-") {
			return false, fmt.Errorf("%s is not a data directory: it has a file %q, but no file %q; "+
				"if a node has used it, copy that file from another node; otherwise leave it as it is, and choose another --data-dir", d.path, name, formatFile)
		}
	}
	return false, nil
}

func (d *Dir) checkFormat(line string) error {
	digits, ok := strings.CutPrefix(line, formatPrefix)
	version, err := strconv.Atoi(digits)
	switch {
	case !ok || err != nil || version < 1:
		return &DamageError{File: d.filePath(formatFile), Reason: "invalid format"}
	case version > Format:
		return fmt.Errorf("data directory %s has format %d, but this version of holdfast only knows formats up to %d: use a newer version", d.path, version, Format)
	}
	return nil
}

// create writes the instance first and the format last, so that a directory with a format
// file is complete.
func (d *Dir) create() error {
	complete, err := d.isComplete() // check again: another process may have created it in the meantime
	if err != nil || complete {
		return err
	}
	if err := d.writeLine(instanceFile, uuid.NewString()); err != nil {
		return err
	}
	if err := SyncDir(filepath.Dir(d.path)); err != nil { // make the directory durable before marking it complete
		return err
	}
	return d.writeLine(formatFile, formatPrefix+strconv.Itoa(Format))
}

// sync makes the existing file names durable, because an earlier process may have been
// killed between a rename and its sync.
func (d *Dir) sync() error {
	if err := SyncDir(d.path); err != nil {
		return fmt.Errorf("sync data directory %s: %w", d.path, err)
	}
	return nil
}

// load reads and checks all files.
func (d *Dir) load() error {
	line, ok, err := readCheckedLine(d.filePath(instanceFile))
	if err != nil {
		return err
	}
	if _, parseErr := uuid.Parse(line); !ok || parseErr != nil {
		return &DamageError{File: d.filePath(instanceFile), Reason: "no instance id"}
	}
	d.instance = line
	var nodeErr error
	d.nodeID, _, nodeErr = readCheckedLine(d.filePath(nodeIDFile))
	belongs, clusterErr := readJSON(d.filePath(clusterFile), &d.cluster)
	if nodeErr == nil && d.nodeID == "" && belongs {
		nodeErr = &DamageError{
			File: d.filePath(nodeIDFile), Reason: "the file is missing, but the directory belongs to a cluster",
		}
	}
	_, _, pledgeErr := d.Pledge()
	_, withdrawnErr := d.Withdrawn()
	_, heartbeatErr := d.Heartbeat()
	return cmp.Or(d.tolerate(nodeErr), d.tolerate(clusterErr), d.tolerate(pledgeErr), d.tolerate(withdrawnErr), d.tolerate(heartbeatErr))
}

// Heartbeat returns the cluster's heartbeat timeout as last stored, or 0 if unknown.
func (d *Dir) Heartbeat() (time.Duration, error) {
	line, ok, err := readCheckedLine(d.filePath(heartbeatFile))
	if err != nil || !ok {
		return 0, err
	}
	heartbeat, err := time.ParseDuration(line)
	if err != nil || heartbeat <= 0 {
		return 0, &DamageError{File: d.filePath(heartbeatFile), Reason: "no valid duration"}
	}
	return heartbeat, nil
}

// writeLine replaces a file with a line and its checksum.
func (d *Dir) writeLine(name, line string) error {
	return d.replaceFile(name, addChecksum(line))
}

// writeJSON stores a value as the line of a file. Unlike write, it takes writeMu itself.
func (d *Dir) writeJSON(name string, value any) error {
	line, err := json.Marshal(value)
	if err != nil {
		return err
	}
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	return d.writeLine(name, string(line))
}

func (d *Dir) replaceFile(name string, data []byte) error {
	if d.beforeWrite != nil {
		if err := d.beforeWrite(name); err != nil {
			return fmt.Errorf("write %s: %w", d.filePath(name), err)
		}
	}
	if err := WriteFile(d.filePath(name), data); err != nil {
		return fmt.Errorf("write %s: %w", d.filePath(name), err)
	}
	return nil
}
