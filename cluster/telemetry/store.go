package telemetry

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Publishing intervals. In large clusters they are longer; see interval.
const (
	readEvery       = time.Second
	changedEvery    = 2 * time.Second
	unchangedEvery  = 5 * time.Second
	validFor        = 15 * time.Second
	intervalPerNode = 10 * time.Millisecond // minimum interval per node in the cluster: 100 samples a second in total
	nodesMax        = 8192                  // most nodes that a Store tracks
)

// Config configures a Store.
type Config struct {
	// Node is this node.
	Node placement.NodeID
	// Read returns the current readings. It must not block.
	Read func() placement.Sample
	// Incarnation returns the incarnation of this process, or 0 until it is known.
	Incarnation func() placement.Incarnation
	// Broadcast gossips a message, which replaces the last one about the same node. It
	// must not block.
	Broadcast func(about string, message func() []byte)
	// OnReading is called with the averages after each reading.
	OnReading func(placement.Sample)
	// Monotonic returns the time of a monotonic clock.
	Monotonic func() time.Duration
}

// Store holds the latest samples of all nodes. Create one with [New].
type Store struct {
	cfg     Config
	mode    cbor.DecMode
	locator *locator

	mu       sync.Mutex // not held while other packages are called
	entries  map[placement.NodeID]entry
	encoded  map[string]bool // the set of stored samples in encoded form, to detect duplicates
	changed  bool            // the samples have changed since the cached table was built
	expires  time.Duration   // nothing expires before this time
	cached   placement.Facts // last result of Facts
	cachedAt time.Duration   // when the cached table was built
}

// entry is the latest sample of one node.
type entry struct {
	stamp   stamp
	sample  placement.Sample
	encoded []byte        // as encoded by its node
	at      time.Duration // when it was published, by this node's clock
}

// New returns an empty Store.
func New(cfg Config) (*Store, error) {
	s := &Store{cfg: cfg, entries: map[placement.NodeID]entry{}, encoded: map[string]bool{}}
	var err error
	if s.mode, err = newLenientDecoder(); err == nil {
		s.locator, err = newLocator(s.mode)
	}
	if err != nil {
		return nil, fmt.Errorf("telemetry: %w", err)
	}
	return s, nil
}

// Run reads and publishes this node's samples until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	own := &publisher{store: s, last: Unknown()}
	for {
		own.read()
		if !beat.Wait(ctx, readEvery) {
			return nil
		}
	}
}

// publisher publishes this node's samples. Only Run uses it.
type publisher struct {
	store  *Store
	smooth smoother
	last   placement.Sample // last published sample
	stamp  stamp            // version of the last published sample
	at     time.Duration    // when the last sample was published
}

// read takes a reading and publishes a sample if one is due.
func (p *publisher) read() {
	s := p.store
	now := s.cfg.Monotonic()
	average := p.smooth.add(s.cfg.Read(), now)
	s.cfg.OnReading(average)
	next := stabilize(p.last, average)
	next.Coordinate = s.locator.stabilize(p.last.Coordinate)
	incarnation := s.cfg.Incarnation()
	pause := unchangedEvery
	if !sameSample(next, p.last) || incarnation != p.stamp.incarnation {
		pause = changedEvery
	}
	// Readings are about readEvery apart, so publish up to half of that early.
	if p.stamp.sequence > 0 && now-p.at < max(pause, s.interval())-readEvery/2 {
		return
	}
	p.last, p.at = next, now
	p.stamp = stamp{incarnation, p.stamp.sequence + 1}
	if encoded, err := encode(s.cfg.Node, p.stamp, next); err == nil { // cannot fail
		s.storeIfNewer(s.cfg.Node, entry{p.stamp, next, encoded, now}, true)
	}
}

// interval returns the minimum publishing interval for the current number of nodes.
func (s *Store) interval() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return interval(len(s.entries))
}

func interval(nodes int) time.Duration {
	return max(changedEvery, time.Duration(nodes)*intervalPerNode)
}

// maxAge returns the maximum age of a sample in a cluster with this many nodes.
func maxAge(nodes int) time.Duration { return max(validFor, 5*interval(nodes)) }

// storeIfNewer stores a sample if it is newer, and forwards it if forward is set.
func (s *Store) storeIfNewer(node placement.NodeID, e entry, forward bool) {
	now := s.cfg.Monotonic()
	s.mu.Lock()
	old, known := s.entries[node]
	if known && !e.stamp.after(old.stamp) || !known && len(s.entries) >= nodesMax ||
		now-e.at > maxAge(len(s.entries)) {
		s.mu.Unlock()
		return
	}
	if !known || !sameSample(old.sample, e.sample) {
		s.changed = true
	} else {
		e.sample = old.sample // keep the pointer, so that unchanged coordinates compare equal
	}
	if len(s.entries) == 0 || e.at+validFor < s.expires {
		s.expires = e.at + validFor
	}
	s.entries[node] = e
	delete(s.encoded, string(old.encoded))
	s.encoded[string(e.encoded)] = true
	s.mu.Unlock()
	if !forward {
		return
	}
	s.cfg.Broadcast(string(node), func() []byte { return message(e.encoded, s.cfg.Monotonic()-e.at) })
}

// Facts returns the current samples. While nothing changes, it returns the same table,
// which can be compared by pointer. It creates a new one at most once per publishing
// interval.
func (s *Store) Facts() placement.Facts {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cfg.Monotonic()
	s.expire(now)
	if !s.changed || s.cached.Samples != nil && now-s.cachedAt < interval(len(s.entries)) {
		return s.cached
	}
	samples := make(map[placement.NodeID]placement.Sample, len(s.entries))
	for node, e := range s.entries {
		samples[node] = e.sample
	}
	s.cached = placement.Facts{Samples: &table{placement.TableOf(samples)}}
	s.changed, s.cachedAt = false, now
	return s.cached
}

// table makes a table comparable by pointer.
type table struct {
	placement.Table[placement.NodeID, placement.Sample]
}

// expire removes samples that are too old.
func (s *Store) expire(now time.Duration) {
	if now <= s.expires {
		return
	}
	limit := maxAge(len(s.entries))
	oldest := now
	for node, e := range s.entries {
		if now-e.at > limit {
			delete(s.entries, node)
			delete(s.encoded, string(e.encoded))
			s.locator.client.ForgetNode(string(node))
			s.changed = true
			continue
		}
		oldest = min(oldest, e.at)
	}
	s.expires = oldest + limit
}

// Receive handles a broadcast message and forwards a newer sample.
func (s *Store) Receive(msg []byte) { s.receive(msg, true) }

// has reports whether a sample is stored already. Gossip brings each one many times, and this costs
// much less than to decode it.
func (s *Store) has(encoded []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.encoded[string(encoded)]
}

func (s *Store) receive(msg []byte, forward bool) {
	encoded, age, err := splitMessage(msg)
	if err != nil || s.has(encoded) {
		return
	}
	node, at, sample, err := decode(s.mode, encoded)
	if err != nil || node == s.cfg.Node { // ignore this node's own samples when gossip returns them
		return
	}
	s.storeIfNewer(node, entry{at, sample, bytes.Clone(encoded), s.cfg.Monotonic() - age}, forward)
}

// State returns all samples, for memberlist's push/pull exchange.
func (s *Store) State() []byte {
	now := s.cfg.Monotonic()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expire(now)
	var packed []byte
	for _, e := range s.entries {
		packed = pack(packed, message(e.encoded, now-e.at))
	}
	return packed
}

// MergeState stores the samples from another node's push/pull exchange. It does not forward them, because every
// node takes part in such exchanges.
func (s *Store) MergeState(packed []byte) {
	unpack(packed, func(msg []byte) { s.receive(msg, false) })
}

// PingPayload returns this node's network coordinate.
func (s *Store) PingPayload() []byte { return s.locator.answer() }

// PingDone handles the round-trip time and payload of a probe.
func (s *Store) PingDone(node string, rtt time.Duration, payload []byte) {
	s.locator.observe(node, rtt, payload)
}
