package fsm

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/internal/scoretable"
	"github.com/holdfast-cluster/holdfast/placement"
)

// PutScores replaces the table of scores that a source has pushed (docs/concepts/scorers.md#push-scores).
// Added in feature level 13.
type PutScores struct {
	Source string        `cbor:"1,keyasint"`
	TTL    time.Duration `cbor:"2,keyasint"`
	Rows   rowsRecord    `cbor:"3,keyasint"`
}

// RenewScores extends the life of an unchanged score table without sending its rows again. It is refused
// with [placement.StaleGeneration] unless the source's rows still have the given hash. Added in feature
// level 13.
type RenewScores struct {
	Source string        `cbor:"1,keyasint"`
	TTL    time.Duration `cbor:"2,keyasint"`
	SHA256 []byte        `cbor:"3,keyasint"` // of the rows
}

// ClearScores deletes the table of a source, if it has one. Added in feature level 13.
type ClearScores struct {
	Source string `cbor:"1,keyasint"`
}

func (*PutScores) kind() opKind   { return opPutScores }
func (*RenewScores) kind() opKind { return opRenewScores }
func (*ClearScores) kind() opKind { return opClearScores }

// NewPutScores returns the operation that gives a source these rows. They must be sorted as in a
// [placement.ScoreTable].
func NewPutScores(source string, rows []placement.ScoreRow, ttl time.Duration) *PutScores {
	return &PutScores{Source: source, TTL: ttl, Rows: rowsToRecord(rows)}
}

// Renewal returns the operation that has the same effect if the source already has these rows.
func (b *PutScores) Renewal() *RenewScores {
	return &RenewScores{Source: b.Source, TTL: b.TTL, SHA256: b.Rows.hash()}
}

func (t *tx) putScores(b *PutScores) Result {
	if r := t.checkScorePush(b.Source, b.TTL); !r.OK() {
		return r
	}
	rows, err := b.Rows.rows()
	if err != nil {
		return refuse(placement.Invalid, "%v", err)
	}
	old := t.scoreTable(b.Source)
	if old == nil && len(t.scores) >= limits.ScoreSources {
		return refuse(placement.Invalid, "source: %d sources have a table, which is the limit: "+
			"remove one with holdfast scores clear", len(t.scores))
	}
	table := &placement.ScoreTable{Source: b.Source, Rows: rows, Put: t.now, Expires: t.now.Add(b.TTL)}
	if size, ok := t.hasRoom(t.enforcedQuota(), memoryOfScores(table)-memoryOfScores(old)); !ok {
		return refuse(placement.QuotaExceeded, "%s", size.refusal("this table of scores"))
	}
	if t.level >= feature.Paced {
		v := t.liveView()
		table.Lost = relief.Lost(&v, old, rows)
		if t.op.Request.Key != "" {
			table.Actor = t.op.Actor
		}
	}
	t.notePushInFlows(old, table)
	t.setScores(b.Source, table)
	t.nextRevision()
	if old == nil || old.Actor != table.Actor {
		t.auditScoreChange("put-scores", old, table)
	}
	return Result{}
}

func (t *tx) renewScores(b *RenewScores) Result {
	if r := t.checkScorePush(b.Source, b.TTL); !r.OK() {
		return r
	}
	old := t.scoreTable(b.Source)
	if old == nil || !bytes.Equal(rowsToRecord(old.Rows).hash(), b.SHA256) {
		return refuse(placement.StaleGeneration, "source %s has other scores now; put the whole table", b.Source)
	}
	table := *old
	table.Put = t.now
	table.Expires = t.now.Add(b.TTL)
	t.notePushInFlows(old, &table)
	t.setScores(b.Source, &table)
	t.nextRevision()
	return Result{}
}

func (t *tx) clearScores(b *ClearScores) Result {
	if old := t.scoreTable(b.Source); old != nil {
		t.setScores(b.Source, nil)
		t.scoreFlows = slices.DeleteFunc(slices.Clone(t.scoreFlows), func(f Flow) bool {
			return f.ScoredBy == relief.BySource+b.Source
		})
		t.nextRevision()
		t.auditScoreChange("clear-scores", old, nil)
	}
	return Result{}
}

// checkScorePush checks what a put and a renewal have in common.
func (t *tx) checkScorePush(source string, ttl time.Duration) Result {
	if t.level < feature.Steady {
		return refuse(placement.Unsupported,
			"scores: every server must first be upgraded; the cluster is at feature level %d", t.level)
	}
	if err := scoretable.CheckSource(source); err != nil {
		return refuse(placement.Invalid, "source: %v", err)
	}
	if ttl < limits.ScoreTTLMin || ttl > placement.DurationMax {
		return refuse(placement.Invalid, "ttl: %v is not within %v..%v", ttl, limits.ScoreTTLMin, placement.DurationMax)
	}
	return Result{}
}

// auditScoreChange adds to the audit log that a client has added or removed a source, or has changed another
// actor's table. Routine pushes are not recorded, because they would soon crowd out all other records.
func (t *tx) auditScoreChange(name string, before, after *placement.ScoreTable) {
	if t.op.Request.Key == "" {
		return
	}
	describe := func(table *placement.ScoreTable) string {
		var all jsonObject
		if table != nil {
			all.add("source", jsonText(table.Source))
			all.add("rows", strconv.Itoa(len(table.Rows)))
		}
		if before != nil && after != nil && table.Actor != "" {
			all.add("pushed_by", jsonText(table.Actor))
		}
		return all.String()
	}
	t.emitAuditRecord(Act{
		Revision: t.rev, Actor: t.op.Actor, Reason: t.op.Reason, At: t.now, Wall: t.batch.Wall,
		Act: name, Before: describe(before), After: describe(after),
	})
}

// scoreTable returns the table of a source, or nil.
func (s *state) scoreTable(source string) *placement.ScoreTable {
	if i, found := scoretable.Find(s.scores, source); found {
		return s.scores[i]
	}
	return nil
}

// setScores stores the table of a source, or deletes it if table is nil. It adds no [Change]: only the
// scheduler waits for scores, and it compares the tables of its views.
func (s *state) setScores(source string, table *placement.ScoreTable) {
	s.chainMemory += memoryOfScores(table) - memoryOfScores(s.scoreTable(source))
	s.scores = scoretable.With(s.scores, source, table)
}

// shiftScoreTimes adds d to all times in the score tables, so that a jump in cluster time does not expire
// them.
func (s *state) shiftScoreTimes(d time.Duration) {
	for _, old := range s.scores {
		table := *old
		table.Put = old.Put.Add(d)
		table.Expires = old.Expires.Add(d)
		table.Lost = convert(old.Lost, func(r placement.LostRow) placement.LostRow {
			r.Until = r.Until.Add(d)
			return r
		})
		s.setScores(table.Source, &table)
	}
}

// rowsRecord encodes the rows of a score table. It stores each name once, so that a large table fits one
// log entry.
type rowsRecord struct {
	Names []string    `cbor:"1,keyasint,omitempty"` // in the order of their first use
	Cells [][4]uint32 `cbor:"2,keyasint,omitempty"` // chain, node and zone as indexes of Names; then the score
}

func rowsToRecord(rows []placement.ScoreRow) (r rowsRecord) {
	indexes := map[string]uint32{}
	index := func(name string) uint32 {
		i, known := indexes[name]
		if !known {
			i = uint32(len(r.Names)) //nolint:gosec // a table is far smaller
			indexes[name] = i
			r.Names = append(r.Names, name)
		}
		return i
	}
	for _, row := range rows {
		score := uint32(min(uint64(row.Score), uint64(placement.ScoreOne)+1)) //nolint:gosec // a bad score stays bad
		r.Cells = append(r.Cells, [4]uint32{index(row.Chain), index(string(row.Node)), index(row.Zone), score})
	}
	return r
}

// rows returns the rows, or an error unless they are valid, in order, and within the limit.
func (r rowsRecord) rows() ([]placement.ScoreRow, error) {
	if len(r.Cells) > limits.ScoreRows {
		return nil, fmt.Errorf("rows: %d given, at most %d are allowed", len(r.Cells), limits.ScoreRows)
	}
	rows := make([]placement.ScoreRow, len(r.Cells))
	for i, c := range r.Cells {
		if int64(max(c[0], c[1], c[2])) >= int64(len(r.Names)) {
			return nil, errors.New("rows: a name is missing")
		}
		rows[i] = placement.ScoreRow{
			Chain: r.Names[c[0]], Node: placement.NodeID(r.Names[c[1]]), Zone: r.Names[c[2]], Score: placement.Score(c[3]),
		}
		if err := scoretable.CheckRow(rows[i]); err != nil {
			return nil, fmt.Errorf("rows[%d].%w", i, err)
		}
		if i > 0 && scoretable.Compare(rows[i-1], rows[i]) >= 0 {
			return nil, fmt.Errorf("rows[%d]: the rows must be sorted by chain, node and zone, and not repeat", i)
		}
	}
	return rows, nil
}

func (r rowsRecord) hash() []byte {
	sum := sha256.New()
	if err := cborModes.enc.NewEncoder(sum).Encode(r); err != nil {
		panic(err) // these field types always encode
	}
	return sum.Sum(nil)
}

// scoresRecord is a table in a snapshot.
type scoresRecord struct {
	Source  string         `cbor:"1,keyasint"`
	Put     placement.Time `cbor:"2,keyasint"`
	Expires placement.Time `cbor:"3,keyasint"`
	Rows    rowsRecord     `cbor:"4,keyasint"`

	Actor     string           `cbor:"5,keyasint,omitempty"` // from here on: feature level 14
	Lost      rowsRecord       `cbor:"6,keyasint,omitzero"`
	LostUntil []placement.Time `cbor:"7,keyasint,omitempty"` // for each row of Lost
}

func scoresToRecord(t *placement.ScoreTable) scoresRecord {
	return scoresRecord{
		t.Source, t.Put, t.Expires, rowsToRecord(t.Rows), t.Actor,
		rowsToRecord(convert(t.Lost, func(r placement.LostRow) placement.ScoreRow { return r.ScoreRow })),
		convert(t.Lost, func(r placement.LostRow) placement.Time { return r.Until }),
	}
}

func (s *loader) loadScores(body []byte) error {
	var r scoresRecord
	if err := decodeRecord(body, &r); err != nil {
		return err
	}
	rows, err := r.Rows.rows()
	lost, lostErr := r.Lost.rows()
	if len(lost) != len(r.LostUntil) {
		lostErr = cmp.Or(lostErr, errors.New("a lost row has no time"))
	}
	if err := cmp.Or(err, lostErr); err != nil {
		return fmt.Errorf("%w: the scores of source %.80q: %w", errSnapshot, r.Source, err)
	}
	table := &placement.ScoreTable{Source: r.Source, Rows: rows, Put: r.Put, Expires: r.Expires, Actor: r.Actor}
	for i, row := range lost {
		table.Lost = append(table.Lost, placement.LostRow{ScoreRow: row, Until: r.LostUntil[i]})
	}
	s.setScores(r.Source, table)
	return nil
}
