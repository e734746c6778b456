package fsm

import (
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// The records of pools, which only the snapshot has.

type poolRecord struct {
	ID             placement.PoolID     `cbor:"1,keyasint"`
	Slots          int                  `cbor:"2,keyasint,omitempty"`
	OnDemand       bool                 `cbor:"3,keyasint,omitempty"`
	OnSilence      placement.Silence    `cbor:"4,keyasint"`
	ChainsMax      int                  `cbor:"5,keyasint,omitempty"`
	Generation     placement.Generation `cbor:"6,keyasint"`
	Created        placement.Time       `cbor:"7,keyasint"`
	Deleted        bool                 `cbor:"8,keyasint,omitempty"`
	BrakeUntil     placement.Time       `cbor:"9,keyasint,omitempty"`
	BrakeChainsMax int                  `cbor:"10,keyasint,omitempty"`

	Settings *poolSettingsRecord `cbor:"11,keyasint,omitempty"` // from here on: feature level 12
	Starting bool                `cbor:"12,keyasint,omitempty"`
	Holds    []holdRecord        `cbor:"13,keyasint,omitempty"`
	Crashes  *crashesRecord      `cbor:"14,keyasint,omitempty"`

	Losses *lossesRecord `cbor:"15,keyasint,omitempty"` // since feature level 13
}

// poolSettingsRecord encodes [placement.PoolSettings] in snapshots and in [PutPool].
type poolSettingsRecord struct {
	WorkerChainsMax int           `cbor:"1,keyasint,omitempty"`
	WorkersMin      int           `cbor:"2,keyasint,omitempty"`
	Weight          int64         `cbor:"3,keyasint,omitempty"`
	Require         []string      `cbor:"4,keyasint,omitempty"`
	Prefer          []string      `cbor:"5,keyasint,omitempty"`
	Scored          bool          `cbor:"6,keyasint,omitempty"`
	Cooldown        time.Duration `cbor:"7,keyasint,omitempty"`
	HandoverTimeout time.Duration `cbor:"8,keyasint,omitempty"`
	NoQuarantine    bool          `cbor:"9,keyasint,omitempty"`
}

type holdRecord struct {
	Name        string                `cbor:"1,keyasint"`
	Eligibility placement.Eligibility `cbor:"2,keyasint"`
}

type crashesRecord struct {
	Count  int                   `cbor:"1,keyasint"`
	Last   placement.Incarnation `cbor:"2,keyasint"`
	Recent []crashRecord         `cbor:"3,keyasint,omitempty"`
	Blamed []placement.ChainID   `cbor:"4,keyasint,omitempty"`
}

type crashRecord struct {
	Number  int                   `cbor:"1,keyasint"`
	Session placement.Incarnation `cbor:"2,keyasint"`
	Name    string                `cbor:"3,keyasint"`
	At      placement.Time        `cbor:"4,keyasint"`
}

func crashesToRecord(c *placement.Crashes) *crashesRecord {
	if c == nil {
		return nil
	}
	recent := convert(c.Recent, func(x placement.Crash) crashRecord { return crashRecord(x) })
	return &crashesRecord{c.Count, c.Last, recent, c.Blamed}
}

func (r *crashesRecord) crashes() *placement.Crashes {
	if r == nil {
		return nil
	}
	recent := convert(r.Recent, func(x crashRecord) placement.Crash { return placement.Crash(x) })
	return &placement.Crashes{Count: r.Count, Last: r.Last, Recent: recent, Blamed: r.Blamed}
}

type workerRecord struct {
	ID       placement.Incarnation `cbor:"1,keyasint"`
	Pool     placement.PoolID      `cbor:"2,keyasint"`
	Process  placement.ProcessHash `cbor:"3,keyasint"`
	Name     string                `cbor:"4,keyasint,omitempty"`
	Address  string                `cbor:"5,keyasint,omitempty"`
	Zone     string                `cbor:"6,keyasint,omitempty"`
	Labels   []labelRecord         `cbor:"7,keyasint,omitempty"`
	Since    placement.Time        `cbor:"8,keyasint"`
	Stopping bool                  `cbor:"9,keyasint,omitempty"`
	Revision placement.Revision    `cbor:"10,keyasint"`

	Weight      int64                 `cbor:"11,keyasint,omitempty"` // from here on: feature level 12
	ChainsMax   int                   `cbor:"12,keyasint,omitempty"`
	Eligibility placement.Eligibility `cbor:"13,keyasint,omitempty"`
	Conditions  []conditionRecord     `cbor:"14,keyasint,omitempty"`

	Relief reliefRecord `cbor:"15,keyasint,omitzero"` // from here on: feature level 14
	Intake reliefRecord `cbor:"16,keyasint,omitzero"`
}

// poolsRecord is the part of the header about pools.
type poolsRecord struct {
	Pools   int  `cbor:"1,keyasint,omitempty"`
	Workers int  `cbor:"2,keyasint,omitempty"`
	Former  int  `cbor:"3,keyasint,omitempty"`
	Held    bool `cbor:"4,keyasint,omitempty"`
}

// header counts the records of the table, which may be nil.
func (p *poolTable) header(held bool) poolsRecord {
	if p == nil {
		return poolsRecord{Held: held}
	}
	return poolsRecord{p.all.Len(), p.workers.Len(), p.formerChains.Len(), held}
}

// writePools writes the table, which may be nil.
func (w *recordWriter) writePools(t *poolTable) {
	if t == nil {
		return
	}
	t.all.Scan(func(_ placement.PoolID, p *placement.Pool) bool {
		return w.writeRecord(recPool, poolRecord{
			p.ID, p.Slots, p.OnDemand, p.OnSilence, p.ChainsMax, p.Generation, p.Created, p.Deleted, p.Brake.Until, p.Brake.ChainsMax,
			(*poolSettingsRecord)(p.Settings), p.Starting,
			convert(p.Holds.List(), func(h placement.Hold) holdRecord { return holdRecord(h) }),
			crashesToRecord(p.Crashes), lossesToRecord(p.Losses),
		})
	})
	t.workers.Scan(func(_ placement.Incarnation, x *placement.Worker) bool {
		return w.writeRecord(recWorker, workerRecord{
			x.ID, x.Pool, x.Process, x.Name, x.Address, x.Zone, labelsToRecords(x.Labels), x.Since, x.Stopping, x.Revision,
			x.Weight, x.ChainsMax, x.Eligibility,
			convert(x.Conditions, func(c placement.Condition) conditionRecord { return conditionRecord(c) }),
			reliefRecord(x.Relief), reliefRecord(x.Intake),
		})
	})
	t.formerChains.Scan(func(id placement.ChainID, _ struct{}) bool { return w.writeRecord(recFormerPoolChain, id) })
}

func (s *loader) loadPool(body []byte) error {
	var r poolRecord
	if err := s.decode(body, &r); err != nil {
		return err
	}
	p := &placement.Pool{
		ID: r.ID, Slots: r.Slots, OnDemand: r.OnDemand, OnSilence: r.OnSilence, ChainsMax: r.ChainsMax,
		Generation: r.Generation, Created: r.Created, Deleted: r.Deleted,
		Brake: placement.Brake{Until: r.BrakeUntil, ChainsMax: r.BrakeChainsMax},

		Settings: (*placement.PoolSettings)(r.Settings), Starting: r.Starting, Crashes: r.Crashes.crashes(),
		Losses: r.Losses.losses(),
	}
	for _, h := range r.Holds {
		p.Holds = p.Holds.With(h.Name, h.Eligibility)
	}
	if err := p.Check(); err != nil && !s.lenient {
		return fmt.Errorf("%w: a pool cannot be read: %w", errSnapshot, err)
	}
	s.setPool(p)
	return nil
}

func (s *loader) loadWorker(r *workerRecord) {
	s.addWorker(&placement.Worker{
		ID: r.ID, Pool: s.internPool(r.Pool), Process: r.Process, Name: r.Name, Address: r.Address, Zone: r.Zone,
		Labels: labelsFromRecords(r.Labels), Since: r.Since, Stopping: r.Stopping, Revision: r.Revision,
		Weight: r.Weight, ChainsMax: r.ChainsMax, Eligibility: r.Eligibility,
		Conditions: convert(r.Conditions, func(c conditionRecord) placement.Condition { return placement.Condition(c) }),
		Relief:     placement.Relief(r.Relief), Intake: placement.Relief(r.Intake),
	})
}

// internPool returns the shared copy of a pool's name.
func (s *loader) internPool(id placement.PoolID) placement.PoolID {
	return placement.PoolID(s.intern(placement.NodeID(id)))
}

// endSessions prepares the saved pools for a restore. It ends all sessions, and suspends grants until
// [ResumePools]. It does so even if the state has no pool, because workers of a forgotten pool may still
// have leases (docs/internals/rules.md#w6).
func (s *state) endSessions(present *View) {
	for _, w := range mapOf(s.pools.workers).Values() {
		s.dropWorker(w)
	}
	for _, old := range mapOf(s.pools.all).Values() {
		p := *old
		p.Brake = placement.Brake{}
		p.Starting = p.Policy().WorkersMin > 0
		if s.setPool(&p); p.Deleted {
			s.dropPool(p.ID)
		}
	}
	s.pools.grantsSuspended, s.pools.formerChains = s.level >= placement.PoolsLevel, forkPools(present).formerChains
	if present.Owners == nil {
		return
	}
	present.Owners.Ascend("", func(id placement.ChainID, o *placement.Owner) bool {
		if c := s.chain(id); o.Pool != "" && (c == nil || c.Spec.Pool == "") {
			s.pools.formerChains.Set(id, struct{}{})
		}
		return true
	})
}
