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
	data         []byte // remaining input
	failed       bool
	stringCache  [64]string // cache of decoded strings: an entry repeats most of them
	spareDecides []Decide   // preallocated bodies
}

// decodeFast decodes a batch. It returns false if the general decoder is needed.
func decodeFast(data []byte) (b Batch, ok bool) {
	q := fastDecoder{data: data}
	left := q.readHead(cborMap)
	readInt(&q, &left, 1, &b.Now)
	var wallMs int64
	readInt(&q, &left, 2, &wallMs)
	readUint(&q, &left, 3, &b.Term)
	readUint(&q, &left, 4, &b.ConfigAt)
	if q.acceptField(&left, 5) {
		n := q.readHead(cborArray)
		q.failed = q.failed || n > BatchOpsMax
		for i := uint64(0); i < n && !q.failed; i++ {
			if b.Ops == nil {
				b.Ops = make([]Op, n)
			}
			q.readOp(&b.Ops[i], n-i)
		}
	}
	if wallMs != 0 {
		b.Wall = time.UnixMilli(wallMs).UTC()
	}
	return b, !q.failed && left == 0 && len(q.data) == 0
}

// readOp decodes the next operation. ops is the number of operations left, including this one.
func (q *fastDecoder) readOp(op *Op, ops uint64) {
	left := q.readHead(cborMap)
	var kind uint64
	readUint(q, &left, 1, &kind)
	readString(q, &left, 2, &op.Actor)
	readString(q, &left, 3, &op.Reason)
	readString(q, &left, 4, &op.Request.Key)
	if q.acceptField(&left, 5) {
		op.Request.Hash = append([]byte{}, q.take(q.readHead(cborBytes))...)
	}
	switch {
	case !q.acceptField(&left, 6) || left != 0 || kind > math.MaxUint8:
		q.failed = true
	case opKind(kind) == opDecide:
		if len(q.spareDecides) == 0 {
			q.spareDecides = make([]Decide, ops)
		}
		q.readDecide(&q.spareDecides[0])
		op.Body, q.spareDecides = &q.spareDecides[0], q.spareDecides[1:]
	default:
		if op.Body = newBody(opKind(kind)); op.Body == nil {
			q.failed = true
			return
		}
		rest, err := cborModes.dec.UnmarshalFirst(q.data, op.Body)
		q.data, q.failed = rest, q.failed || err != nil
	}
}

func (q *fastDecoder) readDecide(b *Decide) {
	if left := q.readHead(cborMap); left != 1 || !q.acceptField(&left, 1) {
		q.failed = true
		return
	}
	d, left := &b.Decision, q.readHead(cborMap)
	readString(q, &left, 1, &d.Kind)
	readString(q, &left, 2, &d.Cause)
	readString(q, &left, 3, &d.Chain)
	readUint(q, &left, 4, &d.ChainRevision)
	readUint(q, &left, 5, &d.Move)
	readString(q, &left, 6, &d.From)
	readString(q, &left, 7, &d.To)
	readString(q, &left, 8, &d.Source)
	readString(q, &left, 9, &d.Mode)
	readInt(q, &left, 10, &d.ScoreFrom)
	readInt(q, &left, 11, &d.ScoreTo)
	readUint(q, &left, 12, &d.Forced)
	if q.acceptField(&left, 13) {
		reason := q.readHead(cborMap)
		readString(q, &reason, 1, &d.Reason.Name)
		readString(q, &reason, 2, &d.Reason.Detail)
		q.failed = q.failed || reason != 0
	}
	if q.acceptField(&left, 14) {
		q.data, d.Relief = bytes.CutPrefix(q.data, []byte{cborTrue})
		q.failed = q.failed || !d.Relief
	}
	readString(q, &left, 15, &d.ScoredBy)
	q.failed = q.failed || left != 0
}

// acceptField reports whether the next field of the map has that number, and consumes the number.
func (q *fastDecoder) acceptField(left *uint64, number byte) bool {
	if *left == 0 || len(q.data) == 0 || q.data[0] != number {
		return false
	}
	*left, q.data = *left-1, q.data[1:]
	return true
}

// readString decodes an optional string field.
func readString[T ~string](q *fastDecoder, left *uint64, field byte, to *T) {
	if !q.acceptField(left, field) {
		return
	}
	raw := q.take(q.readHead(cborText))
	if len(raw) == 0 {
		return
	}
	known := &q.stringCache[(len(raw)+int(raw[0])*5+int(raw[len(raw)-1])*11)%len(q.stringCache)]
	if *known != string(raw) {
		*known = string(raw)
	}
	*to = T(*known)
}

// readUint decodes an optional unsigned field.
func readUint[T ~uint64](q *fastDecoder, left *uint64, field byte, to *T) {
	if q.acceptField(left, field) {
		*to = T(q.readHead(cborUnsigned))
	}
}

// readInt decodes an optional signed field.
func readInt[T ~int64](q *fastDecoder, left *uint64, field byte, to *T) {
	if !q.acceptField(left, field) {
		return
	}
	var n uint64
	negative := len(q.data) > 0 && q.data[0]&0xe0 == cborNegative
	if negative {
		n = q.readHead(cborNegative)
	} else {
		n = q.readHead(cborUnsigned)
	}
	q.failed = q.failed || n > math.MaxInt64
	if *to = T(n); negative { //nolint:gosec // not above MaxInt64, or bad
		*to = -1 - *to
	}
}

// readHead decodes the head of an item of that major type and returns its value or length.
func (q *fastDecoder) readHead(major byte) uint64 {
	if len(q.data) == 0 || q.data[0]&0xe0 != major {
		q.failed = true
		return 0
	}
	short := q.data[0] & 0x1f
	q.data = q.data[1:]
	if short < 24 {
		return uint64(short)
	}
	if short > 27 {
		q.failed = true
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
		q.failed = true
		return nil
	}
	part := q.data[:n]
	q.data = q.data[n:]
	return part
}
