package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/internal/scoretable"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

func (s *Server) addScoreRoutes() {
	handle(s, route{
		method: http.MethodGet, path: "/v1/scores", id: "list-scores", summary: "The pushed scores of all sources",
		kind: read, level: feature.Steady,
	}, s.listScores)
	handle(s, route{
		method: http.MethodPut, path: "/v1/scores/{source}", id: "put-scores", summary: "Replace the scores of a source",
		kind: write, level: feature.Steady, body: api.ScoresRequest{}, bodyMax: limits.ScoresBytes,
	}, s.putScores)
	handle(s, route{
		method: http.MethodDelete, path: "/v1/scores/{source}", id: "clear-scores", summary: "Delete the scores of a source",
		kind: write, level: feature.Steady, body: api.Act{},
	}, s.clearScores)
}

// scoresWrite has the parameters of a put and of a clear.
type scoresWrite struct {
	Source string `path:"source"`
	WriteParams
}

func (s *Server) listScores(ctx context.Context, _ *ReadParams) (*api.ScoreTables, error) {
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	now := s.now(v)
	render := func(t *placement.ScoreTable) api.ScoreTable {
		return api.ScoreTable{
			Source: t.Source, Put: api.ClusterTime(t.Put), Expires: api.ClusterTime(t.Expires), Expired: now >= t.Expires,
			Rows: list(t.Rows, renderScoreRow), Warnings: s.tableWarnings(v, t.Source, t.Rows),
		}
	}
	return &api.ScoreTables{Now: api.ClusterTime(now), Tables: list(v.Scores, render)}, nil
}

func renderScoreRow(r placement.ScoreRow) api.ScoreRow {
	return api.ScoreRow{Chain: r.Chain, Node: string(r.Node), Zone: r.Zone, Score: r.Score.Float()}
}

func (s *Server) putScores(ctx context.Context, in *scoresWrite) (*api.ScoresPut, error) {
	x := exchangeOf(ctx)
	if err := scoretable.CheckSource(in.Source); err != nil {
		return nil, api.InvalidField("source", "source: %v", err)
	}
	var body api.ScoresRequest
	if err := x.decode(&body, false); err != nil {
		return nil, err
	}
	rows, err := readScoreRows("rows", body.Rows, givenScores(x.body).Rows)
	if err != nil {
		return nil, err
	}
	ttl := *cmp.Or(body.TTL, new(api.Duration(api.ScoreTTLDefault))) // the state machine checks it
	reason, err := x.reasonOf("")
	if err != nil {
		return nil, err
	}
	if err := s.awaitLevel(ctx, feature.Steady, "pushing scores"); err != nil {
		return nil, err
	}
	old := scoreTable(s.cfg.State.View(), in.Source)
	unchanged := old != nil && slices.Equal(old.Rows, rows)
	put := fsm.NewPutScores(in.Source, rows, time.Duration(ttl))
	var op fsm.Body = put
	if unchanged {
		op = put.Renewal()
	}
	r, err := s.submit(ctx, reason, x.request, op)
	if err == nil && r.Code == placement.StaleGeneration {
		// Another write has changed the table meanwhile. The refusal is remembered, so the put needs its own key.
		unchanged = false
		r, err = s.submit(ctx, reason, fsm.Request{Key: x.request.Key + "/1", Hash: x.request.Hash}, put)
	}
	if err := cmp.Or(err, refused(r)); err != nil {
		return nil, err
	}
	return &api.ScoresPut{
		Revision: uint64(r.Revision), Source: in.Source, Rows: len(rows), Unchanged: unchanged && !r.Replayed, TTL: ttl,
		Warnings: s.tableWarnings(s.cfg.State.View(), in.Source, rows),
	}, nil
}

func (s *Server) clearScores(ctx context.Context, in *scoresWrite) (*api.Done, error) {
	x := exchangeOf(ctx)
	if err := scoretable.CheckSource(in.Source); err != nil {
		return nil, api.InvalidField("source", "source: %v", err)
	}
	var body api.Act
	reason, err := x.decodeWithReason(&body, &body.Reason, true)
	if err != nil {
		return nil, err
	}
	v, err := s.readLatest(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.requireLevel(feature.Steady, "clearing scores"); err != nil {
		return nil, err
	}
	if scoreTable(v, in.Source) == nil && !v.Answered(x.request.Key) {
		return nil, api.NewProblem(api.NotFound, "source %s has no scores: holdfast scores show lists the sources", in.Source)
	}
	return s.commit(ctx, reason, &fsm.ClearScores{Source: in.Source})
}

// scoreTable returns the table of a source, or nil.
func scoreTable(v *fsm.View, source string) *placement.ScoreTable {
	for _, t := range v.Scores {
		if t.Source == source {
			return t
		}
	}
	return nil
}

// previewScores returns v as if the tables of a plan had just been pushed, and their warnings.
func (s *Server) previewScores(ctx context.Context, v *fsm.View, c *api.PlanChange) (*fsm.View, []string, error) {
	if len(c.Scores) == 0 {
		return v, nil, nil
	}
	if err := s.requireLevel(feature.Steady, "pushing scores"); err != nil {
		return nil, nil, err
	}
	if len(c.Scores) > limits.ScoreSources {
		return nil, nil, api.InvalidField("scores", "scores: %d sources given, at most %d are allowed",
			len(c.Scores), limits.ScoreSources)
	}
	given := givenScores(exchangeOf(ctx).body).Scores
	now := s.now(v)
	preview := *v
	preview.Now = now
	var warnings []string
	for _, source := range sortedNames(c.Scores) {
		if err := scoretable.CheckSource(source); err != nil {
			return nil, nil, api.InvalidField("scores", "scores: %v", err)
		}
		rows, err := readScoreRows("scores."+source, c.Scores[source], given[source])
		if err != nil {
			return nil, nil, err
		}
		table := &placement.ScoreTable{Source: source, Rows: rows, Put: now, Expires: now.Add(placement.DurationMax)}
		table.Lost = relief.Lost(&preview.View, scoreTable(v, source), rows)
		preview.Scores = scoretable.With(preview.Scores, source, table)
		for _, w := range s.tableWarnings(&preview, source, rows) {
			warnings = append(warnings, "source "+source+": "+w)
		}
	}
	return &preview, warnings, nil
}

// givenScore tells a row without a score from one with the score 0, which would evict copies.
type givenScore struct {
	Score *float64 `json:"score"`
}

// givenTables has the scores in the body of a put or of a plan.
type givenTables struct {
	Rows   []givenScore            `json:"rows"`
	Scores map[string][]givenScore `json:"scores"`
}

// givenScores reads a body again that has been decoded strictly.
func givenScores(body []byte) (given givenTables) {
	_ = json.Unmarshal(body, &given) // what it cannot read counts as missing
	return given
}

// readScoreRows checks the rows in a field of a request, and returns them as a table has them.
func readScoreRows(field string, in []api.ScoreRow, given []givenScore) ([]placement.ScoreRow, error) {
	if in == nil {
		return nil, api.InvalidField(field, "%s: a list of rows is required", field)
	}
	rows := make([]placement.ScoreRow, 0, len(in))
	first := map[placement.ScoreRow]int{} // the index in the request, by the row without its score
	for i, r := range in {
		row := placement.ScoreRow{Chain: cmp.Or(r.Chain, "*"), Node: placement.NodeID(r.Node), Zone: r.Zone}
		err := scoretable.CheckRow(row)
		score, _ := placement.ScoreOf(r.Score)
		earlier, repeated := first[row]
		switch {
		case err != nil:
		case i >= len(given) || given[i].Score == nil:
			err = placement.FieldErrorf("score", "a number from 0 to 1 is required")
		case r.Score < 0 || r.Score > 1:
			err = placement.FieldErrorf("score", "%v is not within 0..1", r.Score)
		case repeated && r.Score != in[earlier].Score:
			err = placement.FieldErrorf("score", "%v contradicts %v in %s[%d], which has the same chain, node and zone",
				r.Score, in[earlier].Score, field, earlier)
		case !repeated:
			first[row] = i
			row.Score = score
			rows = append(rows, row)
		}
		if bad, ok := errors.AsType[*placement.FieldError](err); ok {
			name := fmt.Sprintf("%s[%d].%s", field, i, bad.Field)
			return nil, api.InvalidField(name, "%s: %v", name, bad.Err)
		}
	}
	slices.SortFunc(rows, scoretable.Compare)
	return rows, checkScoresFit(rows)
}

// checkScoresFit refuses rows whose names are too long for one entry of the log.
func checkScoresFit(rows []placement.ScoreRow) error {
	size, err := fsm.EncodedSize(fsm.Op{Body: fsm.NewPutScores("", rows, 0)})
	if err == nil && size > entryBytesMax {
		return api.NewProblem(api.TooLarge, "the table takes %s in the log, at most %s are allowed: "+
			"name groups of chains by a label, or split the table between several sources",
			units.FormatSize(int64(size)), units.FormatSize(entryBytesMax))
	}
	return err //nolint:wrapcheck // a defect
}
