package fsm

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A snapshot stores its chains in frames, in id order. A frame contains each node id, hash
// and spec once; each chain is a sequence of numbers that refer to them. So a million
// chains are encoded without reflection on each. Where a frame ends depends on the state
// alone, so that equal states have equal snapshots.
//
// Older releases use [ReadOutline] to save backups of newer clusters. So a new feature level may add flags,
// fields and kinds of records, but must not add a number to a chain's sequence.
const (
	frameChains = 1024 // maximum chains per frame
	frameSpecs  = 128  // maximum different specs per frame: they may be large
)

type frameRecord struct {
	IDs     []placement.ChainID `cbor:"1,keyasint"`
	Nodes   []placement.NodeID  `cbor:"2,keyasint,omitempty"` // in the order of first use, like Hashes and Specs
	Hashes  []string            `cbor:"3,keyasint,omitempty"`
	Specs   []specRecord        `cbor:"4,keyasint"`
	Numbers []byte              `cbor:"5,keyasint"` // varints, see frame.add
	Rest    []rareFieldsRecord  `cbor:"6,keyasint,omitempty"`
}

// rareFieldsRecord has the fields that few chains have.
type rareFieldsRecord struct {
	Chain       int               `cbor:"1,keyasint"` // index in the frame
	Moves       []moveRecord      `cbor:"2,keyasint,omitempty"`
	Backoffs    []backoffRecord   `cbor:"3,keyasint,omitempty"`
	Quarantine  *quarantineRecord `cbor:"4,keyasint,omitempty"`
	ReturnBans  []returnBanRecord `cbor:"5,keyasint,omitempty"`
	PinnedUntil placement.Time    `cbor:"6,keyasint,omitempty"` // since feature level 3
	Key         string            `cbor:"7,keyasint,omitempty"` // since feature level 10

	AbandonedEpoch placement.Epoch  `cbor:"8,keyasint,omitempty"`  // since feature level 15
	AdoptedNode    placement.NodeID `cbor:"9,keyasint,omitempty"`  // since feature level 15
	GivenUpEpoch   placement.Epoch  `cbor:"10,keyasint,omitempty"` // since feature level 15
}

// Flags of a chain and of a holder in a frame. A holder's flags also contain its phase.
const (
	flagEverReady = 1 << iota
	flagContent
	flagAwaitsContent // since feature level 2
)

const (
	phaseMask = 3
	flagLost  = 1 << (iota + 1)
	flagUnconfirmed
	flagUnsaved     // since feature level 14
	flagInterrupted // since feature level 15
)

// frame is a frame being encoded.
type frame struct {
	frameRecord
	nodes, hashes map[string]uint64 // index + 1 in the tables; 0 means ""
	specs         []hashedSpec
	specIndexes   map[*placement.Spec]uint64 // index of specs that chains share
}

type hashedSpec struct {
	*placement.Spec
	hash uint64
}

func newFrame() *frame {
	return &frame{nodes: map[string]uint64{}, hashes: map[string]uint64{}, specIndexes: map[*placement.Spec]uint64{}}
}

// clear empties the frame but keeps its memory.
func (f *frame) clear() {
	clear(f.nodes)
	clear(f.hashes)
	clear(f.specIndexes)
	f.specs = f.specs[:0]
	f.frameRecord = frameRecord{f.IDs[:0], f.Nodes[:0], f.Hashes[:0], f.Specs[:0], f.Numbers[:0], f.Rest[:0]}
}

func (f *frame) isFull() bool { return len(f.IDs) == frameChains || len(f.Specs) == frameSpecs }

// add appends a chain.
func (f *frame) add(c *placement.Chain) {
	marks := uint64(0)
	if c.EverReady {
		marks |= flagEverReady
	}
	if c.Content != nil {
		marks |= flagContent
	}
	if c.AwaitsContent {
		marks |= flagAwaitsContent
	}
	if len(c.Moves)+len(c.Backoffs)+len(c.ReturnBans) > 0 || c.Quarantine != nil || c.PinnedUntil != placement.Never ||
		c.Key != "" || c.AbandonedEpoch != 0 || c.GivenUpEpoch != 0 {
		f.Rest = append(f.Rest, rareFieldsRecord{
			len(f.IDs),
			convert(c.Moves, func(m placement.Move) moveRecord { return moveRecord(m) }),
			convert(c.Backoffs, func(b placement.Backoff) backoffRecord { return backoffRecord(b) }),
			(*quarantineRecord)(c.Quarantine),
			convert(c.ReturnBans, func(d placement.ReturnBan) returnBanRecord { return returnBanRecord(d) }),
			c.PinnedUntil, c.Key, c.AbandonedEpoch, c.AdoptedNode, c.GivenUpEpoch,
		})
	}
	f.IDs = append(f.IDs, c.ID)
	f.putUints(f.specIndex(c.Spec), uint64(c.Generation), uint64(c.Revision), uint64(c.LastDecision),
		signed(c.LastRebalance), signed(c.LastConstraint), signed(c.Failures), marks)
	if c.Content != nil {
		f.putUints(uint64(c.Content.Version), signed(c.Content.Size), tableIndex(c.Content.SHA256, f.hashes, &f.Hashes))
	}
	f.putUints(uint64(len(c.Holders)))
	for i := range c.Holders {
		h := &c.Holders[i]
		marks := uint64(h.Phase)
		if h.Lost {
			marks |= flagLost
		}
		if h.Unconfirmed {
			marks |= flagUnconfirmed
		}
		if h.Unsaved {
			marks |= flagUnsaved
		}
		if h.Interrupted {
			marks |= flagInterrupted
		}
		f.putUints(tableIndex(h.Node, f.nodes, &f.Nodes), tableIndex(h.Source, f.nodes, &f.Nodes),
			tableIndex(h.SHA256, f.hashes, &f.Hashes),
			uint64(h.Epoch), signed(h.Since), signed(h.SizeBytes), marks)
	}
}

func (f *frame) putUints(list ...uint64) {
	for _, n := range list {
		f.Numbers = binary.AppendUvarint(f.Numbers, n)
	}
}

// signed converts a signed number for encoding as an unsigned varint. A negative number takes ten bytes,
// but is rare.
func signed[T ~int32 | ~int64](n T) uint64 { return uint64(n) } //nolint:gosec // converted back the same way

// tableIndex returns the index of word in the table plus one, and adds the word if it is
// missing.
func tableIndex[T ~string](word T, places map[string]uint64, table *[]T) uint64 {
	if word == "" {
		return 0
	}
	at, ok := places[string(word)]
	if !ok {
		*table = append(*table, word)
		at = uint64(len(*table))
		places[string(word)] = at
	}
	return at
}

// specIndex returns the index of an equal spec in the frame, and adds the spec if the frame has no equal one.
func (f *frame) specIndex(s *placement.Spec) uint64 {
	at, ok := f.specIndexes[s]
	if !ok {
		hash := specHash(s)
		i := slices.IndexFunc(f.specs, func(other hashedSpec) bool { return other.hash == hash && other.Equal(s) })
		if i < 0 {
			i = len(f.specs)
			f.specs = append(f.specs, hashedSpec{s, hash})
			f.Specs = append(f.Specs, specToRecord(*s))
		}
		at = uint64(i) //nolint:gosec // at most frameSpecs
		f.specIndexes[s] = at
	}
	return at
}

// frameReader decodes the chains of a frame in order.
type frameReader struct {
	frameRecord
	specs         []*placement.Spec
	chainsDecoded int // number of chains decoded
	failed        bool

	lenient bool // ignore the flags of later builds
}

// next returns the next chain. It does not check the chain's id.
func (f *frameReader) next() (*placement.Chain, error) {
	c := &placement.Chain{ID: f.IDs[f.chainsDecoded]}
	c.Spec = readIndexed(f, f.specs)
	c.Generation, c.Revision = placement.Generation(f.number()), placement.Revision(f.number())
	c.LastDecision = placement.Revision(f.number())
	c.LastRebalance, c.LastConstraint = placement.Time(f.number()), placement.Time(f.number()) //nolint:gosec // see signed
	c.Failures = int32(f.number())                                                             //nolint:gosec // see signed
	marks := f.number()
	c.EverReady, c.AwaitsContent = marks&flagEverReady != 0, marks&flagAwaitsContent != 0
	if marks&flagContent != 0 {
		c.Content = &placement.Content{
			Version: placement.Revision(f.number()), Size: int64(f.number()), //nolint:gosec // see signed
			SHA256: readWord(f, f.Hashes),
		}
	}
	n := f.number()
	if n > uint64(len(f.Numbers)) || (!f.lenient && marks > flagEverReady|flagContent|flagAwaitsContent) {
		f.failed = true
	}
	if !f.failed && n > 0 {
		c.Holders = make([]placement.Holder, n)
	}
	for i := range c.Holders {
		c.Holders[i] = f.readHolder()
		f.failed = f.failed || i > 0 && c.Holders[i-1].Node >= c.Holders[i].Node
	}
	f.readRareFields(c)
	if f.failed {
		return nil, fmt.Errorf("%w: chain %.40q cannot be read", errSnapshot, c.ID)
	}
	f.chainsDecoded++
	return c, nil
}

func (f *frameReader) readHolder() placement.Holder {
	h := placement.Holder{
		Node: readWord(f, f.Nodes), Source: readWord(f, f.Nodes), SHA256: readWord(f, f.Hashes),
		Epoch: placement.Epoch(f.number()),
		Since: placement.Time(f.number()), SizeBytes: int64(f.number()), //nolint:gosec // see signed
	}
	marks := f.number()
	h.Phase, h.Lost, h.Unconfirmed = placement.Phase(marks&phaseMask), marks&flagLost != 0, marks&flagUnconfirmed != 0
	h.Unsaved = marks&flagUnsaved != 0
	h.Interrupted = marks&flagInterrupted != 0
	const known = phaseMask | flagLost | flagUnconfirmed | flagUnsaved | flagInterrupted
	f.failed = f.failed || h.Phase == 0 || (!f.lenient && marks > known)
	return h
}

// readRareFields decodes the fields that few chains have.
func (f *frameReader) readRareFields(c *placement.Chain) {
	if len(f.Rest) == 0 || f.Rest[0].Chain != f.chainsDecoded {
		return
	}
	r := f.Rest[0]
	f.Rest = f.Rest[1:]
	c.Moves = convert(r.Moves, func(m moveRecord) placement.Move { return placement.Move(m) })
	c.Backoffs = convert(r.Backoffs, func(b backoffRecord) placement.Backoff { return placement.Backoff(b) })
	c.Quarantine = (*placement.Quarantine)(r.Quarantine)
	c.ReturnBans = convert(r.ReturnBans, func(d returnBanRecord) placement.ReturnBan { return placement.ReturnBan(d) })
	c.PinnedUntil, c.Key = r.PinnedUntil, r.Key
	c.AbandonedEpoch = r.AbandonedEpoch
	c.AdoptedNode = r.AdoptedNode
	c.GivenUpEpoch = r.GivenUpEpoch
}

// number returns the next number, or 0 after any error.
func (f *frameReader) number() uint64 {
	n, size := binary.Uvarint(f.Numbers)
	if size <= 0 || f.failed {
		f.failed = true
		return 0
	}
	f.Numbers = f.Numbers[size:]
	return n
}

// readWord returns the table entry that the next number refers to.
func readWord[T ~string](f *frameReader, table []T) T {
	n := f.number()
	if n > uint64(len(table)) {
		f.failed = true
	}
	if n == 0 || f.failed {
		return ""
	}
	return table[n-1]
}

// readIndexed returns the table entry whose index is the next number.
func readIndexed[T any](f *frameReader, table []*T) *T {
	n := f.number()
	if n >= uint64(len(table)) {
		f.failed = true
		return new(T)
	}
	return table[n]
}

// done reports whether the frame contained nothing but its chains.
func (f *frameReader) done() bool { return len(f.Numbers) == 0 && len(f.Rest) == 0 }
