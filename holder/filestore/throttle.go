package filestore

import (
	"crypto/sha256"
	"hash"
	"runtime"
	"sync/atomic"
)

const (
	// throttledBytes is the size from which a piece of content waits for its turn. Smaller
	// contents go first.
	throttledBytes = 16 << 10
	// syncsMax is how many large files are synced at once. The log's syncs on the same disk wait
	// for up to syncBytes of each.
	syncsMax = 2
	// Above unsyncedMax bytes in all files together, each file is synced more often. Otherwise
	// gigabytes pile up, and the system writes them all at once.
	unsyncedMax = 4 * syncBytes
)

// throttle keeps any number of large transfers from taking all processors and filling the
// disk's queue. The node would miss heartbeats and probes, and count as sick. A turn never
// includes the network, so a slow peer delays nobody else.
type throttle struct {
	hashes, writes, syncs turns
	unsynced              *atomic.Int64 // bytes for which no sync has been started
}

func newThrottle() *throttle {
	half := max(runtime.GOMAXPROCS(0)/2, 1)
	return &throttle{hashes: newTurns(half), writes: newTurns(half), syncs: newTurns(syncsMax), unsynced: new(atomic.Int64)}
}

// background returns a throttle with the same turns, for work that no user waits for.
func (t *throttle) background() *throttle {
	return &throttle{hashes: t.hashes.background(), writes: t.writes.background(), syncs: t.syncs.background(), unsynced: t.unsynced}
}

// turns are semaphores, all of which a piece of work needs.
type turns []chan struct{}

func newTurns(n int) turns { return turns{make(chan struct{}, n)} }

// background puts a queue of its own before t. Those who use t directly pass all who wait there.
// The head of that queue waits in line with them, so it never starves.
func (t turns) background() turns { return append(newTurns(cap(t[0])), t...) }

// do runs work. Unless it is about few bytes, it first waits for a turn.
func (t turns) do(bytes int, work func()) {
	if bytes < throttledBytes || len(t) == 0 {
		work()
		return
	}
	t[0] <- struct{}{}
	defer func() { <-t[0] }()
	t[1:].do(bytes, work)
}

// NewHash returns a SHA-256 for content. All hashes of a store together use at most half of the
// processors.
func (s *Store) NewHash() hash.Hash { return s.throttle.newHash() }

func (t *throttle) newHash() hash.Hash { return throttledHash{sha256.New(), t.hashes} }

type throttledHash struct {
	hash.Hash
	turns turns
}

// Write implements io.Writer.
func (h throttledHash) Write(b []byte) (n int, err error) {
	h.turns.do(len(b), func() { n, err = h.Hash.Write(b) })
	return n, err
}
