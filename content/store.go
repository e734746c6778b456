package content

import (
	"context"
	"crypto/sha256"
	"errors"
	"hash"
	"net/http"
	"sync/atomic"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/holder/filestore"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

// errNotOpen is returned by all calls before the filestore is open.
var errNotOpen = errors.New("the content directory is not open yet")

// Store wraps the filestore of a node. The node is created and its API answers before the
// content directory is open; until then, every call fails.
type Store struct {
	open  atomic.Pointer[filestore.Store]
	lost  chan struct{} // size 1
	free  atomic.Int64  // last measured bytes above the reserve; -1 = unknown
	short atomic.Bool   // the reserve was reached then
}

var (
	_ holder.Prover  = (*Store)(nil)
	_ holder.Lister  = (*Store)(nil)
	_ holder.Watcher = (*Store)(nil)
)

// NewStore returns a store that is not open yet.
func NewStore() *Store {
	s := &Store{lost: make(chan struct{}, 1)}
	s.free.Store(-1)
	return s
}

// SetOpen makes an open filestore available.
func (s *Store) SetOpen(fs *filestore.Store) { s.open.Store(fs) }

// Filestore returns the open filestore.
func (s *Store) Filestore() (*filestore.Store, error) {
	if fs := s.open.Load(); fs != nil {
		return fs, nil
	}
	return nil, errNotOpen
}

// newHash returns a SHA-256 that takes turns with those of the filestore, if that is open.
func (s *Store) newHash() hash.Hash {
	if fs := s.open.Load(); fs != nil {
		return fs.NewHash()
	}
	return sha256.New()
}

// Pull implements holder.Runner.
func (s *Store) Pull(ctx context.Context, a holder.Assignment) error {
	fs, err := s.Filestore()
	if err != nil {
		return err
	}
	return fs.Pull(ctx, a)
}

// Drop implements holder.Runner.
func (s *Store) Drop(ctx context.Context, c holder.Copy) error {
	fs, err := s.Filestore()
	if err != nil {
		return err
	}
	return fs.Drop(ctx, c)
}

// Prove implements holder.Prover.
func (s *Store) Prove(ctx context.Context, c holder.Copy, successor placement.Source) error {
	fs, err := s.Filestore()
	if err != nil {
		return err
	}
	return fs.Prove(ctx, c, successor)
}

// Held implements holder.Runner.
func (s *Store) Held(ctx context.Context) ([]holder.Copy, error) {
	fs, err := s.Filestore()
	if err != nil {
		return nil, err
	}
	return fs.Held(ctx)
}

// HeldOf implements holder.Lister.
func (s *Store) HeldOf(ctx context.Context, chain placement.ChainID) ([]holder.Copy, error) {
	fs, err := s.Filestore()
	if err != nil {
		return nil, err
	}
	return fs.HeldOf(ctx, chain)
}

// Lost implements holder.Watcher.
func (s *Store) Lost() <-chan struct{} { return s.lost }

// NoteLoss is the filestore.Config.Lost of the filestore.
func (s *Store) NoteLoss() {
	chans.Signal(s.lost)
}

// Space returns the free bytes of the volume, and how many of them content must leave
// free. If that reserve is reached, kept versions give way first. If the answer to that has
// changed since the last call, the holder loop is woken, so that it reports it.
func (s *Store) Space() (freeBytes, reserveBytes int64, err error) {
	fs, err := s.Filestore()
	if err != nil {
		return 0, 0, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), stallTimeout)
	defer cancel()
	_ = fs.MakeRoom(ctx, 0) // if it fails, the node reports that it has no space
	freeBytes, reserveBytes, err = fs.Space()
	above := max(freeBytes-reserveBytes, 0)
	if err != nil {
		above = -1
	} else if short := freeBytes < reserveBytes; s.short.Swap(short) != short {
		s.NoteLoss()
	}
	s.free.Store(above)
	return freeBytes, reserveBytes, err
}

// FreeBytes returns the bytes above the reserve at the last call of Space, or -1 if
// unknown. It does not block.
func (s *Store) FreeBytes() int64 { return s.free.Load() }

// Check returns an error if the volume cannot be written or read. A store that is not
// open yet counts as healthy.
func (s *Store) Check() error {
	fs, err := s.Filestore()
	if err != nil {
		return nil //nolint:nilerr // reported when it is opened
	}
	return fs.CheckDisk()
}

// ServeHTTP serves requests of other nodes once the filestore is open.
func (s *Store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	fs, err := s.Filestore()
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fs.Handler().ServeHTTP(w, r)
}
