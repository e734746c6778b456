package fsm

import (
	"errors"
	"fmt"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of one log entry. hashicorp/raft suggests at most 512 KiB per entry but does not
// enforce it.
const (
	BatchBytesMax = 512 << 10
	BatchOpsMax   = 512
	ItemsMax      = 4096 // per PutChains (docs/internals/rules.md#s20)
	ActorMax      = 128
	ReasonMax     = 1024
	KeyMax        = 192
	DetailMax     = 512 // bytes of a result's detail and of a failure's text
	HashBytes     = 32  // length of a request's SHA-256
	entryOverhead = 64  // maximum size of an entry without its operations
)

// codec is the CBOR configuration of log and snapshot.
type codec struct {
	enc     cbor.UserBufferEncMode
	dec     cbor.DecMode
	lenient cbor.DecMode // skips the fields of later builds
}

// cborModes holds the CBOR encoder and decoders. It is immutable.
var cborModes = newCodec() //nolint:gochecknoglobals // never changes; every function of the codec needs it

func newCodec() codec {
	enc, err := cbor.CoreDetEncOptions().UserBufferEncMode()
	if err != nil {
		panic(err) // the options are constant
	}
	strict := cbor.DecOptions{
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		IndefLength:       cbor.IndefLengthForbidden,
		TagsMd:            cbor.TagsForbidden,
		ExtraReturnErrors: cbor.ExtraDecErrorUnknownField,
		// Accept invalid UTF-8. Otherwise one bad string in the log would stop every node forever.
		UTF8:             cbor.UTF8DecodeInvalid,
		MaxArrayElements: 1 << 20,
		MaxMapPairs:      1 << 16,
	}
	lenient := strict
	lenient.ExtraReturnErrors = cbor.ExtraDecErrorNone
	return codec{enc, decMode(strict), decMode(lenient)}
}

func decMode(options cbor.DecOptions) cbor.DecMode {
	mode, err := options.DecMode()
	if err != nil {
		panic(err) // the options are constant
	}
	return mode
}

// batchRecord and opRecord are used only to decode a batch.
type batchRecord struct {
	Now      placement.Time       `cbor:"1,keyasint,omitempty"`
	WallMs   int64                `cbor:"2,keyasint,omitempty"`
	Term     uint64               `cbor:"3,keyasint,omitempty"`
	ConfigAt placement.Generation `cbor:"4,keyasint,omitempty"`
	Ops      []opRecord           `cbor:"5,keyasint,omitempty"`
}

type opRecord struct {
	Kind   opKind          `cbor:"1,keyasint"`
	Actor  string          `cbor:"2,keyasint"`
	Reason string          `cbor:"3,keyasint"`
	Key    string          `cbor:"4,keyasint,omitempty"`
	Hash   []byte          `cbor:"5,keyasint,omitempty"`
	Body   cbor.RawMessage `cbor:"6,keyasint"`
}

// Encoded is an encoded operation.
type Encoded struct{ record []byte }

// opToEncode is like opRecord, but with a body that is not encoded yet.
type opToEncode struct {
	Kind   opKind `cbor:"1,keyasint"`
	Actor  string `cbor:"2,keyasint"`
	Reason string `cbor:"3,keyasint"`
	Key    string `cbor:"4,keyasint,omitempty"`
	Hash   []byte `cbor:"5,keyasint,omitempty"`
	Body   Body   `cbor:"6,keyasint"`
}

// Encode returns the encoded operation, or an error if it exceeds the limits of this file.
func (op Op) Encode() (Encoded, error) {
	if err := op.check(); err != nil {
		return Encoded{}, err
	}
	if b, ok := op.Body.(*Decide); ok {
		w := fastEncoder{make([]byte, 0, 256)}
		w.writeDecide(&op, &b.Decision)
		return Encoded{w.data}, nil
	}
	data, err := op.encode()
	if err != nil {
		return Encoded{}, fmt.Errorf("encode operation: %w", err)
	}
	return Encoded{data}, nil
}

// encode encodes any operation with the general encoder.
func (op Op) encode() ([]byte, error) {
	return cborModes.enc.Marshal(opToEncode{op.Body.kind(), op.Actor, op.Reason, op.Request.Key, op.Request.Hash, op.Body})
}

// Size returns how many bytes the operation adds to an entry.
func (e Encoded) Size() int { return len(e.record) }

// EncodedSize returns how many bytes an operation adds to an entry.
func EncodedSize(op Op) (int, error) {
	e, err := op.Encode()
	return e.Size(), err
}

// EncodeBatch returns a log entry: one byte for the feature level, then the batch. It
// returns an error if the batch exceeds the limits of this file.
func EncodeBatch(b Batch) ([]byte, error) {
	ops := make([]Encoded, len(b.Ops))
	for i, op := range b.Ops {
		var err error
		if ops[i], err = op.Encode(); err != nil {
			return nil, err
		}
	}
	return EncodeEntry(b, ops)
}

// EncodeEntry is like EncodeBatch, but takes operations that are already encoded and
// ignores b.Ops.
func EncodeEntry(b Batch, ops []Encoded) ([]byte, error) {
	if len(ops) > BatchOpsMax {
		return nil, fmt.Errorf("the batch has %d operations: a log entry holds at most %d", len(ops), BatchOpsMax)
	}
	size := entryOverhead
	for _, e := range ops {
		size += len(e.record)
	}
	w := fastEncoder{append(make([]byte, 0, size), byte(max(b.Level, feature.Base)))}
	w.writeBatch(&b, ops)
	if len(w.data) > BatchBytesMax {
		return nil, fmt.Errorf("the entry has %d bytes, at most %d are allowed", len(w.data), BatchBytesMax)
	}
	return w.data, nil
}

// check returns an error if the operation exceeds the limits of this file, or would stop
// the node that decodes it.
func (op Op) check() error {
	raise, raises := op.Body.(*RaiseLevel)
	switch {
	case op.Body == nil:
		return errors.New("the operation has no body")
	case len(op.Actor) > ActorMax || len(op.Reason) > ReasonMax || len(op.Request.Key) > KeyMax:
		return fmt.Errorf("actor, reason or idempotency key is too long: at most %d, %d and %d bytes", ActorMax, ReasonMax, KeyMax)
	case op.Request.Key != "" && len(op.Request.Hash) != HashBytes:
		return fmt.Errorf("the hash of a request has %d bytes, not the %d of a SHA-256", len(op.Request.Hash), HashBytes)
	case raises && raise.Level > Level:
		return fmt.Errorf("this build supports feature level %[2]d at most, not %[1]d", raise.Level, Level)
	}
	return nil
}

// DecodeBatch decodes a log entry strictly: an unknown level, operation or field is an
// error that wraps [ErrFatal].
func DecodeBatch(data []byte) (Batch, error) {
	if len(data) == 0 {
		return Batch{}, fmt.Errorf("%w: the entry is empty", ErrFatal)
	}
	level := int(data[0])
	if level < feature.Base || level > Level {
		return Batch{}, fmt.Errorf("%w: the entry has feature level %d, but this build supports at most %d; upgrade this node", ErrFatal, level, Level)
	}
	b, ok := decodeFast(data[1:])
	if !ok {
		var err error
		if b, err = decodeBatch(data[1:]); err != nil {
			return Batch{}, fmt.Errorf("%w: %w", ErrFatal, err)
		}
	}
	b.Level = level
	for _, op := range b.Ops {
		if raise, ok := op.Body.(*RaiseLevel); ok && raise.Level > Level {
			return Batch{}, fmt.Errorf("%w: the cluster is being raised to feature level %d, but this build supports at most %d; upgrade this node", ErrFatal, raise.Level, Level)
		}
	}
	return b, nil
}

// decodeBatch decodes any batch with the general decoder.
func decodeBatch(data []byte) (Batch, error) {
	var rec batchRecord
	if err := cborModes.dec.Unmarshal(data, &rec); err != nil {
		return Batch{}, fmt.Errorf("the entry cannot be read: %w", err)
	}
	b := Batch{Now: rec.Now, Term: rec.Term, ConfigAt: rec.ConfigAt}
	if rec.WallMs != 0 {
		b.Wall = time.UnixMilli(rec.WallMs).UTC()
	}
	for i, r := range rec.Ops {
		body := newBody(r.Kind)
		if body == nil {
			return Batch{}, fmt.Errorf("operation %d of the entry is of kind %d, which this build does not know; upgrade this node", i, r.Kind)
		}
		if err := cborModes.dec.Unmarshal(r.Body, body); err != nil {
			return Batch{}, fmt.Errorf("operation %d of the entry cannot be read: %w", i, err)
		}
		b.Ops = append(b.Ops, Op{r.Actor, r.Reason, Request{r.Key, r.Hash}, body})
	}
	return b, nil
}
