package fsm

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"io"
	"slices"
	"time"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Restore replaces the state by that of a snapshot. If the snapshot is damaged, of another
// format or newer than this build, Restore returns an error that wraps [ErrFatal] and keeps
// the old state.
func (m *Machine) Restore(in io.Reader) error {
	s, err := readSnapshot(in, 0)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrFatal, err)
	}
	before := m.View()
	m.state = s
	m.publish(before)
	return nil
}

// hashingReader hashes everything that is read through it.
type hashingReader struct {
	r   *bufio.Reader
	sum hash.Hash
}

func (r *hashingReader) readFull(p []byte) error {
	if _, err := io.ReadFull(r.r, p); err != nil {
		return fmt.Errorf("%w: unexpected end", errSnapshot)
	}
	r.sum.Write(p)
	return nil
}

// ReadByte implements io.ByteReader for varints.
func (r *hashingReader) ReadByte() (byte, error) {
	var one [1]byte
	err := r.readFull(one[:])
	return one[0], err
}

// next returns the next record. It may store the body in buf, which must no longer be in
// use.
func (r *hashingReader) next(buf []byte) (recordKind, []byte, error) {
	kind, err := r.ReadByte()
	if err != nil || recordKind(kind) == recEnd {
		return recordKind(kind), nil, err
	}
	size, err := binary.ReadUvarint(r)
	if err != nil || size > recordBytesMax {
		return 0, nil, fmt.Errorf("%w: invalid record length", errSnapshot)
	}
	if uint64(cap(buf)) < size {
		// Read in steps, so that a damaged length does not allocate its full size.
		var grown bytes.Buffer
		if _, err := io.CopyN(&grown, r.r, int64(size)); err != nil {
			return 0, nil, fmt.Errorf("%w: unexpected end", errSnapshot)
		}
		r.sum.Write(grown.Bytes())
		return recordKind(kind), grown.Bytes(), nil
	}
	buf = buf[:size]
	return recordKind(kind), buf, r.readFull(buf)
}

// readSnapshot reads a state. If bytesMax is not 0, it fails as soon as the state's estimated memory
// exceeds bytesMax.
func readSnapshot(in io.Reader, bytesMax int64) (*state, error) {
	l := newLoader()
	err := readRecords(in, func(kind recordKind, body []byte) error {
		if err := l.load(kind, body); err != nil {
			return err
		}
		if bytesMax > 0 && l.chainMemory+keptMemory(l.tombstones.Len(), l.versions) > bytesMax {
			return fmt.Errorf("%w: its state takes more than %s, the limit for these servers; give them more memory, "+
				"or first run holdfast config set state_quota=off", errSnapshot, units.FormatSize(bytesMax))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return l.state, l.finish()
}

// ReadOutline reads and checks a snapshot of any feature level, also of a later build. The view has only its
// header, nodes, chains, pools and workers, as far as this build knows their fields. So it serves to describe
// and to save a snapshot, and must never be restored.
func ReadOutline(in io.Reader) (*View, error) {
	l := newLoader()
	l.lenient = true
	err := readRecords(in, func(kind recordKind, body []byte) error {
		if slices.Contains([]recordKind{recHeader, recNode, recChains, recPool, recWorker}, kind) {
			return l.load(kind, body)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return l.immutableView(), nil
}

// readRecords calls load for each record of a snapshot, and then checks its checksum.
func readRecords(in io.Reader, load func(recordKind, []byte) error) error {
	r := &hashingReader{r: bufio.NewReaderSize(in, snapshotBufSize), sum: sha256.New()}
	magic := make([]byte, len(snapshotMagic))
	if err := r.readFull(magic); err != nil {
		return err
	}
	if string(magic) != snapshotMagic {
		return fmt.Errorf("%w: it is not a snapshot of this format", errSnapshot)
	}
	buf := make([]byte, 0, 64<<10)
	for first := true; ; first = false {
		kind, body, err := r.next(buf)
		if err != nil {
			return err
		}
		if cap(body) > cap(buf) {
			buf = body
		}
		if first != (kind == recHeader) {
			return fmt.Errorf("%w: its records are out of order", errSnapshot)
		}
		if kind == recEnd {
			break
		}
		if err := load(kind, body); err != nil {
			return err
		}
	}
	sum := r.sum.Sum(nil)
	got := make([]byte, len(sum))
	if err := r.readFull(got); err != nil {
		return err
	}
	if !bytes.Equal(got, sum) {
		return fmt.Errorf("%w: its checksum does not match", errSnapshot)
	}
	if _, err := r.r.ReadByte(); err != io.EOF {
		return fmt.Errorf("%w: unexpected data after its end", errSnapshot)
	}
	return nil
}

// loader is a state being read from a snapshot.
type loader struct {
	*state
	head        headerRecord
	nodeIDs     map[placement.NodeID]placement.NodeID // interned node ids
	nodeEntries map[placement.NodeID]*nodeEntry       // a cache of the entries of state.byNode

	lenient bool // skip what a later build has added
}

func newLoader() *loader {
	return &loader{
		state: newState(), nodeIDs: map[placement.NodeID]placement.NodeID{}, nodeEntries: map[placement.NodeID]*nodeEntry{},
	}
}

// decode decodes a record that [ReadOutline] needs.
func (s *loader) decode(body []byte, rec any) error {
	if s.lenient && cborModes.lenient.Unmarshal(body, rec) == nil {
		return nil
	}
	return decodeRecord(body, rec)
}

// load adds one record of a snapshot to the state.
func (s *loader) load(kind recordKind, body []byte) error {
	switch kind {
	case recHeader:
		if err := s.decode(body, &s.head); err != nil {
			return err
		}
		if s.lenient {
			s.head.Level = min(s.head.Level, Level)
		}
		return s.setHeader(&s.head)
	case recNode:
		var r nodeRecord
		if err := s.decode(body, &r); err != nil {
			return err
		}
		s.nodes.Set(s.intern(r.ID), r.node())
		return nil
	case recChains:
		return s.loadChains(body)
	case recTombstone:
		return decodeInto(body, func(r *tombstoneRecord) { s.addTombstone(Tombstone(*r)) })
	case recUnlisted:
		return decodeInto(body, func(r *unlistedRecord) { s.loadUnlisted(UnlistedCopy(*r)) })
	case recRequest:
		return decodeInto(body, func(r *requestRecord) {
			s.setRequest(&cachedAnswer{key: r.Key, hash: r.Hash, expires: r.Expires, answer: r.Answer}, encodedSize(r.Answer))
		})
	case recDecision:
		return decodeInto(body, func(r *historyRecord) { s.decisions.push(r.Revision, *r.record()) })
	case recAudit:
		return decodeInto(body, func(r *actRecord) { s.appendAuditRecord(r.act()) })
	case recOwner:
		return decodeInto(body, func(r *ownerRecord) {
			r.Node, r.To, r.Pool = s.intern(r.Node), s.intern(r.To), s.internPool(r.Pool)
			s.owners.set(r.Chain, r.owner())
		})
	case recLease:
		return decodeInto(body, func(r *leaseRecord) {
			if lease, ok := s.owners.leases.Get(r.Incarnation); ok {
				lease.Superseded = r.Superseded
				s.owners.leases.Set(r.Incarnation, lease)
			}
		})
	case recLoads:
		return decodeInto(body, s.loadLoads)
	case recVersionHistory:
		return decodeInto(body, s.loadVersionHistory)
	case recPool:
		return s.loadPool(body)
	case recWorker:
		var r workerRecord
		if err := s.decode(body, &r); err != nil {
			return err
		}
		s.loadWorker(&r)
		return nil
	case recScores:
		return s.loadScores(body)
	case recFormerPoolChain:
		return decodeInto(body, func(id *placement.ChainID) { s.pools.formerChains.Set(*id, struct{}{}) })
	default:
		return fmt.Errorf("%w: it has a record of unknown kind %d; upgrade this node", errSnapshot, kind)
	}
}

// loadUnlisted adds an unlisted copy and updates its chain, which must have been loaded
// before.
func (s *loader) loadUnlisted(x UnlistedCopy) {
	s.unlisted.set(x)
	if c := s.nonPoolChain(x.Chain); c != nil && s.level >= feature.Adoption {
		s.setForeignNodes(c) // this state is not shared yet
	}
}

// loadChains adds the chains of one frame.
func (s *loader) loadChains(body []byte) error {
	f := frameReader{lenient: s.lenient}
	if err := s.decode(body, &f.frameRecord); err != nil {
		return err
	}
	for i, name := range f.Nodes {
		f.Nodes[i] = s.intern(name)
	}
	for _, r := range f.Rest {
		for i := range r.ReturnBans {
			r.ReturnBans[i].Node, r.ReturnBans[i].Copy = s.intern(r.ReturnBans[i].Node), s.intern(r.ReturnBans[i].Copy)
		}
	}
	for _, r := range f.Specs {
		spec := r.spec()
		f.specs = append(f.specs, s.specs.intern(&spec))
	}
	for range f.IDs {
		c, err := f.next()
		if err != nil {
			return err
		}
		s.addChain(c)
	}
	if !f.done() {
		return fmt.Errorf("%w: unexpected data in a frame", errSnapshot)
	}
	return nil
}

// addChain adds a chain. Chains arrive in id order, so every list grows at its end. That is faster than
// state.reindexChain.
func (s *loader) addChain(c *placement.Chain) {
	s.chains.Load(c.ID, c)
	s.addChainToPool(c)
	s.chainMemory += memoryOfChain(c.ID, c.Spec)
	for i := range c.Holders {
		h := &c.Holders[i]
		n := s.nodeEntries[h.Node]
		if n == nil {
			n = s.byNode.writable(h.Node)
			s.nodeEntries[h.Node] = n
		}
		n.chains.Load(c.ID, struct{}{})
		n.usage, n.resourceUse = n.usage.Add(holderUsage(c, h)), n.resourceUse.Add(c.Spec.Uses, +1)
	}
	s.countMoves(c, +1)
	s.timersUntil = max(s.timersUntil, lastTimerEnd(c, &s.config))
}

// compact copies a tree to free unused memory: loading in order leaves half-empty nodes.
func compact[K cmp.Ordered, V any](m *btree.Map[K, V]) *btree.Map[K, V] {
	m = m.Copy()
	m.ScanMut(func(K, V) bool { return true })
	return m
}

// intern returns the shared copy of a node id.
func (s *loader) intern(id placement.NodeID) placement.NodeID {
	if known, ok := s.nodeIDs[id]; ok {
		return known
	}
	s.nodeIDs[id] = id
	return id
}

func decodeInto[T any](body []byte, set func(*T)) error {
	var rec T
	if err := decodeRecord(body, &rec); err != nil {
		return err
	}
	set(&rec)
	return nil
}

func decodeRecord(body []byte, rec any) error {
	if err := cborModes.dec.Unmarshal(body, rec); err != nil {
		return fmt.Errorf("%w: a record cannot be read: %w", errSnapshot, err)
	}
	return nil
}

func (s *state) setHeader(h *headerRecord) error {
	if h.Level < feature.Base || h.Level > Level {
		return fmt.Errorf("%w: it has feature level %d, but this build supports at most %d; upgrade this node", errSnapshot, h.Level, Level)
	}
	s.clusterID, s.name, s.lineage, s.level = h.ClusterID, h.Name, h.Lineage, h.Level
	s.rev, s.index, s.term, s.now = h.Revision, h.Index, h.Term, h.Now
	s.config, s.configGen = placement.Config(h.Config), h.ConfigGen
	s.freeze, s.repairPause = (*placement.Freeze)(h.Freeze), (*placement.RepairPause)(h.Pause)
	s.restoreGuard, s.versions.recoveries = h.Guard, h.Recovered
	s.heartbeat = h.Heartbeat.heartbeat()
	s.owners.leaseTTLMax, s.pools.grantsSuspended = h.LeaseMax, h.Pools.Held
	s.assignedCopies = h.Assigned
	s.loads.variation = h.Variation
	s.loads.latest.loadPerWeight = h.LoadUnit
	s.loads.average.loadPerWeight = h.LoadUnit + h.UnitLead
	s.owners.leasesStretched = h.Stretched
	s.churn = h.Churn
	s.scoreFlows = h.Flows
	s.majorityZone = h.MajorityZone
	s.outageUntil = h.OutageUntil
	s.forcedMoves = convert(h.Forced, func(f forcedRecord) placement.Forced { return placement.Forced(f) })
	s.changes = ring[Change]{}
	s.changesSince = s.rev // changes before a snapshot are not kept: readers must list again
	s.lastSweep = s.now / placement.Time(time.Second)
	return nil
}

// finish checks that the snapshot had all records that its header counts.
func (s *loader) finish() error {
	s.chains = compact(s.chains)
	s.byNode.nodes.Scan(func(_ placement.NodeID, n *nodeEntry) bool {
		n.chains = compact(n.chains)
		return true
	})
	got := [5]int{s.nodes.Len(), s.chains.Len(), s.tombstones.Len(), s.unlisted.byNode.Len(), s.requests.Len()}
	if got != s.head.Counts || s.decisions.len() != s.head.History || s.auditLog.len() != s.head.Acts ||
		len(s.scores) != s.head.Scores ||
		s.owners.all.Len() != s.head.Owners || s.loads.latest.chains.Len()+s.loads.latest.poolChains.Len() != s.head.Loads ||
		s.versions.byChain.Len() != s.head.Pasts || s.pools.header(s.pools.grantsSuspended) != s.head.Pools ||
		s.pools.members.Len() != s.pools.all.Len() {
		return fmt.Errorf("%w: it has fewer records than its header says", errSnapshot)
	}
	return nil
}
