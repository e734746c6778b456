package filestore

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// giveWayMax is how many small copies give way at once. They share a transaction.
const giveWayMax = 256

// MakeRoom deletes copies of Config.Expendable until sizeBytes are free above the reserve, or none
// is left. It deletes none for a content that would not fit anyway (docs/SAFETY.md#s29).
func (s *Store) MakeRoom(ctx context.Context, sizeBytes int64) error {
	if short, err := s.shortage(sizeBytes); short <= 0 || s.cfg.Expendable == nil {
		return err
	}
	select {
	case s.givingWay <- struct{}{}:
		defer func() { <-s.givingWay }()
	case <-ctx.Done():
		return ctx.Err()
	}
	large, small, total := s.expendable()
	for first := true; len(large)+len(small) > 0; first = false {
		short, err := s.shortage(sizeBytes)
		if short <= 0 || first && sizeBytes > 0 && short > total {
			return err
		}
		var next []record
		if len(large) > 0 { // they go first, because their space is free at once
			next, large = large[:1], large[1:]
		} else {
			n := min(len(small), giveWayMax)
			next, small = small[:n], small[n:]
		}
		if err := s.giveWay(ctx, next); err != nil {
			return fmt.Errorf("delete kept versions to make room: %w", err)
		}
	}
	return nil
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
	free, err := s.Free()
	if err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return sizeBytes + s.claimed - free, nil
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

// giveWay deletes copies, either all small or all large, and returns their space to the volume.
func (s *Store) giveWay(ctx context.Context, copies []record) error {
	defer s.cfg.Lost()
	s.log.Warn("deleting kept versions early, because their space is needed", "copies", len(copies), "first_chain", copies[0].Chain)
	drops := make([]func() error, len(copies))
	for i, r := range copies {
		drops[i] = func() error { return s.Drop(ctx, r.copy()) }
	}
	err := inParallel(drops...)
	if copies[0].small {
		err = errors.Join(err, s.small.Compact(ctx))
	}
	return err
}
