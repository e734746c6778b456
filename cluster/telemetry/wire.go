package telemetry

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A message consists of the age of a sample, two bytes in units of 10 ms, and the sample
// as encoded by its node. Nodes that forward it update the age.
const (
	ageLen          = 2
	ageUnit         = 10 * time.Millisecond
	messageMaxBytes = 256
)

// wireSample is the encoded form of a sample. Unknown values are omitted. Fields of later
// versions are ignored.
type wireSample struct {
	Node        string  `cbor:"1,keyasint"`
	Incarnation uint64  `cbor:"2,keyasint"` // 0 = unknown
	Sequence    uint64  `cbor:"3,keyasint"`
	Load        *uint32 `cbor:"4,keyasint,omitempty"` // in units of loadStep
	Free        *uint64 `cbor:"5,keyasint,omitempty"` // bytes
	Memory      *uint64 `cbor:"6,keyasint,omitempty"` // bytes
	Vec         []int32 `cbor:"7,keyasint,omitempty"` // in units of coordinateStep, as are Height and Adjustment
	Height      int32   `cbor:"8,keyasint,omitempty"`
	Adjustment  int32   `cbor:"9,keyasint,omitempty"`
	Room        uint64  `cbor:"10,keyasint,omitempty"` // bytes
}

var errInvalid = errors.New("telemetry: invalid sample")

// newLenientDecoder returns a decoder with size limits that ignores unknown fields
// (docs/internals/rules.md#s19).
func newLenientDecoder() (cbor.DecMode, error) {
	return cbor.DecOptions{
		DupMapKey: cbor.DupMapKeyEnforcedAPF, IndefLength: cbor.IndefLengthForbidden, TagsMd: cbor.TagsForbidden,
		MaxNestedLevels: 4, MaxArrayElements: 16, MaxMapPairs: 32,
	}.DecMode()
}

// sampleVersion orders the samples of one node.
type sampleVersion struct {
	incarnation placement.Incarnation
	sequence    uint64
}

func (s sampleVersion) after(t sampleVersion) bool {
	return s.incarnation > t.incarnation || s.incarnation == t.incarnation && s.sequence > t.sequence
}

// encode encodes a rounded sample without its age.
func encode(node placement.NodeID, at sampleVersion, s placement.Sample) ([]byte, error) {
	w := wireSample{Node: string(node), Incarnation: uint64(at.incarnation), Sequence: at.sequence}
	if !math.IsNaN(s.Load) {
		steps := uint32(math.Round(s.Load / loadStep))
		w.Load = &steps
	}
	if s.FreeBytes >= 0 {
		free := uint64(s.FreeBytes)
		w.Free = &free
	}
	if s.MemoryFreeBytes >= 0 {
		memory := uint64(s.MemoryFreeBytes)
		w.Memory = &memory
	}
	w.Room = uint64(s.RoomBytes)
	if c := s.Coordinate; c != nil {
		for _, v := range c.Vec {
			w.Vec = append(w.Vec, secondsToSteps(v))
		}
		w.Height, w.Adjustment = secondsToSteps(c.Height), secondsToSteps(c.Adjustment)
	}
	return cbor.Marshal(w)
}

func secondsToSteps(seconds float64) int32 { return int32(math.Round(seconds / coordinateStep)) }

// decode decodes the output of encode, including that of later versions. Values out of
// range count as unknown.
func decode(mode cbor.DecMode, b []byte) (node placement.NodeID, at sampleVersion, s placement.Sample, err error) {
	var w wireSample
	if len(b) > messageMaxBytes-ageLen || mode.Unmarshal(b, &w) != nil {
		return "", sampleVersion{}, placement.Sample{}, errInvalid
	}
	if node, err = placement.ParseNodeID(w.Node); err != nil {
		return "", sampleVersion{}, placement.Sample{}, errInvalid
	}
	s = Unknown()
	if w.Load != nil && *w.Load <= loadMax/loadStep {
		s.Load = float64(*w.Load) * loadStep
	}
	if w.Free != nil && *w.Free <= bytesMax {
		s.FreeBytes = int64(*w.Free)
	}
	if w.Memory != nil && *w.Memory <= bytesMax {
		s.MemoryFreeBytes = int64(*w.Memory)
	}
	if w.Room <= bytesMax {
		s.RoomBytes = int64(w.Room)
	}
	c := placement.Coordinate{Height: stepsToSeconds(w.Height), Adjustment: stepsToSeconds(w.Adjustment)}
	for _, v := range w.Vec {
		c.Vec = append(c.Vec, stepsToSeconds(v))
	}
	if isPlausible(c.Vec, c.Height, c.Adjustment) {
		s.Coordinate = &c
	}
	return node, sampleVersion{placement.Incarnation(w.Incarnation), w.Sequence}, s, nil
}

func stepsToSeconds(steps int32) float64 { return float64(steps) / (1 / coordinateStep) }

// Unknown returns a sample without any known value.
func Unknown() placement.Sample {
	return placement.Sample{Load: math.NaN(), FreeBytes: -1, MemoryFreeBytes: -1}
}

// encodeMessage returns an encoded sample with its age.
func encodeMessage(encoded []byte, age time.Duration) []byte {
	units := min(max(age/ageUnit, 0), math.MaxUint16)
	return append(binary.BigEndian.AppendUint16(make([]byte, 0, ageLen+len(encoded)), uint16(units)), encoded...)
}

// splitMessage splits a message into the encoded sample and its age.
func splitMessage(message []byte) (encoded []byte, age time.Duration, err error) {
	if len(message) <= ageLen || len(message) > messageMaxBytes {
		return nil, 0, errInvalid
	}
	return message[ageLen:], time.Duration(binary.BigEndian.Uint16(message)) * ageUnit, nil
}

// pack appends a message, preceded by its length.
func pack(packed, message []byte) []byte {
	return append(binary.BigEndian.AppendUint16(packed, uint16(len(message))), message...)
}

// unpack calls visit for each packed message and stops at the first incomplete one.
func unpack(packed []byte, visit func(message []byte)) {
	for len(packed) >= 2 {
		n := int(binary.BigEndian.Uint16(packed))
		if packed = packed[2:]; n > len(packed) {
			return
		}
		visit(packed[:n])
		packed = packed[n:]
	}
}
