package filestore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/holder/filestore/internal/kvfile"
)

// SmallBytes is the size up to which contents share one file. A directory and files for each
// cost ten times the work, and many syncs.
const SmallBytes = 64 << 10

const smallName = "small.db"

// The key of a content is a prefix of the keys of its records. So they follow it in the file,
// mostly on the same page.
func (b blobName) smallKey() []byte { return []byte(string(b.chain) + " " + b.sha) }

func (r record) smallKey() []byte {
	return strconv.AppendUint(append(r.blob().smallKey(), ' '), uint64(r.Epoch), 10)
}

func (s *Store) smallPath() string { return filepath.Join(s.dir, smallName) }

// openSmall opens the shared file, and adds its copies to the index.
func (s *Store) openSmall() (err error) {
	s.small, err = kvfile.Open(s.smallPath(), kvfile.Config{
		Room: s.roomForRewrite, Intact: intactEntry,
		SetAside: func(path string, damage error) {
			s.log.Error("set aside a damaged file; copies that could not be read from it no longer count as held", "file", s.smallPath(), "as", filepath.Base(path), "why", damage)
		},
	})
	if err != nil {
		return err
	}
	return s.scanSmall(s.set)
}

func isContentKey(key []byte) bool { return bytes.Count(key, []byte{' '}) == 1 }

// intactEntry verifies an entry of the shared file.
func intactEntry(key, value []byte) bool {
	if isContentKey(key) {
		return len(value) <= SmallBytes && bytes.HasSuffix(key, []byte(" "+sumOf(value)))
	}
	r, err := decodeRecord(value)
	return err == nil && bytes.Equal(key, r.smallKey())
}

// roomForRewrite lets a rewrite of the shared file use the disk reserve, because a full node needs
// it to get space back. It leaves as much as it takes, or half of the reserve.
func (s *Store) roomForRewrite(sizeBytes int64) error {
	free, reserve, err := s.volume()
	if need := sizeBytes + min(sizeBytes, reserve/2); err == nil && free < need {
		return fmt.Errorf("%w: %d bytes are needed and %d are free; free some on the volume of %s", holder.ErrNoSpace, need, free, s.dir)
	}
	return err
}

// scanSmall calls found for each valid record in the shared file that has its content, and sets all
// other entries aside. Nothing else may change the store meanwhile.
func (s *Store) scanSmall(found func(record)) error {
	var records []record
	var invalid [][]byte
	var content struct { // the last one
		key    []byte
		size   int64
		unused bool // no record has referred to it yet
	}
	finishContent := func() {
		if content.unused {
			invalid = append(invalid, content.key)
		}
	}
	err := s.small.Scan(nil, func(key, value []byte) bool {
		if isContentKey(key) {
			finishContent()
			content.key, content.size, content.unused = bytes.Clone(key), int64(len(value)), true
			return true
		}
		r, err := decodeRecord(value)
		hasContent := bytes.Equal(content.key, r.blob().smallKey()) && r.Size == content.size
		if err != nil || !bytes.Equal(key, r.smallKey()) || !hasContent && r.SHA256 != "" {
			invalid = append(invalid, bytes.Clone(key))
			return true
		}
		content.unused = content.unused && !hasContent
		r.small = true
		records = append(records, r)
		return true
	})
	if err != nil {
		return err
	}
	finishContent()
	for _, r := range records {
		if other, ok := s.referrer(r.blob()); !ok || other.small {
			found(r)
			continue
		}
		// An older build, which does not read this file, has stored the content again.
		if err := s.small.Write(deletions(r.smallKey(), r.blob().smallKey())...); err != nil {
			return err
		}
	}
	s.setAsideSmall("it is damaged, or belongs to a damaged entry", invalid...)
	return nil
}

// checkSmallEvery is how often Run checks that the shared file is still there. It is also the pause
// after a failed repair, since each reads the whole file.
const checkSmallEvery = 10 * time.Second

type failure struct {
	at  time.Time
	err error
}

// checkSmall repairs the shared file if it needs that, and removes the copies that are lost from
// the index. The caller holds no semaphore.
func (s *Store) checkSmall(ctx context.Context) error {
	if s.small.Check() == nil {
		return nil
	}
	if err := s.checkMounted(); err != nil { // the file is not lost, and must not be begun anew
		return err
	}
	if last := s.failedRepair.Load(); last != nil && time.Since(last.at) < checkSmallEvery {
		return last.err
	}
	release, err := s.acquireAll(ctx)
	if err != nil {
		return err
	}
	defer release()
	why := s.small.Check()
	if why == nil {
		return nil // repaired meanwhile
	}
	s.log.Warn("repairing the file of small copies", "why", why)
	if err := s.small.Repair(); err != nil {
		s.failedRepair.Store(&failure{time.Now(), err})
		return err
	}
	found := map[key]bool{}
	if err := s.scanSmall(func(r record) { found[r.key()] = true }); err != nil {
		return err
	}
	defer s.cfg.Lost()
	for _, r := range s.all() {
		if r.small && !found[r.key()] {
			s.log.Error("copy damaged", "chain", r.Chain, "epoch", r.Epoch, "sha256", r.SHA256, "why", "it is missing from "+s.smallPath())
			s.remove(r.key())
		}
	}
	if err := s.Complete(); err != nil { // the loss is known: the next start need not find it again
		s.log.Warn("cannot create the file of small copies", "error", err)
	}
	return nil
}

// belongsInSmall reports whether a record is to be stored in the shared file. All records of one
// content are in the same place as that content.
func (s *Store) belongsInSmall(r record, content *draft) bool {
	if other, ok := s.referrer(r.blob()); ok {
		return other.small
	}
	return (r.SHA256 == "" || content != nil && content.inMemory()) && s.cfg.ShareSmall()
}

// commitSmall stores a record and its content (nil = it is there already) in one transaction.
func (s *Store) commitSmall(r record, encoded []byte, content *draft) error {
	return s.small.Write(smallChanges(r, encoded, content)...)
}

func smallChanges(r record, encoded []byte, content *draft) []kvfile.Change {
	changes := []kvfile.Change{{Key: r.smallKey(), Value: encoded}}
	if content != nil && content.inMemory() {
		changes = append(changes, kvfile.Change{Key: r.blob().smallKey(), Value: content.bytes})
	}
	return changes
}

func deletions(keys ...[]byte) []kvfile.Change {
	changes := make([]kvfile.Change, len(keys))
	for i, key := range keys {
		changes[i] = kvfile.Change{Key: key, Delete: true}
	}
	return changes
}

// removeSmall removes a record, and its content if no other record refers to it.
func (s *Store) removeSmall(r record) error {
	keys := [][]byte{r.smallKey()}
	if !slices.ContainsFunc(s.of(r.Chain), func(other record) bool { return other.SHA256 == r.SHA256 && other.Epoch != r.Epoch }) {
		keys = append(keys, r.blob().smallKey())
	}
	if err := s.small.Write(deletions(keys...)...); err != nil {
		return noSpace(err)
	}
	s.remove(r.key())
	return nil
}

// setAsideSmallBlob is setAsideBlob for a content of the shared file. If that file needs a repair,
// it is not known yet which contents are damaged.
func (s *Store) setAsideSmallBlob(b blobName, why string) {
	if s.small.Check() != nil {
		return
	}
	keys := [][]byte{b.smallKey()}
	for _, r := range s.of(b.chain) {
		if r.SHA256 == b.sha {
			s.remove(r.key())
			keys = append(keys, r.smallKey())
		}
	}
	s.setAsideSmall(why, keys...)
}

// setAsideSmall moves entries of the shared file to the end of a file for the operator.
func (s *Store) setAsideSmall(why string, keys ...[]byte) {
	if len(keys) == 0 {
		return
	}
	path := s.smallPath() + badInfix + "entries"
	err := s.appendEntries(path, keys)
	if err == nil {
		err = s.small.Write(deletions(keys...)...)
	}
	s.log.Error("set aside damaged entries; their copies no longer count as held",
		"file", s.smallPath(), "entries", len(keys), "first", string(keys[0]), "as", filepath.Base(path), "why", why)
	if err != nil {
		s.log.Warn("the damaged entries stay in the file until the next start", "file", s.smallPath(), "error", err)
	}
}

// appendEntries writes a line with the key and the size of each entry, and then its value.
func (s *Store) appendEntries(path string, keys [][]byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	for _, key := range keys {
		value, err := s.small.Get(key)
		if err == nil {
			_, err = fmt.Fprintf(f, "%q %d\n%s\n", key, len(value), value)
		}
		if err := ignoreMissing(err); err != nil {
			return err
		}
	}
	return errors.Join(f.Sync(), syncDir(s.dir))
}

// openSmallOnDisk is openOnDisk for a content of the shared file.
func (s *Store) openSmallOnDisk(b blobName) (_ io.ReadCloser, sizeBytes int64, err error) {
	var content []byte
	failed := s.small.Find(b.smallKey(), func(value []byte, offset int64) {
		var f *os.File
		if f, err = os.Open(s.smallPath()); err != nil {
			return
		}
		defer f.Close()
		skip := int(offset % blockBytes)
		blocks := alignedBuffer((skip + len(value) + blockBytes - 1) / blockBytes * blockBytes)
		if _, err = f.Seek(offset-int64(skip), io.SeekStart); err == nil {
			_, err = readPiece(newDiskReader(f, int64(len(blocks))), blocks)
		}
		content = blocks[skip : skip+len(value)]
	})
	return smallContent{bytes.NewReader(content)}, int64(len(content)), errors.Join(failed, err)
}

// smallContent is an open content of the shared file.
type smallContent struct{ *bytes.Reader }

// Close implements io.Closer.
func (smallContent) Close() error { return nil }
