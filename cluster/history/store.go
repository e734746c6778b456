package history

import (
	"cmp"
	"context"
	"hash/crc64"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

// SizeDefault is the default size limit.
const SizeDefault = 1 << 30

const (
	changesPerBlock = 1024 // changes after which a block is written
	queuedBlocksMax = 64   // blocks that wait for a slow disk; more are dropped
	filesAtSizeMax  = 16   // files are deleted as a whole, so each holds this fraction of SizeMax

	// writeTimeout is how long anybody waits for the disk. It may hang, and that must not keep the
	// node from stopping.
	writeTimeout = 5 * time.Second
)

// Config configures a Store.
type Config struct {
	SizeMax int64                   // bytes of all files; default SizeDefault
	Gate    func(what string) error // called before each write, if set
	Logger  hclog.Logger
}

// Store is the history of one node.
type Store struct {
	cfg        Config
	blockReady chan struct{} // size 1: a block waits to be written
	gapFound   chan struct{} // size 1: there may be a new gap
	writeLock  chan struct{} // size 1: held while files are written

	mu               sync.Mutex
	blocks           []*block // oldest first; only the last one may change, and only until it is closed
	lastIndex        uint64   // index of the last entry that was added
	hasDeletedOldest bool     // old blocks have been deleted

	// The semaphore writeLock guards the fields below.
	dir             string
	files           []*file // oldest first; the last one is written to
	lastWriteFailed bool    // the last write failed
}

// span says which part of the log a block covers.
type span struct {
	After, Until   uint64 // log indexes: After < index <= Until
	Base, Revision uint64 // revisions before and after the block
	First, Last    int64  // lowest and highest wall time, in milliseconds
	Lineage        uint64 // a hash of the lineage
	Kinds          fsm.Changed
}

// block is a run of consecutive history entries. They stay in memory until the block is written.
type block struct {
	span
	entries     []*fsm.Entry
	changeCount int
	closed      bool

	file       *file // nil = not written yet
	fileOffset int64 // position of the data in the file
	size       int   // bytes of the data
	checksum   uint32
}

// New returns an empty store, which keeps its blocks in memory until Open.
func New(cfg Config) *Store {
	cfg.SizeMax = cmp.Or(cfg.SizeMax, SizeDefault)
	if cfg.Gate == nil {
		cfg.Gate = func(string) error { return nil }
	}
	return &Store{
		cfg: cfg, blockReady: make(chan struct{}, 1), gapFound: make(chan struct{}, 1), writeLock: make(chan struct{}, 1),
	}
}

// Add appends what an entry has changed. It ignores entries that it has already.
func (s *Store) Add(e *fsm.Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.Index <= s.lastIndex {
		return
	}
	b := s.lastBlock()
	lineage := crc64.Checksum([]byte(e.Lineage), crc64.MakeTable(crc64.ECMA))
	if b == nil || b.closed || b.changeCount >= changesPerBlock || b.Lineage != lineage || e.After > s.lastIndex {
		s.closeLastBlock()
		b = &block{span: span{After: s.lastIndex, Base: uint64(e.Base), Lineage: lineage}}
		if e.After > s.lastIndex {
			b.After = e.After
			chans.Signal(s.gapFound)
		}
		s.blocks = append(s.blocks, b)
	}
	s.lastIndex = e.Index
	b.Until = e.Index
	b.Revision = uint64(e.Revision)
	if !e.Wall.IsZero() {
		ms := e.Wall.UnixMilli()
		b.First, b.Last = min(cmp.Or(b.First, ms), ms), max(b.Last, ms)
	}
	if !e.Empty() {
		b.entries = append(b.entries, e)
		b.changeCount += e.Changes()
		b.Kinds |= e.Kinds()
	}
}

// lastBlock returns the newest block, or nil.
func (s *Store) lastBlock() *block {
	if len(s.blocks) == 0 {
		return nil
	}
	return s.blocks[len(s.blocks)-1]
}

// closeLastBlock ends the block that is being filled, so that it can be written.
func (s *Store) closeLastBlock() {
	b := s.lastBlock()
	if b == nil || b.closed {
		return
	}
	b.closed = true
	waiting := 0
	for i := len(s.blocks) - 1; i >= 0 && s.blocks[i].file == nil; i-- {
		waiting++
	}
	if waiting > queuedBlocksMax { // the disk is too slow: leave a gap
		s.blocks = s.blocks[:len(s.blocks)-1]
		chans.Signal(s.gapFound)
	}
	chans.Signal(s.blockReady)
}

// Run writes blocks until ctx ends, and then writes the remaining ones.
func (s *Store) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			s.Sync()
			return nil
		case <-s.blockReady:
			s.withWriteLock(s.writeClosedBlocks)
		}
	}
}

// Sync returns when everything added before is on disk, or cannot be written.
func (s *Store) Sync() {
	s.withWriteLock(func() {
		s.mu.Lock()
		s.closeLastBlock()
		s.mu.Unlock()
		s.writeClosedBlocks()
		if n := len(s.files); n > 0 {
			s.logWriteResult(s.files[n-1].Sync())
		}
	})
}

// withWriteLock calls write with exclusive access to the files. It returns false if that takes longer than
// writeTimeout; the call then continues in the background.
func (s *Store) withWriteLock(write func()) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.writeLock <- struct{}{}
		defer func() { <-s.writeLock }()
		write()
	}()
	timer := time.NewTimer(writeTimeout)
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
		return false
	}
}

// writeClosedBlocks writes all closed blocks that are still in memory to disk.
func (s *Store) writeClosedBlocks() {
	for {
		s.mu.Lock()
		i := slices.IndexFunc(s.blocks, func(b *block) bool { return b.file == nil && b.closed })
		if i < 0 || s.dir == "" {
			s.mu.Unlock()
			return
		}
		b := s.blocks[i]
		s.mu.Unlock()
		written, err := s.write(b)
		s.logWriteResult(err)
		s.mu.Lock()
		i = slices.Index(s.blocks, b)
		if err != nil {
			s.blocks = slices.Delete(slices.Clone(s.blocks), i, i+1)
			chans.Signal(s.gapFound)
		} else {
			s.blocks[i] = written
		}
		s.mu.Unlock()
		s.deleteOldestFiles()
	}
}

// logWriteResult logs when writes begin to fail, and when they succeed again.
func (s *Store) logWriteResult(err error) {
	switch {
	case err != nil && !s.lastWriteFailed:
		s.cfg.Logger.Warn("cannot write the history: decisions and acts of this time may be missing from answers of this node", "error", err)
	case err == nil && s.lastWriteFailed:
		s.cfg.Logger.Info("the history is written again")
	}
	s.lastWriteFailed = err != nil
}

// Walk calls the callbacks of w with the selected entries and the gaps between them, newest first.
func (s *Store) Walk(w fsm.Walk) {
	s.mu.Lock()
	blocks := slices.Clone(s.blocks)
	if n := len(blocks); n > 0 && !blocks[n-1].closed {
		open := *blocks[n-1]
		blocks[n-1] = &open
	}
	s.mu.Unlock()
	newer := &block{span: span{After: ^uint64(0)}}
	for i := len(blocks) - 1; i >= 0; i-- {
		b := blocks[i]
		if b.After >= newer.After {
			continue // a newer block covers all entries of this one
		}
		if i < len(blocks)-1 && (b.Until < newer.After || b.Lineage != newer.Lineage) && !w.Gap(gapBetween(b, newer)) {
			return
		}
		if !w.Since.IsZero() && b.Last <= w.Since.UnixMilli() {
			return
		}
		if b.matches(&w) {
			entries, err := b.loadEntries(w.Words)
			if err != nil {
				s.cfg.Logger.Warn("a block of the history is damaged", "error", err)
				start := block{span: span{Until: b.After, Revision: b.Base, Last: b.First}}
				end := block{span: span{After: b.Until, Base: b.Revision, First: b.Last}}
				if !w.Gap(gapBetween(&start, &end)) {
					return
				}
			}
			for _, e := range slices.Backward(entries) {
				if e.Index <= newer.After && (!e.Wall.After(w.Since) && !w.Since.IsZero() || !w.Entry(e)) {
					return
				}
			}
		}
		newer = b
	}
	if newer.After > 0 {
		w.Gap(gapBetween(&block{}, newer))
	}
}

// gapBetween returns the gap between two blocks.
func gapBetween(older, newer *block) fsm.Gap {
	g := fsm.Gap{
		After: older.Until, Until: newer.After, Base: placement.Revision(older.Revision), Revision: placement.Revision(newer.Base),
		LineageChanged: older.Until >= newer.After,
	}
	if older.Last > 0 {
		g.Began = time.UnixMilli(older.Last).UTC()
	}
	if newer.First > 0 {
		g.Ended = time.UnixMilli(newer.First).UTC()
	}
	return g
}

// matches reports whether the block may have entries that the walk selects.
func (b *block) matches(w *fsm.Walk) bool {
	return (w.Kind == 0 || b.Kinds&w.Kind != 0) &&
		(w.Until.IsZero() || b.First <= w.Until.UnixMilli()) &&
		(w.Below == 0 || b.Base < uint64(w.Below))
}
