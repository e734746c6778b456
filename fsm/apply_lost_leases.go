package fsm

import (
	"cmp"
	"errors"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/placement"
)

// SetLosses replaces a pool's summary of lost leases, [placement.Losses] (docs/internals/rules.md#w22).
// Added in feature level 13.
type SetLosses struct {
	Pool   placement.PoolID `cbor:"1,keyasint"`
	Losses *lossesRecord    `cbor:"2,keyasint,omitempty"`
}

func (*SetLosses) kind() opKind { return opSetLosses }

// NewSetLosses returns the operation that gives a pool these losses. nil stands for none.
func NewSetLosses(pool placement.PoolID, losses *placement.Losses) *SetLosses {
	return &SetLosses{Pool: pool, Losses: lossesToRecord(losses)}
}

func (t *tx) setLosses(b *SetLosses) Result {
	if t.level < feature.Steady {
		return t.needsUpgrade("losses")
	}
	old, refusal := t.activePool(b.Pool)
	if old == nil {
		return refusal
	}
	p := *old
	p.Losses = b.Losses.losses()
	if p.Losses != nil {
		if err := checkLosses(p.Losses); err != nil {
			return refuse(placement.Invalid, "%v", err)
		}
	}
	t.storePool(&p)
	return Result{}
}

// checkLosses returns an error if l exceeds a limit.
func checkLosses(l *placement.Losses) error {
	if l.Lapsing < len(l.Lapses) || l.Missing < 0 || max(len(l.Lapses), len(l.MissingNames)) > limits.LostWorkers {
		return errors.New("losses: a count is too low, or a list too long")
	}
	var err error
	for _, lapse := range l.Lapses {
		err = cmp.Or(err, placement.CheckText("name", lapse.Name))
	}
	for _, name := range l.MissingNames {
		err = cmp.Or(err, placement.CheckText("name", name))
	}
	return err
}

// lossesRecord encodes [placement.Losses] in the log and in snapshots.
type lossesRecord struct {
	Lapsing      int            `cbor:"1,keyasint,omitempty"`
	Lapses       []lapseRecord  `cbor:"2,keyasint,omitempty"`
	Missing      int            `cbor:"3,keyasint,omitempty"`
	MissingNames []string       `cbor:"4,keyasint,omitempty"`
	MissingSince placement.Time `cbor:"5,keyasint,omitempty"`
}

type lapseRecord struct {
	Session placement.Incarnation `cbor:"1,keyasint"`
	Name    string                `cbor:"2,keyasint,omitempty"`
	Count   int                   `cbor:"3,keyasint"`
	Last    placement.Time        `cbor:"4,keyasint"`
}

func lossesToRecord(l *placement.Losses) *lossesRecord {
	if l == nil {
		return nil
	}
	lapses := convert(l.Lapses, func(x placement.Lapse) lapseRecord { return lapseRecord(x) })
	return &lossesRecord{l.Lapsing, lapses, l.Missing, l.MissingNames, l.MissingSince}
}

func (r *lossesRecord) losses() *placement.Losses {
	if r == nil {
		return nil
	}
	return &placement.Losses{
		Lapsing: r.Lapsing,
		Lapses:  convert(r.Lapses, func(x lapseRecord) placement.Lapse { return placement.Lapse(x) }),
		Missing: r.Missing, MissingNames: r.MissingNames, MissingSince: r.MissingSince,
	}
}
