package fsm

import (
	"encoding/binary"
	"math"
)

// fastEncoder encodes batches and decisions exactly like the general encoder, but faster. It is
// the counterpart of fastDecoder.
type fastEncoder struct{ data []byte }

// writeBatch appends a batch with encoded operations.
func (w *fastEncoder) writeBatch(b *Batch, ops []Encoded) {
	m := w.beginMap()
	w.writeOptionalInt(m, 1, int64(b.Now))
	if !b.Wall.IsZero() {
		w.writeOptionalInt(m, 2, b.Wall.UnixMilli())
	}
	w.writeOptionalUint(m, 3, b.Term)
	w.writeOptionalUint(m, 4, uint64(b.ConfigAt))
	if len(ops) > 0 {
		w.writeField(m, 5, cborArray, uint64(len(ops)))
	}
	for _, op := range ops {
		w.data = append(w.data, op.record...)
	}
}

// writeDecide appends a decision operation. op must have been checked.
func (w *fastEncoder) writeDecide(op *Op, d *decisionRecord) {
	m := w.beginMap()
	w.writeUint(m, 1, uint64(opDecide))
	w.writeString(m, 2, op.Actor)
	w.writeString(m, 3, op.Reason)
	w.writeOptionalString(m, 4, op.Request.Key)
	if hash := op.Request.Hash; len(hash) > 0 {
		w.writeField(m, 5, cborBytes, uint64(len(hash)))
		w.data = append(w.data, hash...)
	}
	w.writeField(m, 6, cborMap, 1)
	w.data = append(w.data, 1)
	w.writeDecision(d)
}

func (w *fastEncoder) writeDecision(d *decisionRecord) {
	m := w.beginMap()
	w.writeString(m, 1, string(d.Kind))
	w.writeString(m, 2, string(d.Cause))
	w.writeString(m, 3, string(d.Chain))
	w.writeUint(m, 4, uint64(d.ChainRevision))
	w.writeOptionalUint(m, 5, uint64(d.Move))
	w.writeOptionalString(m, 6, string(d.From))
	w.writeOptionalString(m, 7, string(d.To))
	w.writeOptionalString(m, 8, string(d.Source))
	w.writeOptionalString(m, 9, string(d.Mode))
	w.writeOptionalInt(m, 10, int64(d.ScoreFrom))
	w.writeOptionalInt(m, 11, int64(d.ScoreTo))
	w.writeOptionalUint(m, 12, uint64(d.Forced))
	w.data[m]++
	w.data = append(w.data, 13)
	reason := w.beginMap()
	w.writeOptionalString(reason, 1, string(d.Reason.Name))
	w.writeOptionalString(reason, 2, d.Reason.Detail)
	if d.Relief {
		w.data[m]++
		w.data = append(w.data, 14, cborTrue)
	}
	w.writeOptionalString(m, 15, d.ScoredBy)
}

// beginMap appends an empty map and returns its position. The map may have up to 23 fields,
// because its first byte counts them.
func (w *fastEncoder) beginMap() int {
	w.data = append(w.data, cborMap)
	return len(w.data) - 1
}

// writeField appends the head of a field to the map at m.
func (w *fastEncoder) writeField(m int, field, major byte, n uint64) {
	w.data[m]++
	w.data = append(w.data, field)
	switch {
	case n < 24:
		w.data = append(w.data, major|byte(n))
	case n <= math.MaxUint8:
		w.data = append(w.data, major|24, byte(n))
	case n <= math.MaxUint16:
		w.data = binary.BigEndian.AppendUint16(append(w.data, major|25), uint16(n))
	case n <= math.MaxUint32:
		w.data = binary.BigEndian.AppendUint32(append(w.data, major|26), uint32(n))
	default:
		w.data = binary.BigEndian.AppendUint64(append(w.data, major|27), n)
	}
}

func (w *fastEncoder) writeUint(m int, field byte, n uint64) { w.writeField(m, field, cborUnsigned, n) }

func (w *fastEncoder) writeOptionalUint(m int, field byte, n uint64) {
	if n != 0 {
		w.writeUint(m, field, n)
	}
}

func (w *fastEncoder) writeOptionalInt(m int, field byte, n int64) {
	if n < 0 {
		w.writeField(m, field, cborNegative, uint64(-1-n)) //nolint:gosec // not below zero
		return
	}
	w.writeOptionalUint(m, field, uint64(n))
}

func (w *fastEncoder) writeString(m int, field byte, s string) {
	w.writeField(m, field, cborText, uint64(len(s)))
	w.data = append(w.data, s...)
}

func (w *fastEncoder) writeOptionalString(m int, field byte, s string) {
	if s != "" {
		w.writeString(m, field, s)
	}
}
