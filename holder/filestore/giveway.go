package filestore

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Small copies that give way together share a transaction, which needs room for the pages that it
// changes.
const (
	giveWayMax      = 256
	giveWayBytesMax = 512 << 10
)

// MakeRoom tries to have sizeBytes free above the reserve. It returns the free pages of the shared file
// to the volume, and then deletes copies of Config.Expendable until that is reached, or none is left.
// It deletes none for a content that would not fit anyway (docs/internals/rules.md#s29).
func (s *Store) MakeRoom(ctx context.Context, sizeBytes int64) error {
	if short, err := s.shortage(sizeBytes); short <= 0 {
		return err
	}
	select {
	case s.givingWay <- struct{}{}:
		defer func() { <-s.givingWay }()
	case <-ctx.Done():
		return ctx.Err()
	}
	_ = s.shrinkSmall(ctx) // large copies may still give way
	short, err := s.shortage(sizeBytes)
	if short <= 0 || s.cfg.Expendable == nil {
		return err
	}
	large, small, total := s.expendable()
	if sizeBytes > 0 && short > total {
		return nil
	}
	for short > 0 && len(large)+len(small) > 0 {
		var failed error
		if len(large) > 0 { // they go first, because fewer chains lose a version
			failed, large = s.giveWay(ctx, large[:1]), large[1:]
		} else if small, failed = s.giveWaySmall(ctx, small, short); failed == nil {
			failed = s.shrinkSmall(ctx)
		}
		before := short
		if short, err = s.shortage(sizeBytes); failed != nil && short >= before {
			return fmt.Errorf("delete kept versions to make room: %w; if even that finds no space, free 1 MiB on the volume of %s", failed, s.dir)
		}
	}
	return err
}

// shrinkSmall returns the free pages of the shared file to the volume. If the file system has no holes,
// that takes a second file, and many free pages.
func (s *Store) shrinkSmall(ctx context.Context) error {
	if !s.noHoles.Load() {
		if err := s.small.Trim(); !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
		s.noHoles.Store(true)
	}
	return s.small.Compact(ctx)
}

// claimRoom is claimSpace, after expendable copies have given way if that is necessary.
func (s *Store) claimRoom(ctx context.Context, sizeBytes int64) (*spaceClaim, error) {
	for {
		claim, err := s.claimSpace(sizeBytes)
		if !errors.Is(err, holder.ErrNoSpace) {
			return claim, err
		}
		if err := s.MakeRoom(ctx, sizeBytes); err != nil {
			return nil, noSpace(err)
		}
		if short, failed := s.shortage(sizeBytes); short > 0 || failed != nil {
			return nil, err
		}
	}
}

// shortage returns how many bytes are missing for a content of that size.
func (s *Store) shortage(sizeBytes int64) (int64, error) {
	free, reserve, err := s.spaceFor(sizeBytes)
	if err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return sizeBytes + s.claimed + reserve - free, nil
}

// expendable returns the copies that may give way, and at most how much space they take.
func (s *Store) expendable() (large, small []record, totalBytes int64) {
	const overhead = 16 << 10 // a directory and a record, or partly used pages
	s.cfg.Expendable(func(k placement.Kept) bool {
		switch r, here := s.find(key{k.Chain, k.Epoch, k.SHA256}); {
		case !here || r.foreign:
		case r.small:
			small, totalBytes = append(small, r), totalBytes+2*r.Size+overhead
		default:
			large, totalBytes = append(large, r), totalBytes+r.Size+overhead
		}
		return true
	})
	return large, small, totalBytes
}

// giveWaySmall deletes the first copies of a list until they add up to wantBytes, and returns the rest.
func (s *Store) giveWaySmall(ctx context.Context, copies []record, wantBytes int64) (rest []record, err error) {
	const recordBytes = 256
	wantBytes = max(wantBytes, SmallBytes) // fewer may not free a page
	for wantBytes > 0 && len(copies) > 0 && err == nil {
		n, bytes := 0, int64(0)
		for ; n < min(len(copies), giveWayMax) && bytes < min(wantBytes, giveWayBytesMax); n++ {
			bytes += copies[n].Size + recordBytes
		}
		err = s.giveWay(ctx, copies[:n])
		copies, wantBytes = copies[n:], wantBytes-bytes
	}
	return copies, err
}

// giveWay deletes copies.
func (s *Store) giveWay(ctx context.Context, copies []record) error {
	defer s.cfg.Lost()
	s.log.Warn("deleting kept versions early, because their space is needed", "copies", len(copies), "first_chain", copies[0].Chain)
	drops := make([]func() error, len(copies))
	for i, r := range copies {
		drops[i] = func() error { return s.Drop(ctx, r.copy()) }
	}
	err := inParallel(drops...)
	if errors.Is(err, holder.ErrNoSpace) { // one at a time needs less room, and each makes some for the next
		for _, drop := range drops {
			if drop() == nil {
				_ = s.shrinkSmall(ctx) // the caller tries again
			}
		}
		err = inParallel(drops...)
	}
	return err
}
