package telemetry

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/hashicorp/serf/coordinate"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits and rounding of coordinates, in seconds.
const (
	dimensions         = 8    // not counting the height
	coordinateMax      = 10.0 // maximum of each component and of a round trip
	coordinateStep     = 1e-4 // published coordinates are rounded to multiples of this
	publishMinDistance = 5e-4 // smaller changes of the coordinate are not published
	publishMinFraction = 0.05 // the same threshold, as a fraction of the distance to the origin
	roundTripsMin      = 8    // measured round trips before the first coordinate is published
)

// coordinateTracker computes this node's coordinate from the round trips that memberlist measures.
type coordinateTracker struct {
	client         *coordinate.Client
	errorMax       float64
	decoder        cbor.DecMode
	roundTripCount atomic.Int64
}

func newCoordinateTracker(mode cbor.DecMode) (*coordinateTracker, error) {
	config := coordinate.DefaultConfig()
	config.Dimensionality = dimensions
	client, err := coordinate.NewClient(config)
	return &coordinateTracker{client: client, errorMax: config.VivaldiErrorMax, decoder: mode}, err
}

// pong is the payload of the answer to a probe.
type pong struct {
	Vec        []float32 `cbor:"1,keyasint"`
	Height     float32   `cbor:"2,keyasint"`
	Adjustment float32   `cbor:"3,keyasint"`
	Error      float32   `cbor:"4,keyasint"`
}

// encodePong returns an encoded pong with this node's coordinate.
func (l *coordinateTracker) encodePong() []byte {
	c := l.client.GetCoordinate()
	p := pong{Height: float32(c.Height), Adjustment: float32(c.Adjustment), Error: float32(c.Error)}
	for _, v := range c.Vec {
		p.Vec = append(p.Vec, float32(v))
	}
	b, err := cbor.Marshal(p)
	if err != nil {
		return nil // cannot happen
	}
	return b
}

// observe records the round trip to a node and the payload of its answer. It ignores
// invalid payloads.
func (l *coordinateTracker) observe(node string, rtt time.Duration, payload []byte) {
	var p pong
	if len(payload) > pongMaxBytes || l.decoder.Unmarshal(payload, &p) != nil {
		return
	}
	c := &coordinate.Coordinate{Height: float64(p.Height), Adjustment: float64(p.Adjustment), Error: float64(p.Error)}
	for _, v := range p.Vec {
		c.Vec = append(c.Vec, float64(v))
	}
	if !isPlausible(c.Vec, c.Height, c.Adjustment) || !(c.Error >= 0 && c.Error <= l.errorMax) {
		return
	}
	if _, err := l.client.Update(node, c, rtt); err == nil {
		l.roundTripCount.Add(1)
	}
}

// pongMaxBytes limits the size of an encoded pong.
const pongMaxBytes = 256

// isPlausible reports whether a coordinate has the right dimensions and all values in
// range.
func isPlausible(vec []float64, height, adjustment float64) bool {
	far := func(v float64) bool { return !(math.Abs(v) <= coordinateMax) }
	return len(vec) == dimensions && !slices.ContainsFunc(vec, far) && !far(height) && height >= 0 && !far(adjustment)
}

// coordinateToPublish returns the coordinate to publish. It keeps the last published one until the node has
// moved noticeably. It returns nil until enough round trips have been measured.
func (l *coordinateTracker) coordinateToPublish(old *placement.Coordinate) *placement.Coordinate {
	if l.roundTripCount.Load() < roundTripsMin {
		return nil
	}
	now := l.client.GetCoordinate()
	if !isPlausible(now.Vec, now.Height, now.Adjustment) || old != nil && isNearPublished(old, now) {
		return old
	}
	c := &placement.Coordinate{Height: roundCoordinate(now.Height), Adjustment: roundCoordinate(now.Adjustment)}
	for _, v := range now.Vec {
		c.Vec = append(c.Vec, roundCoordinate(v))
	}
	return c
}

func roundCoordinate(seconds float64) float64 {
	return float64(math.Round(seconds/coordinateStep)) / (1 / coordinateStep)
}

// isNearPublished reports whether a coordinate is too close to the published one to be worth
// publishing.
func isNearPublished(old *placement.Coordinate, now *coordinate.Coordinate) bool {
	moved, size := 0.0, 0.0
	for i, v := range now.Vec {
		moved += (v - old.Vec[i]) * (v - old.Vec[i])
		size += v * v
	}
	change := math.Sqrt(moved) + math.Abs(now.Height-old.Height) + math.Abs(now.Adjustment-old.Adjustment)
	return change <= max(publishMinDistance, publishMinFraction*(math.Sqrt(size)+now.Height))
}

func sameCoordinate(a, b *placement.Coordinate) bool {
	if a == b || a == nil || b == nil {
		return a == b
	}
	return slices.Equal(a.Vec, b.Vec) && a.Height == b.Height && a.Adjustment == b.Adjustment
}
