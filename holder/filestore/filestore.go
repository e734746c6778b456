package filestore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/holder/filestore/internal/kvfile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Fetcher reads content from other nodes, and lets them prove that they have it.
type Fetcher interface {
	// Fetch returns the bytes of a version from the given offset on, and its total size.
	// Reading the body fails when ctx ends.
	Fetch(ctx context.Context, src placement.Source, chain placement.ChainID, sha256 string, offsetBytes int64) (body io.ReadCloser, sizeBytes int64, err error)
	// Prove returns the SHA-256, in hexadecimal, of salt followed by the bytes of that
	// version, which the other node reads from its disk. It returns "" if the other node
	// does not have that version. It calls alive each time it receives data, which shows
	// that the other node is still working.
	Prove(ctx context.Context, src placement.Source, chain placement.ChainID, sha256 string, salt []byte, alive func()) (proof string, err error)
}

// Config configures a [Store]. Every field has a default.
type Config struct {
	// Fetch reads from other nodes. nil = only local copies can be made.
	Fetch Fetcher
	// Accept reports whether this node may store an upload for the chain under that epoch,
	// and returns the node's incarnation. nil = uploads are refused.
	Accept func(chain placement.ChainID, epoch placement.Epoch) (placement.Incarnation, error)
	// Cluster returns the ids of the node's cluster: the one under which it makes copies, then earlier ones
	// whose copies are its own, too. It returns none before the node has joined a cluster. Copies
	// made by any other cluster are listed as foreign. nil = no copy becomes foreign.
	Cluster func() []string
	// ShareSmall reports whether new copies of up to [SmallBytes] go into the shared file. It
	// must be false while the node may return to a build that does not read it. nil = never.
	ShareSmall func() bool
	// Lost is called after damaged or expendable copies have been removed, and must not block.
	// nil = not needed.
	Lost func()
	// Expendable calls visit for the copies that may be deleted when their space is needed, until
	// visit returns false. nil = there are none.
	Expendable func(visit func(placement.Kept) bool)
	// Reserve is how many bytes of the volume content must leave free. 0 = ask ReserveOf.
	Reserve int64
	// ReserveOf returns the reserve for the present size of the volume. Default: DefaultReserve.
	ReserveOf func(totalBytes int64) int64
	// Volume measures the content volume. Default: ask the operating system.
	Volume func() (freeBytes, totalBytes int64, err error)
	// StallAfter is how long a source or an uploading client may send nothing before it is
	// dropped. Default 30 s.
	StallAfter time.Duration
	// ScrubEvery is the time between two checks of the hashes of all files. ScrubRate
	// limits the reading, in bytes per second: a higher rate finds damage sooner, and loads
	// the disk more. Defaults 24 h and 10 MiB.
	ScrubEvery time.Duration
	ScrubRate  int64
	// PartKeep is how long unfinished pulls that are not resumed are kept, and content
	// without a record. Default 1 h.
	PartKeep time.Duration
	// Logger receives what is set aside. Default: no log.
	Logger *slog.Logger
}

func (c Config) withDefaults(dir string) (Config, error) {
	if c.Volume == nil {
		c.Volume = func() (int64, int64, error) { return volumeOf(dir) }
	}
	if c.ShareSmall == nil {
		c.ShareSmall = func() bool { return false }
	}
	if c.Lost == nil {
		c.Lost = func() {}
	}
	if c.Reserve < 0 || c.StallAfter < 0 || c.ScrubEvery < 0 || c.ScrubRate < 0 || c.PartKeep < 0 {
		return c, errors.New("filestore: Reserve, StallAfter, ScrubEvery, ScrubRate and PartKeep must not be negative")
	}
	if c.ReserveOf == nil {
		c.ReserveOf = DefaultReserve
	}
	if c.StallAfter == 0 {
		c.StallAfter = 30 * time.Second
	}
	if c.ScrubEvery == 0 {
		c.ScrubEvery = 24 * time.Hour
	}
	if c.ScrubRate == 0 {
		c.ScrubRate = 10 << 20
	}
	if c.PartKeep == 0 {
		c.PartKeep = time.Hour
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c, nil
}

// Store keeps copies in one directory. It is a holder.Runner.
type Store struct {
	cfg     Config
	dir     string
	chains  string
	log     *slog.Logger
	lock    *os.File
	small   *kvfile.DB // the file that small contents share
	handler http.Handler
	// stripes serialize changes to a chain's directory. Each is a channel with one slot, so
	// that a caller can stop waiting when its context ends.
	stripes [1024]chan struct{}
	// scrubRequests are contents that Run should check soon, because reading them failed.
	scrubRequests chan blobName
	throttle      *throttle
	pullThrottle  *throttle // lets uploads go first
	chainsSync    sharedSync
	failedRepair  atomic.Pointer[failure] // the last one of small
	proofs        chan struct{}           // one slot per proof that is running
	givingWay     chan struct{}           // one slot, for MakeRoom
	noHoles       atomic.Bool             // small cannot be trimmed

	mu      sync.Mutex // never held across I/O
	records map[placement.ChainID][]record
	tickets map[key]map[string]bool   // of uploads that may still be abandoned
	writers map[placement.ChainID]int // number of writers in a directory
	pulling map[blobName]bool         // part files that are being written
	claimed int64                     // bytes that writers are going to write
	// challenges are those that successors have not answered yet.
	challenges map[key]*challenge

	origin originState
}

type blobName struct {
	chain placement.ChainID
	sha   string
}

var _ holder.Prover = (*Store)(nil)

// Open opens the store in dir and creates it if necessary. It removes unfinished writes and
// sets damaged files aside. The caller closes the store.
func Open(dir string, cfg Config) (*Store, error) {
	chains := filepath.Join(dir, chainsName)
	if err := makeDirs(chains); err != nil {
		return nil, fmt.Errorf("make the content directory: %w", err)
	}
	cfg, err := cfg.withDefaults(dir)
	if err != nil {
		return nil, err
	}
	lock, err := lockFile(filepath.Join(dir, "LOCK"))
	if err != nil {
		return nil, fmt.Errorf("open the content directory: %w", err)
	}
	s := &Store{
		cfg: cfg, dir: dir, chains: chains, log: cfg.Logger, lock: lock,
		records: map[placement.ChainID][]record{},
		tickets: map[key]map[string]bool{},
		writers: map[placement.ChainID]int{},
		pulling: map[blobName]bool{},

		throttle: newThrottle(), scrubRequests: make(chan blobName, scrubRequestsMax),
		proofs: make(chan struct{}, proofsMax), challenges: map[key]*challenge{}, givingWay: make(chan struct{}, 1),
	}
	s.handler, s.pullThrottle = s.routes(), s.throttle.background()
	for i := range s.stripes {
		s.stripes[i] = make(chan struct{}, 1)
	}
	err = errors.Join(syncDir(dir), syncDir(chains), s.scan(), s.openSmall())
	if err == nil {
		err = s.openOrigin()
	}
	if err != nil {
		s.Close()
		return nil, fmt.Errorf("read the content directory %s: %w", dir, err)
	}
	return s, nil
}

// Close unlocks the directory. The caller makes sure that no call is running.
func (s *Store) Close() (err error) {
	if s.small != nil {
		err = s.small.Close()
	}
	return errors.Join(err, s.lock.Close())
}

// Held lists the copies whose record and bytes are on disk. A copy whose files have
// vanished, or whose size has changed, is not held.
func (s *Store) Held(ctx context.Context) ([]holder.Copy, error) {
	if err := s.prepareListing(ctx); err != nil {
		return nil, err
	}
	return s.held(ctx, s.all())
}

// HeldOf implements holder.Lister.
func (s *Store) HeldOf(ctx context.Context, chain placement.ChainID) ([]holder.Copy, error) {
	if err := s.prepareListing(ctx); err != nil {
		return nil, err
	}
	return s.held(ctx, s.of(chain))
}

// prepareListing returns an error if the index may not be trusted.
func (s *Store) prepareListing(ctx context.Context) error {
	err := s.checkMounted()
	if err == nil {
		err = s.refresh(ctx)
	}
	if err != nil {
		return fmt.Errorf("list the copies held: %w", err)
	}
	return nil
}

// refresh updates the index after the shared file was damaged or the node has changed its cluster.
func (s *Store) refresh(ctx context.Context) error {
	if err := s.checkSmall(ctx); err != nil {
		return err
	}
	return s.updateOrigin()
}

func (s *Store) held(ctx context.Context, records []record) ([]holder.Copy, error) {
	var held []holder.Copy
	for _, r := range records {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		ok, err := s.intact(r)
		if err != nil {
			return nil, fmt.Errorf("list the copies held: %w", err)
		}
		if ok {
			held = append(held, r.copy())
			continue
		}
		if err := s.removeDamaged(ctx, r); err != nil {
			return nil, err
		}
	}
	return held, nil
}

// intact reports whether the files of a copy exist with the right size. An error means that
// the disk cannot be read.
func (s *Store) intact(r record) (bool, error) {
	if r.small {
		return true, nil // see checkSmall
	}
	if _, err := os.Stat(s.recordPath(r)); err != nil {
		return false, ignoreMissing(err)
	}
	if r.SHA256 == "" {
		return true, nil
	}
	info, err := os.Stat(s.blobPath(r.Chain, r.SHA256))
	if err != nil {
		return false, ignoreMissing(err)
	}
	return info.Size() == r.Size, nil
}

func ignoreMissing(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// removeDamaged removes a copy with damaged files from the index. It checks again under the
// chain's semaphore, since the copy may have been dropped or stored again.
func (s *Store) removeDamaged(ctx context.Context, r record) error {
	release, err := s.acquire(ctx, r.Chain)
	if err != nil {
		return err
	}
	defer release()
	now, here := s.find(r.key())
	if !here || now != r {
		return nil
	}
	ok, err := s.intact(r)
	if ok || err != nil {
		return err
	}
	const why = "its record or content is missing or has another size"
	s.log.Error("copy damaged", "chain", r.Chain, "epoch", r.Epoch, "sha256", r.SHA256, "why", why)
	s.remove(r.key())
	if _, err := os.Stat(s.recordPath(r)); err == nil {
		s.setAsideBlob(r.Chain, r.SHA256, why) // the record exists, so the content is damaged
		s.setAsideIfExists(s.recordPath(r), why)
	}
	return nil
}

// setAsideBlob sets aside a blob and the records that refer to it. The caller holds the
// chain's semaphore.
func (s *Store) setAsideBlob(chain placement.ChainID, sha, why string) {
	if first, _ := s.referrer(blobName{chain, sha}); first.small {
		s.setAsideSmallBlob(first.blob(), why)
		return
	}
	for _, r := range s.of(chain) {
		if r.SHA256 == sha {
			s.remove(r.key())
			s.setAsideIfExists(s.recordPath(r), why)
		}
	}
	if sha != "" {
		s.setAsideIfExists(s.blobPath(chain, sha), why)
	}
}

func (s *Store) setAsideIfExists(path, why string) {
	if _, err := os.Lstat(path); err == nil {
		s.setAside(path, why)
	}
}

// CheckDisk writes and reads a small file in the content directory. A full volume is not an
// error here; Space reports it.
//
// The check has to stay fast on a slow disk, so it avoids what may wait for the disk. It
// syncs nothing, since the check of the data directory does that. It neither truncates the
// file, which some file systems flush on close, nor allocates space once the file exists.
// Updating the file's times may still wait while the file system commits its journal, and
// so may any write on a copy-on-write file system.
func (s *Store) CheckDisk() error {
	if err := s.checkMounted(); err != nil {
		return err
	}
	path := filepath.Join(s.dir, "probe")
	want := []byte("the content directory can be written and read\n")
	got := make([]byte, len(want))
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err == nil {
		defer f.Close()
		_, err = f.WriteAt(want, 0)
	}
	if errors.Is(noSpace(err), holder.ErrNoSpace) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("write to the content directory %s: %w; check its permissions and that it is mounted read-write", s.dir, err)
	}
	_, err = f.ReadAt(got, 0)
	if err == nil && !bytes.Equal(got, want) {
		err = errors.New("the bytes read are not those written")
	}
	if err != nil {
		return fmt.Errorf("read the content directory %s: %w", s.dir, err)
	}
	return nil
}
