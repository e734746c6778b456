package fsm

import (
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// OutageLevel is the feature level from which the history has the periods without a leader.
const OutageLevel = feature.Outages

// KindNoLeader is the kind of history record for a period without a leader. Decision.To is the leader whose
// election ended the period.
const KindNoLeader placement.Kind = "no-leader"

// RecordOutage adds to the history that the cluster had no leader before Node's term. Began and Ended count
// back from the time of the entry, so no two clocks must agree. If all voters have restarted, none
// remembers when the outage began, and the history gives only an upper limit for its length. Added in
// feature level 12.
type RecordOutage struct {
	Node  placement.NodeID `cbor:"1,keyasint"`
	Began time.Duration    `cbor:"2,keyasint,omitempty"` // 0: no voter remembers
	Ended time.Duration    `cbor:"3,keyasint,omitempty"`
}

func (*RecordOutage) kind() opKind { return opRecordOutage }

// Outage is a period without a leader.
type Outage struct {
	From  time.Time // zero: no voter remembers, because all were restarted
	Until time.Time
}

func (t *tx) recordOutage(b *RecordOutage) Result {
	_, err := placement.ParseNodeID(string(b.Node))
	switch {
	case t.level < OutageLevel:
		return refuse(placement.Unsupported, "outages are not recorded at feature level %d", t.level)
	case err != nil:
		return refuse(placement.Invalid, "%v", err)
	case b.Ended < 0 || (b.Began != 0 && b.Began < b.Ended):
		return refuse(placement.Invalid, "an outage must begin before it ends, and end in the past")
	}
	t.suspectOutage(2 * t.owners.leaseTTLMax) // a new leader waits for one more lease before it ends any
	at := t.nextRevision()
	if t.entry == nil {
		return Result{}
	}
	ago := func(d time.Duration) time.Time { return t.batch.Wall.Add(-d).Truncate(time.Millisecond).UTC() }
	o := &Outage{Until: ago(b.Ended)}
	period := "until " + o.Until.Format(time.RFC3339)
	if b.Began != 0 {
		o.From = ago(b.Began)
		period = "from " + o.From.Format(time.RFC3339) + " " + period
	}
	t.entry.Outage = o
	t.entry.addRecord(at, KindNoLeader, b.Node, placement.Reason{Name: "outage", Detail: "no leader " + period})
	return Result{}
}

// outageRecordedWithin is how long a new leader needs to record an outage. A restarted node may end its lease first.
const outageRecordedWithin = 2 * time.Second

// suspectOutage notes that a lease which ends within d may have had no leader to commit its releases.
func (t *tx) suspectOutage(d time.Duration) {
	if t.level >= feature.GiveWay {
		t.outageUntil = max(t.outageUntil, t.now.Add(d))
	}
}

// outageRecord is the [Outage] of an entry in a block of the history.
type outageRecord struct {
	Index uint64 `cbor:"1,keyasint"`
	From  int64  `cbor:"2,keyasint,omitempty"`
	Until int64  `cbor:"3,keyasint,omitempty"`
}
