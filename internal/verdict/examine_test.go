package verdict

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
)

// examinerOf returns the state of some nodes, and an examiner for the leader a.
func examinerOf(t *testing.T, now func() time.Time, nodes ...string) (*fsm.View, *Examiner) {
	m := simcluster.New()
	ops := []fsm.Op{{Body: &fsm.Genesis{ClusterID: "c", Name: "n", Lineage: "l"}}}
	for _, id := range nodes {
		ops = append(ops, fsm.Op{Body: &fsm.Announce{
			Node: placement.NodeID(id), Instance: id, Process: "p", Role: placement.RoleServer, FeatureLevel: fsm.Level,
		}})
	}
	ops = append(ops, fsm.Op{Body: &fsm.RaiseLevel{Level: fsm.Level}})
	if _, err := m.Do(ops...); err != nil {
		t.Fatal(err)
	}
	leader := reconcile.New(reconcile.Config{
		Node: "a", View: m.Machine.View, Clock: func() (_, _ placement.Time) { return 0, 0 },
	})
	return m.Machine.View(), NewExaminer(Config{
		Node: "a", Instance: "a", Now: now, Probes: leader.Probes,
		Servers:     func() []Server { return nil },
		ReportEvery: func(int) time.Duration { return time.Second },
	})
}

// The round trips to b become slow. If c answers as before, b is blamed. If the echo to c is overdue at the same time,
// the leader's own link may be at fault, and the earlier readings of c prove nothing.
func TestS33OverdueEchoIsNoFastLink(t *testing.T) {
	const quietRounds, slowRounds = 12, 6
	blamesB := func(op fsm.Op) bool {
		c, ok := op.Body.(*fsm.SetCondition)
		return ok && c.Node == "b" && c.Kind == placement.ConditionSlowLink
	}
	for _, isOverdue := range []bool{false, true} {
		now := time.Unix(1, 0)
		view, e := examinerOf(t, func() time.Time { return now }, "a", "b", "c")
		isBlamed := false
		for round := range quietRounds + slowRounds {
			echoes, _ := e.Due(view)
			isBlamed = isBlamed || slices.ContainsFunc(e.Judge(view).Ops, blamesB)
			for _, echo := range echoes {
				took := time.Millisecond
				if round >= quietRounds && echo.Instance == "b" {
					took = 200 * time.Millisecond
				}
				if round < quietRounds || echo.Instance != "c" || !isOverdue {
					echo.Done(Echoed{Answer: &rpc.EchoAnswer{}, Took: took})
				}
			}
			now = now.Add(ExamineEvery)
		}
		if isBlamed == isOverdue {
			t.Errorf("the echo to c is overdue: %t; b is blamed: %t", isOverdue, isBlamed)
		}
	}
}

// While the link to b is in doubt, a small cluster measures the link to c as often, so that chance does not decide
// the comparison. A healthy cluster and a large one keep to one echo a second.
func TestS33ComparesLinksOnEqualEvidence(t *testing.T) {
	const rounds = 8
	for name, c := range map[string]struct {
		nodes     []string
		firstTrip time.Duration // to b
		want      int           // echoes to c
	}{
		"small, in doubt": {[]string{"a", "b", "c"}, 200 * time.Millisecond, rounds},
		"small, healthy":  {[]string{"a", "b", "c"}, time.Millisecond, 2},
		"large, in doubt": {[]string{"a", "b", "c", "d", "e", "f"}, 200 * time.Millisecond, 2},
	} {
		now := time.Unix(1, 0)
		view, e := examinerOf(t, func() time.Time { return now }, c.nodes...)
		asked := map[string]int{}
		for round := range rounds {
			echoes, _ := e.Due(view)
			for _, echo := range echoes {
				asked[echo.Instance]++
				took := time.Millisecond
				if round == 0 && echo.Instance == "b" {
					took = c.firstTrip
				}
				echo.Done(Echoed{Answer: &rpc.EchoAnswer{}, Took: took})
			}
			now = now.Add(ExamineEvery)
		}
		if asked["c"] != c.want {
			t.Errorf("%s: c got %d echoes in %d rounds, want %d", name, asked["c"], rounds, c.want)
		}
	}
}
