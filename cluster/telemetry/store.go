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

// Publishing intervals. In large clusters they are longer; see publishInterval.
const (
	readEvery             = time.Second
	publishChangedEvery   = 2 * time.Second
	publishUnchangedEvery = 5 * time.Second
	sampleTTL             = 15 * time.Second
	intervalPerNode       = 10 * time.Millisecond // limits the whole cluster to 100 samples a second
	nodesMax              = 8192                  // most nodes that a Store tracks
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
	cfg         Config
	decoder     cbor.DecMode
	coordinates *coordinateTracker

	mu             sync.Mutex // not held while other packages are called
	entries        map[placement.NodeID]storedSample
	encodedSamples map[string]bool // the set of stored samples in encoded form, to detect duplicates
	cacheStale     bool            // the samples have changed since the cached table was built
	nextExpiry     time.Duration   // nothing expires before this time
	cachedTable    placement.Facts // last result of Facts
	cachedAt       time.Duration   // when the cached table was built
}

// storedSample is the latest sample of one node.
type storedSample struct {
	version     sampleVersion
	sample      placement.Sample
	encoded     []byte        // as encoded by its node
	publishedAt time.Duration // when it was published, by this node's clock
}

// New returns an empty Store.
func New(cfg Config) (*Store, error) {
	s := &Store{cfg: cfg, entries: map[placement.NodeID]storedSample{}, encodedSamples: map[string]bool{}}
	var err error
	if s.decoder, err = newLenientDecoder(); err == nil {
		s.coordinates, err = newCoordinateTracker(s.decoder)
	}
	if err != nil {
		return nil, fmt.Errorf("telemetry: %w", err)
	}
	return s, nil
}

// Run reads and publishes this node's samples until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	own := &publisher{store: s, lastSample: Unknown()}
	for {
		own.readAndPublish()
		if !beat.Wait(ctx, readEvery) {
			return nil
		}
	}
}

// publisher publishes this node's samples. Only Run uses it.
type publisher struct {
	store       *Store
	smoother    smoother
	lastSample  placement.Sample // last published sample
	version     sampleVersion    // version of the last published sample
	publishedAt time.Duration    // when the last sample was published
}

// readAndPublish takes a reading and publishes a sample if one is due.
func (p *publisher) readAndPublish() {
	s := p.store
	now := s.cfg.Monotonic()
	average := p.smoother.add(s.cfg.Read(), now)
	s.cfg.OnReading(average)
	next := sampleToPublish(p.lastSample, average)
	next.Coordinate = s.coordinates.coordinateToPublish(p.lastSample.Coordinate)
	incarnation := s.cfg.Incarnation()
	pause := publishUnchangedEvery
	if !sameSample(next, p.lastSample) || incarnation != p.version.incarnation {
		pause = publishChangedEvery
	}
	// Readings are about readEvery apart, so publish up to half of that early.
	if p.version.sequence > 0 && now-p.publishedAt < max(pause, s.publishInterval())-readEvery/2 {
		return
	}
	p.lastSample, p.publishedAt = next, now
	p.version = sampleVersion{incarnation, p.version.sequence + 1}
	if encoded, err := encode(s.cfg.Node, p.version, next); err == nil { // cannot fail
		s.storeIfNewer(s.cfg.Node, storedSample{p.version, next, encoded, now}, true)
	}
}

// publishInterval returns the minimum publishing interval for the current number of nodes.
func (s *Store) publishInterval() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return publishInterval(len(s.entries))
}

func publishInterval(nodes int) time.Duration {
	return max(publishChangedEvery, time.Duration(nodes)*intervalPerNode)
}

// maxAge returns the maximum age of a sample in a cluster with this many nodes.
func maxAge(nodes int) time.Duration { return max(sampleTTL, 5*publishInterval(nodes)) }

// storeIfNewer stores a sample if it is newer than the node's stored one, and then optionally gossips it on.
func (s *Store) storeIfNewer(node placement.NodeID, e storedSample, forward bool) {
	now := s.cfg.Monotonic()
	s.mu.Lock()
	old, known := s.entries[node]
	if known && !e.version.after(old.version) || !known && len(s.entries) >= nodesMax ||
		now-e.publishedAt > maxAge(len(s.entries)) {
		s.mu.Unlock()
		return
	}
	if !known || !sameSample(old.sample, e.sample) {
		s.cacheStale = true
	} else {
		e.sample = old.sample // keep the pointer, so that unchanged coordinates compare equal
	}
	if len(s.entries) == 0 || e.publishedAt+sampleTTL < s.nextExpiry {
		s.nextExpiry = e.publishedAt + sampleTTL
	}
	s.entries[node] = e
	delete(s.encodedSamples, string(old.encoded))
	s.encodedSamples[string(e.encoded)] = true
	s.mu.Unlock()
	if !forward {
		return
	}
	s.cfg.Broadcast(string(node), func() []byte { return encodeMessage(e.encoded, s.cfg.Monotonic()-e.publishedAt) })
}

// Facts returns the current samples. While nothing changes, it returns the same table,
// which can be compared by pointer. It creates a new one at most once per publishing
// interval.
func (s *Store) Facts() placement.Facts {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cfg.Monotonic()
	s.expire(now)
	if !s.cacheStale || s.cachedTable.Samples != nil && now-s.cachedAt < publishInterval(len(s.entries)) {
		return s.cachedTable
	}
	samples := make(map[placement.NodeID]placement.Sample, len(s.entries))
	for node, e := range s.entries {
		samples[node] = e.sample
	}
	s.cachedTable = placement.Facts{Samples: &sampleTable{placement.TableOf(samples)}}
	s.cacheStale, s.cachedAt = false, now
	return s.cachedTable
}

// sampleTable wraps the samples, so that callers of Facts can detect a change by comparing pointers.
type sampleTable struct {
	placement.Table[placement.NodeID, placement.Sample]
}

// expire removes samples that are too old.
func (s *Store) expire(now time.Duration) {
	if now <= s.nextExpiry {
		return
	}
	limit := maxAge(len(s.entries))
	oldest := now
	for node, e := range s.entries {
		if now-e.publishedAt > limit {
			delete(s.entries, node)
			delete(s.encodedSamples, string(e.encoded))
			s.coordinates.client.ForgetNode(string(node))
			s.cacheStale = true
			continue
		}
		oldest = min(oldest, e.publishedAt)
	}
	s.nextExpiry = oldest + limit
}

// Receive handles a broadcast message and forwards a newer sample.
func (s *Store) Receive(msg []byte) { s.receive(msg, true) }

// hasSample reports whether a sample is already stored. Gossip delivers each sample many times, and this check
// is much cheaper than decoding.
func (s *Store) hasSample(encoded []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.encodedSamples[string(encoded)]
}

func (s *Store) receive(msg []byte, forward bool) {
	encoded, age, err := splitMessage(msg)
	if err != nil || s.hasSample(encoded) {
		return
	}
	node, at, sample, err := decode(s.decoder, encoded)
	if err != nil || node == s.cfg.Node { // ignore this node's own samples when gossip returns them
		return
	}
	s.storeIfNewer(node, storedSample{at, sample, bytes.Clone(encoded), s.cfg.Monotonic() - age}, forward)
}

// State returns all samples, for memberlist's push/pull exchange.
func (s *Store) State() []byte {
	now := s.cfg.Monotonic()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expire(now)
	var packed []byte
	for _, e := range s.entries {
		packed = pack(packed, encodeMessage(e.encoded, now-e.publishedAt))
	}
	return packed
}

// MergeState stores the samples from another node's push/pull exchange. It does not forward them, because every
// node takes part in such exchanges.
func (s *Store) MergeState(packed []byte) {
	unpack(packed, func(msg []byte) { s.receive(msg, false) })
}

// PingPayload returns this node's network coordinate.
func (s *Store) PingPayload() []byte { return s.coordinates.encodePong() }

// PingDone handles the round-trip time and payload of a probe.
func (s *Store) PingDone(node string, rtt time.Duration, payload []byte) {
	s.coordinates.observe(node, rtt, payload)
}
