package filestore

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/diskerr"
)

// DefaultReserve returns how many bytes content leaves free by default on a volume of that
// size: 5 %, but at least 1 GiB.
func DefaultReserve(totalBytes int64) int64 { return max(1<<30, totalBytes/20) }

// Free returns the free bytes on the content volume above the reserve. It is negative if
// the reserve is used.
func (s *Store) Free() (freeBytes int64, err error) {
	free, reserve, err := s.Space()
	return free - reserve, err
}

// Space returns the free bytes on the content volume and the reserve, as needed for
// holder.Config.Space. Space that deleted copies have left in the shared file counts as free.
func (s *Store) Space() (freeBytes, reserveBytes int64, err error) { return s.spaceFor(0) }

// spaceFor is Space for a content of that size. Only small ones can use the free pages of the shared
// file. These may be too scattered, and then the file grows. So they do not count once the reserve is
// reached, and MakeRoom returns them to the volume. Where it cannot, they count up to half of it.
func (s *Store) spaceFor(sizeBytes int64) (freeBytes, reserveBytes int64, err error) {
	free, reserve, err := s.volume()
	if err == nil && sizeBytes <= SmallBytes && (free >= reserve || s.noHoles.Load() && free >= reserve/2) {
		free += s.small.Spare()
	}
	return free, reserve, err
}

// volume returns the free bytes as the volume reports them, and the reserve for its present size.
func (s *Store) volume() (freeBytes, reserveBytes int64, err error) {
	free, total, err := s.cfg.Volume()
	if err != nil {
		return 0, 0, fmt.Errorf("measure the content volume at %s: %w", s.dir, err)
	}
	if s.cfg.Reserve == 0 {
		return free, s.cfg.ReserveOf(total), nil
	}
	return free, s.cfg.Reserve, nil
}

// spaceClaim is space that a writer is going to use, so that concurrent writers do not
// count on the same space. Bytes that have been written are no longer claimed, since the
// volume reports them as used.
type spaceClaim struct {
	store *Store
	left  int64
}

// claimSpace claims n bytes above the disk reserve, or returns holder.ErrNoSpace. The
// caller releases the claim.
func (s *Store) claimSpace(n int64) (*spaceClaim, error) {
	free, reserve, err := s.spaceFor(n)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if free -= reserve + s.claimed; free < n || free < 0 {
		return nil, fmt.Errorf("%w: %d bytes are needed and %d are free above the reserve of %d; free some on the volume of %s or lower --disk-reserve",
			holder.ErrNoSpace, n, max(free, 0), reserve, s.dir)
	}
	s.claimed += n
	return &spaceClaim{s, n}, nil
}

// use reduces the claim by n bytes.
func (b *spaceClaim) use(n int64) {
	b.store.mu.Lock()
	defer b.store.mu.Unlock()
	n = min(n, b.left)
	b.left -= n
	b.store.claimed -= n
}

func (b *spaceClaim) release() { b.use(b.left) }

// noSpace wraps the system's errors for a full disk with holder.ErrNoSpace.
func noSpace(err error) error {
	if diskerr.Full(err) {
		return fmt.Errorf("%w: %w", holder.ErrNoSpace, err)
	}
	return err
}
