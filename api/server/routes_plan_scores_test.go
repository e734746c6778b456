package server

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A forecast follows a previewed table and a live one until the cluster is at rest, however soon they would
// expire. It ignores one that has expired. Slow moves and evict_after make it last longer than the TTL.
func TestPlanOfScores(t *testing.T) {
	b := newPlanBackend(t)
	_, s := b.serve("n1")
	for _, id := range []placement.ChainID{"x", "y", "z"} {
		b.must(fsm.NewPutChain(id, placement.Spec{Desired: 3, SizeBytes: 1 << 20}))
	}
	b.settle()
	held := b.m.View().Usage("n1").Ready
	copiesOnN1 := func(change string) int {
		t.Helper()
		body := `{"bandwidth":1000,"set":{"balance_moves_max":1,"evict_after":"1h"}` + change + `}`
		p := into[api.Plan](t, ask(t, s, http.MethodPost, "/v1/plan", body), http.StatusOK)
		if p.Stopped != "" {
			t.Errorf("the forecast of %s has stopped at its %s", body, p.Stopped)
		}
		return p.Nodes[0].After.Copies
	}
	const rows = `{"node":"n1","score":0},{"node":"n2","score":1},{"node":"n3","score":1},{"node":"n4","score":1}`
	without := copiesOnN1("")
	if got := copiesOnN1(`,"scores":{"s":[` + rows + `]}`); held < 2 || without == 0 || got != 0 {
		t.Errorf("n1 has %d copies; it ends with %d, and with %d without the table", held, got, without)
	}
	if len(scoreTables(t, s)) > 0 {
		t.Error("the preview has stored its table")
	}
	push(t, s, rows)
	if got := copiesOnN1(""); got != 0 {
		t.Errorf("with a live table, n1 ends with %d copies", got)
	}
	if got := copiesOnN1(`,"scores":{"s":[]}`); got != without {
		t.Errorf("with an empty table in its place, n1 ends with %d copies, want %d", got, without)
	}
	b.now = b.now.Add(time.Hour)
	b.must(&fsm.Thaw{})
	if got := copiesOnN1(""); got != without {
		t.Errorf("with an expired table, n1 ends with %d copies, want %d", got, without)
	}
}

// A previewed table moves the chains of a pool with the placement scorer, and of no other.
func TestPlanOfScoresInPool(t *testing.T) {
	const change = `{"scores":{"s":[{"node":"w0","score":0},{"node":"w1","score":1},{"node":"w2","score":1}]}}`
	for scored, want := range map[bool]int{true: 2, false: 0} {
		_, s := newRooms(t, 3, placement.PoolSettings{Scored: scored}).serve("n1")
		moved := 0
		for _, p := range into[api.Plan](t, ask(t, s, http.MethodPost, "/v1/plan", change), http.StatusOK).Pools {
			moved += p.Moved
		}
		if moved != want {
			t.Errorf("scored %t: %d chains move, want %d", scored, moved, want)
		}
	}
}

// A plan with scores has no id, and applying it is refused with the command to use.
func TestScoresAreNotApplied(t *testing.T) {
	_, s := newPlanBackend(t).serve("n1")
	const change = `"drain":["n1"],"scores":{"s":[]}`
	if id := into[api.Plan](t, ask(t, s, http.MethodPost, "/v1/plan", "{"+change+"}"), http.StatusOK).ID; id != "" {
		t.Errorf("the plan has the id %s", id)
	}
	w := ask(t, s, http.MethodPost, "/v1/plan/apply", `{"id":"00",`+change+`}`)
	refusedWith(t, w, api.Invalid, "scores")
	if !strings.Contains(w.Body.String(), "holdfast scores put") {
		t.Errorf("the refusal is %s", w.Body)
	}
}
