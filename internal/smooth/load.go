package smooth

import (
	"math"
	"time"
)

// LoadSendEvery is the time between two messages with loads from a node to the leader.
const LoadSendEvery = 5 * time.Second

// A node sends a load at once if it has changed by an eighth. A smaller change waits for a minute. It
// still matters, because it may be that of all chains on the node.
const (
	largeChange = 8
	smallChange = 64
	smallWaits  = time.Minute
)

// Load is the average load of a chain on one node, and what the leader knows of it. Times are those of
// any monotonic clock.
type Load struct {
	value  float64       // in the service's unit
	at     time.Duration // of the last reading
	sent   int64         // in thousandths; -1 = the leader knows nothing
	sentAt time.Duration
}

// NewLoad returns an average that begins with a value, of which the leader knows nothing.
func NewLoad(value float64, now time.Duration) *Load { return &Load{value: value, at: now, sent: -1} }

// Add adds a reading.
func (l *Load) Add(reading float64, now time.Duration) {
	l.value += (reading - l.value) * LoadWeight(now-l.at)
	l.at = now
}

// Resume prepares for the first reading after a pause. A committed load that is far from the average probably comes
// from another owner. In that case the average is sent again, because the leader waits for it. If the reading is near
// that committed load, the average also goes on from there.
func (l *Load) Resume(committed, reading float64) {
	if !isFar(committed, l.value) {
		return
	}
	if !isFar(committed, reading) {
		l.value = committed
	}
	l.Resend()
}

func isFar(a, b float64) bool { return max(a, b) > 2*min(a, b) }

// Age returns the time since the last reading.
func (l *Load) Age(now time.Duration) time.Duration { return now - l.at }

// Due returns the average in thousandths, and reports whether it must be sent to the leader.
func (l *Load) Due(now time.Duration) (load int64, due bool) {
	load = thousandths(l.value)
	return load, l.differs(load, largeChange) || now-l.sentAt >= smallWaits && l.differs(load, smallChange)
}

// Settled reports whether nothing will become due while the readings stay at that value.
func (l *Load) Settled(reading float64) bool {
	return !l.differs(thousandths(l.value), smallChange) && !l.differs(thousandths(reading), smallChange)
}

// Sent records what the leader has got.
func (l *Load) Sent(load int64, now time.Duration) {
	l.sent = load
	l.sentAt = now
}

// Resend records that the leader knows nothing, because it is a new one.
func (l *Load) Resend() { l.sent = -1 }

// differs reports whether a load differs from the one that was sent by more than 1/parts.
func (l *Load) differs(load, parts int64) bool {
	return l.sent < 0 || max(load-l.sent, l.sent-load) > l.sent/parts
}

func thousandths(value float64) int64 { return int64(math.Round(value * 1000)) }
