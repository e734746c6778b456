package fsm

import (
	"encoding/binary"
	"errors"

	"github.com/holdfast-cluster/holdfast/placement"
)

// entriesRecord is a block of the history on disk. It stores each string once, in Words, and refers to
// strings by index, so an entry with a decision takes about 100 bytes. The strings are not compressed, so a
// reader can search a block for an id without decoding it.
type entriesRecord struct {
	Words   []string      `cbor:"1,keyasint"`
	Numbers []byte        `cbor:"2,keyasint"`
	Chains  []frameRecord `cbor:"3,keyasint,omitempty"`
	Nodes   []nodeRecord  `cbor:"4,keyasint,omitempty"`
	Lineage string        `cbor:"5,keyasint"`
	// Sources has a reference into Words for each decision's Source. Blocks of earlier builds lack it.
	Sources []byte `cbor:"6,keyasint,omitempty"`

	Outages []outageRecord `cbor:"7,keyasint,omitempty"` // since feature level 12
}

// entryWriter encodes entries. It reuses the string table and the varint buffer of a snapshot frame.
type entryWriter struct {
	entriesRecord
	frame
	chains *frame // the frame being filled
}

// EncodeEntries encodes entries of one lineage. It keeps only the fields of a decision that the API shows.
func EncodeEntries(entries []*Entry) ([]byte, error) {
	w := entryWriter{frame: *newFrame(), chains: newFrame()}
	for _, e := range entries {
		w.Lineage = e.Lineage
		w.writeEntry(e)
	}
	w.flushFrame()
	w.entriesRecord.Words, w.entriesRecord.Numbers = w.Hashes, w.frame.Numbers
	return cborModes.enc.Marshal(&w.entriesRecord)
}

func (w *entryWriter) writeEntry(e *Entry) {
	w.putUints(e.After, uint64(e.Base), e.Index, e.Term, uint64(e.Revision), signed(e.At), signed(wallToMs(e.Wall)),
		uint64(len(e.Records)), uint64(len(e.Acts)), uint64(len(e.Chains)), uint64(len(e.Nodes)))
	if o := e.Outage; o != nil {
		w.Outages = append(w.Outages, outageRecord{e.Index, wallToMs(o.From), wallToMs(o.Until)})
	}
	for i := range e.Records {
		r := &e.Records[i]
		d := &r.Decision
		w.putUints(uint64(r.Revision), signed(d.ScoreFrom-placement.NoScore), signed(d.ScoreTo-placement.NoScore))
		w.writeWords(string(d.Kind), string(d.Cause), string(d.Chain), string(d.From), string(d.To),
			string(d.Reason.Name), d.Reason.Detail, string(r.Verdict), r.Actor)
		w.Sources = binary.AppendUvarint(w.Sources, tableIndex(string(d.Source), w.hashes, &w.Hashes))
	}
	for i := range e.Acts {
		a := &e.Acts[i]
		w.putUints(uint64(a.Revision))
		w.writeWords(a.Actor, a.Reason, a.Act, a.Target, a.Before, a.After)
	}
	for _, c := range e.Chains {
		if c.Was == nil {
			w.writeWords(string(c.ID))
			continue
		}
		w.putUints(0)
		if w.chains.add(c.Was); w.chains.isFull() {
			w.flushFrame()
		}
	}
	for _, n := range e.Nodes {
		w.writeWords(string(n.ID))
		if n.Was == nil {
			w.putUints(0)
			continue
		}
		w.Nodes = append(w.Nodes, nodeToRecord(n.Was))
		w.putUints(1)
	}
}

// writeWords adds each string to the string table if needed, and appends its index.
func (w *entryWriter) writeWords(list ...string) {
	for _, word := range list {
		w.putUints(tableIndex(word, w.hashes, &w.Hashes))
	}
}

// flushFrame ends the frame of chains that is being filled.
func (w *entryWriter) flushFrame() {
	if len(w.chains.IDs) > 0 {
		w.Chains = append(w.Chains, w.chains.frameRecord)
		w.chains = newFrame()
	}
}

var errEntries = errors.New("a block of the history cannot be read")

// DecodeEntries is the reverse of [EncodeEntries].
func DecodeEntries(data []byte) ([]*Entry, error) {
	r := entryReader{}
	if err := cborModes.dec.Unmarshal(data, &r.entriesRecord); err != nil {
		return nil, errors.Join(errEntries, err)
	}
	r.frameReader.Numbers, r.sources.Numbers = r.entriesRecord.Numbers, r.Sources
	var entries []*Entry
	for len(r.frameReader.Numbers) > 0 && !r.failed {
		entries = append(entries, r.readEntry())
	}
	if r.failed || r.sources.failed {
		return nil, errEntries
	}
	return entries, nil
}

// entryReader decodes entries in order.
type entryReader struct {
	entriesRecord
	frameReader
	chains  *frameReader // the frame being read
	sources frameReader
}

func (r *entryReader) readEntry() *Entry {
	e := &Entry{
		After: r.number(), Base: placement.Revision(r.number()), Index: r.number(), Term: r.number(),
		Revision: placement.Revision(r.number()), At: placement.Time(r.number()), //nolint:gosec // see signed
		Wall: wallFromMs(int64(r.number())), Lineage: r.Lineage, //nolint:gosec // see signed
	}
	if len(r.Outages) > 0 && r.Outages[0].Index == e.Index {
		e.Outage = &Outage{From: wallFromMs(r.Outages[0].From), Until: wallFromMs(r.Outages[0].Until)}
		r.Outages = r.Outages[1:]
	}
	records, acts, chains, nodes := r.number(), r.number(), r.number(), r.number()
	for ; records > 0 && !r.failed; records-- {
		x := placement.Record{Revision: placement.Revision(r.number()), Index: e.Index, Term: e.Term, At: e.At, Wall: e.Wall}
		d := &x.Decision
		d.ScoreFrom, d.ScoreTo = placement.Score(r.number())+placement.NoScore, placement.Score(r.number())+placement.NoScore //nolint:gosec // see signed
		d.Kind, d.Cause, d.Chain = placement.Kind(r.word()), placement.Cause(r.word()), placement.ChainID(r.word())
		d.From, d.To = placement.NodeID(r.word()), placement.NodeID(r.word())
		d.Reason = placement.Reason{Name: placement.ReasonName(r.word()), Detail: r.word()}
		x.Verdict, x.Actor = placement.Code(r.word()), r.word()
		if len(r.Sources) > 0 {
			d.Source = placement.NodeID(readWord(&r.sources, r.Words))
		}
		e.Records = append(e.Records, x)
	}
	for ; acts > 0 && !r.failed; acts-- {
		e.Acts = append(e.Acts, Act{
			Revision: placement.Revision(r.number()), Actor: r.word(), Reason: r.word(), Act: r.word(), Target: r.word(),
			Before: r.word(), After: r.word(), At: e.At, Wall: e.Wall,
		})
	}
	for ; chains > 0 && !r.failed; chains-- {
		if id := r.word(); id != "" {
			e.Chains = append(e.Chains, Earlier[placement.ChainID, placement.Chain]{ID: placement.ChainID(id)})
		} else if c := r.readChain(); c != nil {
			e.Chains = append(e.Chains, Earlier[placement.ChainID, placement.Chain]{c.ID, c})
		}
	}
	for ; nodes > 0 && !r.failed; nodes-- {
		n := Earlier[placement.NodeID, placement.Node]{ID: placement.NodeID(r.word())}
		if r.number() == 1 && !r.failed {
			if len(r.entriesRecord.Nodes) == 0 {
				r.failed = true
				break
			}
			n.Was, r.entriesRecord.Nodes = r.entriesRecord.Nodes[0].node(), r.entriesRecord.Nodes[1:]
		}
		e.Nodes = append(e.Nodes, n)
	}
	return e
}

func (r *entryReader) word() string { return readWord(&r.frameReader, r.Words) }

// readChain returns the next chain of the frames, or nil after an error.
func (r *entryReader) readChain() *placement.Chain {
	if r.chains == nil || r.chains.chainsDecoded == len(r.chains.IDs) {
		if len(r.Chains) == 0 {
			r.failed = true
			return nil
		}
		r.chains, r.Chains = &frameReader{frameRecord: r.Chains[0]}, r.Chains[1:]
		for _, s := range r.chains.Specs {
			spec := s.spec()
			r.chains.specs = append(r.chains.specs, &spec)
		}
		if len(r.chains.IDs) == 0 {
			r.failed = true
			return nil
		}
	}
	c, err := r.chains.next()
	r.failed = r.failed || err != nil
	return c
}
