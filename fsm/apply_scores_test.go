package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/placement"
)

// someScores returns rows of every kind. Node a gets that score.
func someScores(score placement.Score) []placement.ScoreRow {
	return []placement.ScoreRow{
		{Chain: "*", Zone: "east", Score: placement.ScoreOne},
		{Chain: "*", Node: "a", Score: score},
		{Chain: "c1", Node: "pod:80"},
		{Chain: "example.com/team=blue", Node: "b", Score: 7},
	}
}

// manyScores returns n rows, each for another chain with an id as long as a UUID.
func manyScores(n int) (rows []placement.ScoreRow) {
	for i := range n {
		node := placement.NodeID(fmt.Sprintf("node-%03d", i%100))
		rows = append(rows, placement.ScoreRow{Chain: fmt.Sprintf("%036d", i), Node: node, Score: 999_999})
	}
	return rows
}

// A put replaces only the table of its source. It changes the revision, but neither earlier views nor
// anything that a watcher waits for. An expired table stays.
func TestPutScores(t *testing.T) {
	r := newRig(t, "a", "b")
	r.do(NewPutScores("two", someScores(1), time.Minute))
	r.do(NewPutScores("one", someScores(2), time.Second))
	before, first := r.m.View(), r.now
	r.pass(time.Hour)
	r.do(NewPutScores("two", someScores(3), time.Minute))
	want := []*placement.ScoreTable{
		{Source: "one", Rows: someScores(2), Put: first, Expires: first.Add(time.Second)},
		{Source: "two", Rows: someScores(3), Put: r.now, Expires: r.now.Add(time.Minute)},
	}
	if diff := cmp.Diff(want, r.m.View().Scores); diff != "" {
		t.Errorf("tables (-want +got):\n%s", diff)
	}
	put := r.m.View().Revision
	r.do(&ClearScores{"one"})
	v := r.m.View()
	if diff := cmp.Diff(want[1:], v.Scores); diff != "" {
		t.Errorf("tables after a clear (-want +got):\n%s", diff)
	}
	if put <= before.Revision || v.Revision <= put {
		t.Errorf("the revisions are %d, %d and %d", before.Revision, put, v.Revision)
	}
	if len(before.Scores) != 2 || !slices.Equal(before.Scores[1].Rows, someScores(1)) {
		t.Errorf("an earlier view has changed: %v", before.Scores)
	}
	v.ChangedSince(before.Revision, func(c Change) bool {
		t.Errorf("watchers see %+v", c)
		return true
	})
}

// Apply checks a table itself, and a refused one changes nothing.
func TestBadScores(t *testing.T) {
	r := newRig(t, "a")
	r.do(NewPutScores("s", someScores(1), time.Minute))
	type row = placement.ScoreRow
	put := func(rows ...row) Body { return NewPutScores("s", rows, time.Minute) }
	for i, bad := range []struct {
		body Body
		want string
	}{
		{put(row{Chain: "*", Node: "a", Score: placement.ScoreOne + 1}), "rows[0].score"},
		{put(row{Chain: "*", Node: "a", Score: -1 << 32}), "rows[0].score"},
		{put(row{Chain: "*"}), "rows[0].node"},
		{put(row{Chain: "*", Node: "a", Zone: "z"}), "rows[0].node"},
		{put(row{Chain: "*", Node: "a\n"}), "rows[0].node"},
		{put(row{Chain: "*", Zone: "\xff"}), "rows[0].zone"},
		{put(row{Node: "a"}), "rows[0].chain"},
		{put(row{Chain: "c*", Node: "a"}), "rows[0].chain"},
		{put(row{Chain: "=blue", Node: "a"}), "rows[0].chain"},
		{put(row{Chain: "*", Node: "b"}, row{Chain: "*", Node: "a"}), "rows[1]"},
		{put(row{Chain: "*", Node: "a"}, row{Chain: "*", Node: "a", Score: 1}), "rows[1]"},
		{put(manyScores(limits.ScoreRows + 1)...), "rows: 10001 given"},
		{&PutScores{"s", time.Minute, rowsRecord{[]string{"*"}, [][4]uint32{{0, 1, 0, 0}}}}, "rows: a name"},
		{NewPutScores("a b", nil, time.Minute), "source"},
		{NewPutScores("s", nil, 0), "ttl"},
		{NewPutScores("s", someScores(1), placement.DurationMax+1).Renewal(), "ttl"},
	} {
		before := r.still()
		if got := r.try(bad.body); got.Code != placement.Invalid || !strings.HasPrefix(got.Detail, bad.want) {
			t.Errorf("case %d got %q (%s), want a refusal of %s", i, got.Code, got.Detail, bad.want)
		}
		if !bytes.Equal(before, r.still()) {
			t.Errorf("case %d has changed the state", i)
		}
	}
	newRigAt(t, feature.Steady-1).refuses(placement.Unsupported, put())
}

// The largest table fits one entry. Its renewal is small, and is refused once the table has changed.
func TestRenewScores(t *testing.T) {
	r := newRig(t, "a")
	rows := manyScores(limits.ScoreRows)
	put := NewPutScores("s", rows, time.Minute)
	r.refuses(placement.StaleGeneration, put.Renewal())
	r.do(put)
	if size, err := EncodedSize(Op{Body: put.Renewal()}); err != nil || size > 100 {
		t.Errorf("a renewal has %d bytes (%v)", size, err)
	}
	r.pass(time.Hour)
	before := r.m.View().Revision
	r.do(put.Renewal())
	v := r.m.View()
	if got := v.Scores[0]; got.Put != r.now || got.Expires != r.now.Add(time.Minute) || !slices.Equal(got.Rows, rows) {
		t.Errorf("at %v, the table was put at %v, expires at %v and has %d rows", r.now, got.Put, got.Expires, len(got.Rows))
	}
	if v.Revision == before {
		t.Error("the table counts again, but the revision is the same")
	}
	rows[0].Score--
	r.do(NewPutScores("s", rows, time.Minute))
	r.refuses(placement.StaleGeneration, put.Renewal())
}

// The quota and the number of sources limit new tables, but not those that replace one as large.
func TestScoresAreLimited(t *testing.T) {
	r := newRig(t, "a")
	r.configure(func(c *placement.Config) { c.StateQuota = 64 << 10 })
	empty := r.m.View().Size()
	r.do(NewPutScores("large", manyScores(300), time.Minute))
	r.refuses(placement.QuotaExceeded, NewPutScores("other", manyScores(300), time.Minute))
	r.do(NewPutScores("large", manyScores(300), time.Hour))
	r.do(&ClearScores{"large"})
	if got := r.m.View().Size(); got != empty {
		t.Errorf("without tables, the size is %+v, want %+v", got, empty)
	}
	for i := range limits.ScoreSources {
		r.do(NewPutScores(fmt.Sprint("s", i), nil, time.Minute))
	}
	r.refuses(placement.Invalid, NewPutScores("other", nil, time.Minute))
	r.do(NewPutScores("s0", someScores(1), time.Minute))
}

// Of a source's pushes, the audit has only the first and the clear.
func TestScoresInAudit(t *testing.T) {
	r := newRig(t, "a")
	second := NewPutScores("s", someScores(2), time.Minute)
	for i, body := range []Body{
		NewPutScores("s", someScores(1), time.Minute), second, second.Renewal(), &ClearScores{"s"}, &ClearScores{"s"},
	} {
		request := Request{strconv.Itoa(i), make([]byte, HashBytes)}
		r.batch(Batch{Ops: []Op{{Actor: actor, Request: request, Body: body}}})
	}
	var got []string
	r.m.View().Acts(0, func(a *Act) bool {
		got = append(got, a.Act+" "+a.Before+" "+a.After)
		return true
	})
	want := []string{`clear-scores {"source":"s","rows":4} {}`, `put-scores {} {"source":"s","rows":4}`}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("acts (-want +got):\n%s", diff)
	}
}

// A changed table from another actor is audited, and the next ones of that actor are not. A snapshot keeps who it was,
// and the low rows that the table has lost.
func TestScoresOfAnotherActor(t *testing.T) {
	r := newRig(t, "a")
	for i, who := range []string{"cron", "cron", "ann", "ann"} {
		request := Request{strconv.Itoa(i), make([]byte, HashBytes)}
		r.batch(Batch{Ops: []Op{{Actor: who, Request: request, Body: NewPutScores("s", someScores(1)[:4-i], time.Hour)}}})
	}
	var got []string
	r.m.View().Acts(0, func(a *Act) bool {
		got = append(got, a.Actor+" "+a.Before)
		return true
	})
	if diff := cmp.Diff([]string{`ann {"source":"s","rows":3,"pushed_by":"cron"}`, "cron {}"}, got); diff != "" {
		t.Errorf("acts (-want +got):\n%s", diff)
	}
	saved, err := ReadSnapshot(bytes.NewReader(r.bytes()))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(r.m.View().Scores, saved.Scores); diff != "" || len(saved.Scores[0].Lost) != 3 {
		t.Errorf("%d rows are lost; the table (-before +after a snapshot):\n%s", len(saved.Scores[0].Lost), diff)
	}
}

// Snapshots and forks have the tables. A restore counts the time since the snapshot only if it is of the
// same cluster, whose clock knows it.
func TestScoresSurvive(t *testing.T) {
	r := newRig(t, "a")
	r.do(NewPutScores("empty", nil, time.Second))
	r.do(NewPutScores("s", someScores(1), time.Hour))
	v, saved := r.m.View(), r.bytes()
	read, err := ReadSnapshot(bytes.NewReader(saved))
	if err != nil {
		t.Fatal(err)
	}
	for _, got := range []*View{read, v.Fork().View()} {
		if diff := cmp.Diff(v.Scores, got.Scores); diff != "" || got.Size() != v.Size() {
			t.Errorf("size %+v, want %+v; tables (-want +got):\n%s", got.Size(), v.Size(), diff)
		}
	}
	r.do(&ClearScores{"s"})
	r.pass(20 * time.Minute)
	other := *r.m.View()
	other.ClusterID, other.Lineage = "other", "other"
	for present, want := range map[*View]time.Duration{r.m.View(): 40 * time.Minute, &other: time.Hour} {
		var out bytes.Buffer
		if err := Rewrite(bytes.NewReader(saved), present, "next", &out); err != nil {
			t.Fatal(err)
		}
		restored, err := ReadSnapshot(&out)
		if err != nil {
			t.Fatal(err)
		}
		table := restored.Scores[1]
		if left := table.Expires.Sub(restored.Now); left != want || !slices.Equal(table.Rows, someScores(1)) {
			t.Errorf("in %s, the table has %v left, want %v; its rows are %v", present.ClusterID, left, want, table.Rows)
		}
	}
}
