package fsm

import (
	"bytes"
	"encoding/binary"
	"math"
	"time"
)

// Major types of CBOR, in the upper three bits of an item's first byte.
const (
	cborUnsigned = 0 << 5
	cborNegative = 1 << 5
	cborBytes    = 2 << 5
	cborText     = 3 << 5
	cborArray    = 4 << 5
	cborMap      = 5 << 5

	cborTrue = 7<<5 | 21 // a whole item
)

// fastDecoder is several times as fast as the general decoder, because an entry may contain
// hundreds of decisions and every server decodes them. It supports batches and decisions
// whose fields are in the order of their numbers, as this build writes them. Everything
// else, including errors, is left to the general decoder. Both decode any accepted input to
// the same batch.
type fastDecoder struct {
	data    []byte // remaining input
	bad     bool
	words   [64]string // cache of decoded strings: an entry repeats most of them
	decides []Decide   // preallocated bodies
}

// decodeFast decodes a batch. It returns false if the general decoder is needed.
func decodeFast(data []byte) (b Batch, ok bool) {
	q := fastDecoder{data: data}
	left := q.head(cborMap)
	number(&q, &left, 1, &b.Now)
	var wallMs int64
	number(&q, &left, 2, &wallMs)
	natural(&q, &left, 3, &b.Term)
	natural(&q, &left, 4, &b.ConfigAt)
	if q.field(&left, 5) {
		n := q.head(cborArray)
		q.bad = q.bad || n > BatchOpsMax
		for i := uint64(0); i < n && !q.bad; i++ {
			if b.Ops == nil {
				b.Ops = make([]Op, n)
			}
			q.op(&b.Ops[i], n-i)
		}
	}
	if wallMs != 0 {
		b.Wall = time.UnixMilli(wallMs).UTC()
	}
	return b, !q.bad && left == 0 && len(q.data) == 0
}

// op decodes the first of the remaining operations; ops is their number.
func (q *fastDecoder) op(op *Op, ops uint64) {
	left := q.head(cborMap)
	var kind uint64
	natural(q, &left, 1, &kind)
	text(q, &left, 2, &op.Actor)
	text(q, &left, 3, &op.Reason)
	text(q, &left, 4, &op.Request.Key)
	if q.field(&left, 5) {
		op.Request.Hash = append([]byte{}, q.take(q.head(cborBytes))...)
	}
	switch {
	case !q.field(&left, 6) || left != 0 || kind > math.MaxUint8:
		q.bad = true
	case opKind(kind) == opDecide:
		if len(q.decides) == 0 {
			q.decides = make([]Decide, ops)
		}
		q.decide(&q.decides[0])
		op.Body, q.decides = &q.decides[0], q.decides[1:]
	default:
		if op.Body = newBody(opKind(kind)); op.Body == nil {
			q.bad = true
			return
		}
		rest, err := modes.dec.UnmarshalFirst(q.data, op.Body)
		q.data, q.bad = rest, q.bad || err != nil
	}
}

func (q *fastDecoder) decide(b *Decide) {
	if left := q.head(cborMap); left != 1 || !q.field(&left, 1) {
		q.bad = true
		return
	}
	d, left := &b.Decision, q.head(cborMap)
	text(q, &left, 1, &d.Kind)
	text(q, &left, 2, &d.Cause)
	text(q, &left, 3, &d.Chain)
	natural(q, &left, 4, &d.ChainRevision)
	natural(q, &left, 5, &d.Move)
	text(q, &left, 6, &d.From)
	text(q, &left, 7, &d.To)
	text(q, &left, 8, &d.Source)
	text(q, &left, 9, &d.Mode)
	number(q, &left, 10, &d.ScoreFrom)
	number(q, &left, 11, &d.ScoreTo)
	natural(q, &left, 12, &d.Forced)
	if q.field(&left, 13) {
		reason := q.head(cborMap)
		text(q, &reason, 1, &d.Reason.Name)
		text(q, &reason, 2, &d.Reason.Detail)
		q.bad = q.bad || reason != 0
	}
	if q.field(&left, 14) {
		q.data, d.Relief = bytes.CutPrefix(q.data, []byte{cborTrue})
		q.bad = q.bad || !d.Relief
	}
	text(q, &left, 15, &d.ScoredBy)
	q.bad = q.bad || left != 0
}

// field reports whether the next field of the map has that number, and consumes the number.
func (q *fastDecoder) field(left *uint64, number byte) bool {
	if *left == 0 || len(q.data) == 0 || q.data[0] != number {
		return false
	}
	*left, q.data = *left-1, q.data[1:]
	return true
}

// text decodes an optional string field.
func text[T ~string](q *fastDecoder, left *uint64, field byte, to *T) {
	if !q.field(left, field) {
		return
	}
	raw := q.take(q.head(cborText))
	if len(raw) == 0 {
		return
	}
	known := &q.words[(len(raw)+int(raw[0])*5+int(raw[len(raw)-1])*11)%len(q.words)]
	if *known != string(raw) {
		*known = string(raw)
	}
	*to = T(*known)
}

// natural decodes an optional unsigned field.
func natural[T ~uint64](q *fastDecoder, left *uint64, field byte, to *T) {
	if q.field(left, field) {
		*to = T(q.head(cborUnsigned))
	}
}

// number decodes an optional signed field.
func number[T ~int64](q *fastDecoder, left *uint64, field byte, to *T) {
	if !q.field(left, field) {
		return
	}
	var n uint64
	negative := len(q.data) > 0 && q.data[0]&0xe0 == cborNegative
	if negative {
		n = q.head(cborNegative)
	} else {
		n = q.head(cborUnsigned)
	}
	q.bad = q.bad || n > math.MaxInt64
	if *to = T(n); negative { //nolint:gosec // not above MaxInt64, or bad
		*to = -1 - *to
	}
}

// head decodes the head of an item of that major type and returns its value or length.
func (q *fastDecoder) head(major byte) uint64 {
	if len(q.data) == 0 || q.data[0]&0xe0 != major {
		q.bad = true
		return 0
	}
	short := q.data[0] & 0x1f
	q.data = q.data[1:]
	if short < 24 {
		return uint64(short)
	}
	if short > 27 {
		q.bad = true
		return 0
	}
	var wide [8]byte
	size := 1 << (short - 24)
	copy(wide[8-size:], q.take(uint64(size)))
	return binary.BigEndian.Uint64(wide[:])
}

// take consumes n bytes. It returns nil if there are fewer.
func (q *fastDecoder) take(n uint64) []byte {
	if n > uint64(len(q.data)) {
		q.bad = true
		return nil
	}
	part := q.data[:n]
	q.data = q.data[n:]
	return part
}
