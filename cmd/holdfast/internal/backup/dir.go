package backup

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// Names in a directory of backups.
const (
	backupsDir  = "backups"  // ID.json and ID.snap
	contentsDir = "contents" // ab/abcd…, by SHA-256
	partialDir  = "partial"  // files that are being written

	manifestSuffix = ".json"
	snapshotSuffix = ".snap"
	partialSuffix  = ".holdfast-part"
)

// dir is the path of a directory of backups.
type dir string

func (d dir) path(names ...string) string {
	return filepath.Join(append([]string{string(d)}, names...)...)
}

func (d dir) content(sum string) string { return d.path(contentsDir, sum[:2], sum) }
func (d dir) manifest(id string) string { return d.path(backupsDir, id+manifestSuffix) }
func (d dir) snapshot(id string) string { return d.path(backupsDir, id+snapshotSuffix) }

// An id is a number and a time. The number gives the order, because clocks may be set back.
func newID(number int, at time.Time) string {
	return fmt.Sprintf("%06d-%s", number, at.UTC().Format("20060102T150405Z"))
}

var idForm = regexp.MustCompile(`^\d{6,9}-\d{8}T\d{6}Z$`)

// numberOf returns the number of an id, or 0.
func numberOf(id string) int {
	digits, _, _ := strings.Cut(id, "-")
	n, _ := strconv.Atoi(digits)
	return n
}

// entries is os.ReadDir, for which a missing directory is empty: some tools do not copy those.
func entries(path string) ([]os.DirEntry, error) {
	all, err := os.ReadDir(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return all, err
}

// ids returns the ids that have a file with the suffix, oldest first.
func (d dir) ids(suffix string) ([]string, error) {
	all, err := entries(d.path(backupsDir))
	var ids []string
	for _, e := range all {
		if id, ok := strings.CutSuffix(e.Name(), suffix); ok && idForm.MatchString(id) {
			ids = append(ids, id)
		}
	}
	slices.SortStableFunc(ids, func(a, b string) int { return numberOf(a) - numberOf(b) })
	return ids, err
}

// backups returns the ids of all backups, oldest first. There is at least one.
func (d dir) backups() ([]string, error) {
	if _, err := os.Stat(string(d)); err != nil {
		return nil, err
	}
	ids, err := d.ids(manifestSuffix)
	if err == nil && len(ids) == 0 {
		err = fmt.Errorf("%s has no backup: there is no manifest in %s", d, d.path(backupsDir))
	}
	return ids, err
}

// choose returns the id of the backup with that id or number; "" = the newest.
func (d dir) choose(which string) (string, error) {
	ids, err := d.backups()
	if err != nil {
		return "", err
	}
	number, _ := strconv.Atoi(which)
	for _, id := range slices.Backward(ids) {
		if which == "" || which == id || number == numberOf(id) {
			return id, nil
		}
	}
	return "", fmt.Errorf("%s has no backup %q: holdfast backup list shows those that it has", d, which)
}

func (d dir) readManifest(id string) (*manifest, error) {
	data, err := os.ReadFile(d.manifest(id))
	if err != nil {
		return nil, err
	}
	m, err := decodeManifest(data)
	if err == nil && m.ID != id {
		err = fmt.Errorf("it is that of backup %s: give it its name back", m.ID)
	}
	if err != nil {
		return nil, fmt.Errorf("manifest %s: %w", d.manifest(id), err)
	}
	return m, nil
}

// readState checks and returns the snapshot of a backup.
func (d dir) readState(ctx context.Context, m *manifest) (*fsm.View, error) {
	if err := check(ctx, d.snapshot(m.ID), m.Snapshot, nil); err != nil {
		return nil, err
	}
	return readSnapshot(d.snapshot(m.ID), fsm.ReadSnapshot)
}

func readSnapshot(path string, read func(io.Reader) (*fsm.View, error)) (*fsm.View, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return read(f)
}

// List describes the backups in a directory, oldest first.
func List(path string) ([]Info, error) {
	d := dir(path)
	unlock, err := d.lockForReading()
	if err != nil {
		return nil, err
	}
	defer unlock()
	ids, err := d.backups()
	var all []Info
	for _, id := range ids {
		if m, err := d.readManifest(id); err != nil {
			all = append(all, Info{ID: id, Error: api.NullString(err.Error())})
		} else {
			all = append(all, m.info())
		}
	}
	return all, err
}

// checkSize returns an error unless a file exists and has the size of want.
func checkSize(path string, want blob) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s is missing", path)
	case err == nil && info.Size() != want.Size:
		return fmt.Errorf("%s has %d bytes, not %d", path, info.Size(), want.Size)
	}
	return err
}

// check reads a file, and returns an error unless it has the bytes of want. count may be nil.
func check(ctx context.Context, path string, want blob, count *counter) error {
	if err := checkSize(path, want); err != nil {
		return err
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	got, err := copyBlob(io.Discard, count.reader(ctx, f))
	if err == nil && got != want {
		err = fmt.Errorf("%s is damaged: its SHA-256 is wrong", path)
	}
	return err
}

// copyBlob copies all bytes and identifies them.
func copyBlob(to io.Writer, from io.Reader) (blob, error) {
	sum := sha256.New()
	n, err := io.Copy(io.MultiWriter(to, sum), from)
	return blob{hex.EncodeToString(sum.Sum(nil)), n}, err
}

// write gives path the bytes of r, if they have the SHA-256 want; "" = any. It does not sync.
func (d dir) write(path string, r io.Reader, want string) (blob, error) {
	return d.writeThen(path, r, func(_ *os.File, got blob) error {
		if want != "" && got.SHA256 != want {
			return fmt.Errorf("the received bytes have the SHA-256 %.16s, not %.16s", got.SHA256, want)
		}
		return nil
	})
}

// writeThen writes r to a new file, and renames it to path if accept returns nil.
func (d dir) writeThen(path string, r io.Reader, accept func(*os.File, blob) error) (blob, error) {
	part := d.path(partialDir, rand.Text()+partialSuffix)
	f, err := os.OpenFile(part, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return blob{}, err
	}
	got, err := copyBlob(f, r)
	if err == nil {
		err = accept(f, got)
	}
	if closed := f.Close(); err == nil {
		err = closed
	}
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		err = os.Rename(part, path)
	}
	if err != nil {
		os.Remove(part)
	}
	return got, err
}

// isLocal reports whether err is that of a file, and not of the cluster or the network.
func isLocal(err error) bool {
	_, path := errors.AsType[*fs.PathError](err)
	_, link := errors.AsType[*os.LinkError](err)
	return path || link
}

// syncsMax is how many syncs run at once. A file system commits those together.
const syncsMax = 64

// syncAll syncs files or directories.
func syncAll(ctx context.Context, paths ...string) error {
	return each(ctx, syncsMax, paths, func(_ context.Context, path string) error {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		return f.Sync()
	})
}

// removeLeftovers removes the partial files and the snapshots without a manifest that an
// interruption has left. The caller has the lock for writing.
func (d dir) removeLeftovers() error {
	parts, err := entries(d.path(partialDir))
	for _, e := range parts {
		if strings.HasSuffix(e.Name(), partialSuffix) {
			err = errors.Join(err, os.Remove(d.path(partialDir, e.Name())))
		}
	}
	ids, listed := d.ids(snapshotSuffix)
	for _, id := range ids {
		if _, missing := os.Lstat(d.manifest(id)); errors.Is(missing, fs.ErrNotExist) {
			err = errors.Join(err, os.Remove(d.snapshot(id)))
		}
	}
	return errors.Join(err, listed)
}
