package fsm

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Records are placement's types with numbered CBOR fields. Where a record converts directly
// to its type, the compiler keeps both in sync.

type labelRecord struct {
	Key   string `cbor:"1,keyasint"`
	Value string `cbor:"2,keyasint,omitempty"`
}

func labelsToRecords(l placement.Labels) []labelRecord {
	return convert(l, func(x placement.Label) labelRecord { return labelRecord(x) })
}

func labelsFromRecords(l []labelRecord) placement.Labels {
	return convert(l, func(x labelRecord) placement.Label { return placement.Label(x) })
}

type resourceRecord struct {
	Name   string           `cbor:"1,keyasint"`
	Amount placement.Amount `cbor:"2,keyasint"`
}

func resourcesToRecords(l placement.Resources) []resourceRecord {
	return convert(l, func(x placement.Resource) resourceRecord { return resourceRecord(x) })
}

func resourcesFromRecords(l []resourceRecord) placement.Resources {
	return convert(l, func(x resourceRecord) placement.Resource { return placement.Resource(x) })
}

type numberRecord struct {
	Key    string  `cbor:"1,keyasint"`
	Number float64 `cbor:"2,keyasint"`
}

// capabilitiesToRecords splits capabilities into numbers and texts. A number that keeps its original text,
// such as 10G, is in both lists, which needs [placement.QuotaLevel].
func capabilitiesToRecords(list placement.Capabilities) (numbers []numberRecord, texts []labelRecord) {
	for _, c := range list {
		if c.IsNumber {
			numbers = append(numbers, numberRecord{c.Key, c.Number})
		}
		if !c.IsNumber || c.Text != "" {
			texts = append(texts, labelRecord{c.Key, c.Text})
		}
	}
	return numbers, texts
}

func capabilitiesFromRecords(numbers []numberRecord, texts []labelRecord) placement.Capabilities {
	var list placement.Capabilities
	for _, r := range numbers {
		list = append(list, placement.Capability{Key: r.Key, Number: r.Number, IsNumber: true})
	}
	for _, r := range texts {
		some := numbers[:min(len(numbers), placement.CapabilitiesMax)] // more are refused anyway
		i := slices.IndexFunc(some, func(n numberRecord) bool { return n.Key == r.Key })
		if i >= 0 && list[i].Text == "" && r.Value != "" {
			list[i].Text = r.Value
		} else {
			list = append(list, placement.Capability{Key: r.Key, Text: r.Value})
		}
	}
	slices.SortStableFunc(list, func(a, b placement.Capability) int { return cmp.Compare(a.Key, b.Key) })
	return list
}

// convert maps a slice. It returns nil for an empty one, so that a state has the same
// encoding before and after a snapshot.
func convert[A, B any](in []A, f func(A) B) []B {
	if len(in) == 0 {
		return nil
	}
	out := make([]B, len(in))
	for i, a := range in {
		out[i] = f(a)
	}
	return out
}

func identity[T any](x T) T { return x }

type addressesRecord struct {
	Node    string `cbor:"1,keyasint,omitempty"`
	HTTP    string `cbor:"2,keyasint,omitempty"`
	Service string `cbor:"3,keyasint,omitempty"`
}

type specRecord struct {
	Desired     int              `cbor:"1,keyasint,omitempty"`
	MinReady    int              `cbor:"2,keyasint,omitempty"`
	SizeBytes   int64            `cbor:"3,keyasint,omitempty"`
	Weight      int64            `cbor:"4,keyasint,omitempty"`
	Labels      []labelRecord    `cbor:"5,keyasint,omitempty"`
	Policy      placement.Policy `cbor:"6,keyasint,omitempty"`
	Floor       *float64         `cbor:"7,keyasint,omitempty"`
	Gap         *float64         `cbor:"8,keyasint,omitempty"`
	Cooldown    *time.Duration   `cbor:"9,keyasint,omitempty"`
	RepairDelay *time.Duration   `cbor:"10,keyasint,omitempty"`
	Require     []string         `cbor:"11,keyasint,omitempty"`
	Prefer      []string         `cbor:"12,keyasint,omitempty"`

	Spread       placement.Spread `cbor:"13,keyasint,omitempty"`
	MaxPerZone   int              `cbor:"14,keyasint,omitempty"`
	AntiAffinity []string         `cbor:"15,keyasint,omitempty"`
	Colocate     []string         `cbor:"16,keyasint,omitempty"`
	Near         []string         `cbor:"17,keyasint,omitempty"`
	Owned        bool             `cbor:"18,keyasint,omitempty"` // since feature level 4

	Uses    []resourceRecord    `cbor:"19,keyasint,omitempty"` // since feature level 7
	Isolate placement.Isolation `cbor:"20,keyasint,omitempty"` // since feature level 7
	Pool    placement.PoolID    `cbor:"21,keyasint,omitempty"` // since feature level 10
	Acks    *int                `cbor:"22,keyasint,omitempty"` // since feature level 11

	OnSilence placement.Silence `cbor:"23,keyasint,omitempty"` // since feature level 12
}

func specToRecord(s placement.Spec) specRecord {
	return specRecord{
		s.Desired, s.MinReady, s.SizeBytes, s.Weight, labelsToRecords(s.Labels), s.Policy,
		s.Floor, s.Gap, s.Cooldown, s.RepairDelay, s.Require, s.Prefer,
		s.Spread, s.MaxPerZone, s.AntiAffinity, s.Colocate, s.Near, s.Owned,
		resourcesToRecords(s.Uses), s.Isolate, s.Pool, s.Acks, s.OnSilence,
	}
}

func (r specRecord) spec() placement.Spec {
	return placement.Spec{
		Desired: r.Desired, MinReady: r.MinReady, SizeBytes: r.SizeBytes, Weight: r.Weight,
		Labels: labelsFromRecords(r.Labels), Policy: r.Policy, Floor: r.Floor, Gap: r.Gap,
		Cooldown: r.Cooldown, RepairDelay: r.RepairDelay,
		Require: convert(r.Require, identity[string]), Prefer: convert(r.Prefer, identity[string]),
		Spread: r.Spread, MaxPerZone: r.MaxPerZone, AntiAffinity: convert(r.AntiAffinity, identity[string]),
		Colocate: convert(r.Colocate, identity[string]), Near: convert(r.Near, identity[string]),
		Owned: r.Owned, Uses: resourcesFromRecords(r.Uses), Isolate: r.Isolate, Pool: r.Pool, Acks: r.Acks,
		OnSilence: r.OnSilence,
	}
}

type configRecord struct {
	ScoreFloor         float64            `cbor:"1,keyasint"`
	LazyFloor          float64            `cbor:"2,keyasint"`
	HysteresisGap      float64            `cbor:"3,keyasint"`
	Cooldown           time.Duration      `cbor:"4,keyasint"`
	ConstraintCooldown time.Duration      `cbor:"5,keyasint"`
	TickInterval       time.Duration      `cbor:"6,keyasint"`
	RepairDelay        time.Duration      `cbor:"7,keyasint"`
	RepairPauseMax     time.Duration      `cbor:"8,keyasint"`
	SickAfter          time.Duration      `cbor:"9,keyasint"`
	SwapMode           placement.SwapMode `cbor:"10,keyasint"`
	MovesMax           int                `cbor:"11,keyasint"`
	BalanceMovesMax    int                `cbor:"12,keyasint"`
	DrainMovesMax      int                `cbor:"13,keyasint"`
	NodeMovesInMax     int                `cbor:"14,keyasint"`
	NodeMovesOutMax    int                `cbor:"15,keyasint"`
	RepairMovesInMax   int                `cbor:"16,keyasint"`
	MoveDeadline       time.Duration      `cbor:"17,keyasint"`
	QuarantineAfter    int                `cbor:"18,keyasint"`
	BackoffMin         time.Duration      `cbor:"19,keyasint"`
	BackoffMax         time.Duration      `cbor:"20,keyasint"`
	DropGrace          time.Duration      `cbor:"21,keyasint"`
	RequestTTL         time.Duration      `cbor:"22,keyasint"`
	TombstoneTTL       time.Duration      `cbor:"23,keyasint"`
	ForcedTTL          time.Duration      `cbor:"24,keyasint"`
	MaxVoters          int                `cbor:"25,keyasint"`
	DeadServerTimeout  time.Duration      `cbor:"26,keyasint"`
	WriteCopies        int                `cbor:"27,keyasint"`
	ContentSizeMax     int64              `cbor:"28,keyasint"`
	MoveBandwidth      int64              `cbor:"29,keyasint"`
	MoveHorizon        time.Duration      `cbor:"30,keyasint"`
	LeaseTTL           time.Duration      `cbor:"31,keyasint,omitempty"` // from here on: feature level 4
	HandoverTimeout    time.Duration      `cbor:"32,keyasint,omitempty"`
	OwnerCooldown      time.Duration      `cbor:"33,keyasint,omitempty"`
	DeleteGrace        time.Duration      `cbor:"34,keyasint,omitempty"` // since feature level 6
	BalanceResources   string             `cbor:"35,keyasint,omitempty"` // since feature level 7
	DiskFull           float64            `cbor:"36,keyasint,omitempty"` // since feature level 7
	StateQuota         placement.Quota    `cbor:"37,keyasint,omitempty"` // since feature level 9

	ReturnBanCooldowns placement.BanLength `cbor:"38,keyasint,omitempty"` // since feature level 12
	LoadHalfLife       placement.HalfLife  `cbor:"39,keyasint,omitempty"` // since feature level 13
	EvictAfter         time.Duration       `cbor:"40,keyasint,omitempty"` // since feature level 13
	EvictShare         float64             `cbor:"41,keyasint,omitempty"` // since feature level 14
}

type reportRecord struct {
	Node        placement.NodeID      `cbor:"1,keyasint"`
	Lineage     string                `cbor:"2,keyasint"`
	Incarnation placement.Incarnation `cbor:"3,keyasint"`
	Inventory   bool                  `cbor:"4,keyasint,omitempty"`
	NoSpace     bool                  `cbor:"5,keyasint,omitempty"`
	Items       []reportItemRecord    `cbor:"6,keyasint,omitempty"`
	Revision    placement.Revision    `cbor:"7,keyasint,omitempty"`
	After       placement.ChainID     `cbor:"8,keyasint,omitempty"`
	Until       placement.ChainID     `cbor:"9,keyasint,omitempty"`
}

type reportItemRecord struct {
	Chain      placement.ChainID     `cbor:"1,keyasint"`
	Epoch      placement.Epoch       `cbor:"2,keyasint"`
	Phase      placement.ReportPhase `cbor:"3,keyasint"`
	SHA256     string                `cbor:"4,keyasint,omitempty"`
	SizeBytes  int64                 `cbor:"5,keyasint,omitempty"`
	BytesDone  int64                 `cbor:"6,keyasint,omitempty"`
	BytesTotal int64                 `cbor:"7,keyasint,omitempty"`
	Error      string                `cbor:"8,keyasint,omitempty"`
	Foreign    bool                  `cbor:"9,keyasint,omitempty"`  // since feature level 2
	Staged     bool                  `cbor:"11,keyasint,omitempty"` // since feature level 2
	Successor  placement.NodeID      `cbor:"10,keyasint,omitempty"`
	Version    placement.Revision    `cbor:"12,keyasint,omitempty"` // since feature level 6
	Data       string                `cbor:"13,keyasint,omitempty"` // from here on: feature level 12
	LeftBehind bool                  `cbor:"14,keyasint,omitempty"`
	NoSpace    bool                  `cbor:"15,keyasint,omitempty"`
	Origin     string                `cbor:"16,keyasint,omitempty"` // since feature level 13
}

// MarshalCBOR implements cbor.Marshaler.
func (r *Report) MarshalCBOR() ([]byte, error) {
	return cborModes.enc.Marshal(reportRecord{
		r.Node, r.Lineage, r.Incarnation, r.Inventory, r.NoSpace,
		convert(r.Items, func(x placement.ReportItem) reportItemRecord { return reportItemRecord(x) }),
		r.Revision, r.After, r.Until,
	})
}

// UnmarshalCBOR implements cbor.Unmarshaler.
func (r *Report) UnmarshalCBOR(data []byte) error {
	var rec reportRecord
	if err := cborModes.dec.Unmarshal(data, &rec); err != nil {
		return err
	}
	*r = Report{
		rec.Node, rec.Lineage, rec.Incarnation, rec.Inventory, rec.NoSpace,
		convert(rec.Items, func(x reportItemRecord) placement.ReportItem { return placement.ReportItem(x) }),
		rec.Revision, rec.After, rec.Until,
	}
	return nil
}

type reasonRecord struct {
	Name   placement.ReasonName `cbor:"1,keyasint,omitempty"`
	Detail string               `cbor:"2,keyasint,omitempty"`
}

type decisionRecord struct {
	Kind          placement.Kind     `cbor:"1,keyasint"`
	Cause         placement.Cause    `cbor:"2,keyasint"`
	Chain         placement.ChainID  `cbor:"3,keyasint"`
	ChainRevision placement.Revision `cbor:"4,keyasint"`
	Move          placement.MoveID   `cbor:"5,keyasint,omitempty"`
	From          placement.NodeID   `cbor:"6,keyasint,omitempty"`
	To            placement.NodeID   `cbor:"7,keyasint,omitempty"`
	Source        placement.NodeID   `cbor:"8,keyasint,omitempty"`
	Mode          placement.SwapMode `cbor:"9,keyasint,omitempty"`
	ScoreFrom     placement.Score    `cbor:"10,keyasint,omitempty"`
	ScoreTo       placement.Score    `cbor:"11,keyasint,omitempty"`
	Forced        placement.Revision `cbor:"12,keyasint,omitempty"`
	Reason        reasonRecord       `cbor:"13,keyasint"`
	Relief        bool               `cbor:"14,keyasint,omitempty"` // since feature level 13
	ScoredBy      string             `cbor:"15,keyasint,omitempty"` // since feature level 14
}

func decisionToRecord(d placement.Decision) decisionRecord {
	return decisionRecord{
		d.Kind, d.Cause, d.Chain, d.ChainRevision, d.Move, d.From, d.To, d.Source, d.Mode,
		d.ScoreFrom, d.ScoreTo, d.Forced, reasonRecord(d.Reason), d.Relief, d.ScoredBy,
	}
}

func (r decisionRecord) decision() placement.Decision {
	return placement.Decision{
		Kind: r.Kind, Cause: r.Cause, Chain: r.Chain, ChainRevision: r.ChainRevision, Move: r.Move,
		From: r.From, To: r.To, Source: r.Source, Mode: r.Mode, ScoreFrom: r.ScoreFrom, ScoreTo: r.ScoreTo,
		Forced: r.Forced, Reason: placement.Reason(r.Reason), Relief: r.Relief, ScoredBy: r.ScoredBy,
	}
}
