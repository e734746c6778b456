package filestore

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/holdfast-cluster/holdfast/holder"
)

// commit records a copy. content has its bytes, or is nil if they are stored already. A
// record that an upload has staged meanwhile under the same epoch and hash stays staged. A
// foreign copy of the same content is adopted.
func (s *Store) commit(ctx context.Context, r record, content *draft) error {
	release, err := s.acquire(ctx, r.Chain)
	if err != nil {
		return err
	}
	defer release()
	if have, ok := s.find(r.key()); ok && !have.foreign {
		if ok, err := s.intact(have); ok || err != nil {
			return err
		}
	}
	err = s.commitLocked(r, content)
	if err == nil {
		err = s.dropAdopted(r)
	}
	if err != nil {
		return fmt.Errorf("record the copy of chain %s: %w", r.Chain, noSpace(err))
	}
	return nil
}

// recordCommit replaces the record of a committed upload by r, which has its version. If the same bytes have been
// uploaded again since that version, the record stays staged, because that upload may still be committed.
func (s *Store) recordCommit(ctx context.Context, r record) error {
	release, err := s.acquire(ctx, r.Chain)
	if err != nil {
		return err
	}
	defer release()
	if have, ok := s.find(r.key()); !ok || !have.Staged || have.Base >= r.Base {
		return nil
	}
	if err := s.commitLocked(r, nil); err != nil {
		return fmt.Errorf("record the version of chain %s: %w", r.Chain, noSpace(err))
	}
	return nil
}

// commitLocked makes a copy durable, and adds it to the index. The caller holds the chain's
// semaphore.
func (s *Store) commitLocked(r record, content *draft) error {
	if !r.foreign {
		if err := s.unmarkForeign(r); err != nil {
			return err
		}
	}
	encoded, err := r.encode()
	if err != nil {
		return err
	}
	if r.small = s.belongsInSmall(r, content); r.small {
		err = s.commitSmall(r, encoded, content)
	} else {
		err = s.commitFiles(r, encoded, content)
	}
	if err == nil {
		s.set(r)
	}
	return err
}

// commitFiles stores a copy in its chain's directory: first the content gets its name (nil = it
// has it already), then the record. Neither is visible before it is synced.
func (s *Store) commitFiles(r record, encoded []byte, d *draft) (err error) {
	if err := s.makeChainDir(r.Chain); err != nil {
		return err
	}
	var content *os.File
	switch {
	case d == nil:
	case d.inMemory():
		if content, err = writeTemp(s.blobPath(r.Chain, r.SHA256), d.bytes); err != nil {
			return err
		}
		defer discard(content)
	default:
		content = d.file
	}
	recordFile, err := writeTemp(s.recordPath(r), encoded)
	if err != nil {
		return err
	}
	defer discard(recordFile)
	syncs := []func() error{recordFile.Sync, s.syncChains}
	if content != nil {
		syncs = append(syncs, func() error { return syncOrRemove(content) })
	}
	if err := inParallel(syncs...); err != nil {
		return err
	}
	if content != nil {
		if err := os.Rename(content.Name(), s.blobPath(r.Chain, r.SHA256)); err != nil {
			return err
		}
	}
	if r.SHA256 != "" {
		if info, err := os.Stat(s.blobPath(r.Chain, r.SHA256)); err != nil {
			return err
		} else if info.Size() != r.Size {
			return fmt.Errorf("%s has %d bytes, not %d", s.blobPath(r.Chain, r.SHA256), info.Size(), r.Size)
		}
	}
	if err := os.Rename(recordFile.Name(), s.recordPath(r)); err != nil {
		return err
	}
	return syncDir(s.chainDir(r.Chain))
}

// syncOrRemove syncs a file, and removes it if that fails. After a failed sync, the system
// may still show bytes that are not on disk, and report success for the next sync.
func syncOrRemove(f *os.File) error {
	err := f.Sync()
	if err != nil {
		os.Remove(f.Name())
	}
	return err
}

// Drop removes the copy that Held listed as c. A copy that has been stored again since, or
// that has another epoch, stays (docs/internals/rules.md#s4).
func (s *Store) Drop(ctx context.Context, c holder.Copy) error {
	release, err := s.acquire(ctx, c.Chain)
	if err != nil {
		return err
	}
	defer release()
	i := slices.IndexFunc(s.of(c.Chain), func(r record) bool { return r.copy() == c })
	if i < 0 {
		return nil
	}
	if err := s.dropLocked(s.of(c.Chain)[i]); err != nil {
		return fmt.Errorf("drop epoch %d of chain %s: %w", c.Epoch, c.Chain, err)
	}
	return nil
}

// dropLocked removes a record. It also removes the content if no other record refers to it
// and there is no writer in the directory.
func (s *Store) dropLocked(r record) error {
	if err := s.removeRecord(r); err != nil || r.small {
		return err
	}
	return s.tidyChain(s.chainDir(r.Chain), r.Chain, true)
}

// removeRecord removes a record from the disk and the index.
func (s *Store) removeRecord(r record) error {
	if r.small {
		return s.removeSmall(r)
	}
	if err := ignoreMissing(os.Remove(s.recordPath(r))); err != nil {
		return err
	}
	s.remove(r.key())
	return ignoreMissing(syncDir(s.chainDir(r.Chain)))
}
