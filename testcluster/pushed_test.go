package testcluster_test

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// A table that is pushed through a follower must be the same, with the same expiry, after the leader's death
// and after a restore. Then it expires on time.
func TestPushedScoresSurvive(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
		c.Settle()
		leader := c.WaitLeader()
		cl := c.Client(leader%3 + 1)
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		tables := func() []api.ScoreTable {
			t.Helper()
			all, err := cl.Scores(t.Context())
			must(err)
			return all.Tables
		}
		rows := []api.ScoreRow{
			{Chain: "*", Node: string(c.ID(1)), Score: 0.1},
			{Chain: "*", Node: string(c.ID(2)), Score: 0.9},
		}
		_, err := cl.PutScores(t.Context(), "", rows, 2*time.Minute)
		must(err)
		want := tables()
		if len(want) != 1 || want[0].Source != api.ScoreSourceDefault || !cmp.Equal(want[0].Rows, rows) {
			t.Fatalf("the tables are %+v", want)
		}

		c.Kill(leader)
		c.WaitLeader()
		if diff := cmp.Diff(want, tables()); diff != "" {
			t.Errorf("after the failover (-want +got):\n%s", diff)
		}
		c.Restart(leader)
		c.Settle()

		s, err := cl.Snapshot(t.Context())
		must(err)
		saved, err := io.ReadAll(s)
		must(err)
		must(s.Close())
		_, err = cl.ClearScores(t.Context(), "", "test")
		must(err)
		_, err = cl.Restore(t.Context(), s.Cluster, bytes.NewReader(saved), int64(len(saved)), client.Because("test"))
		must(err)
		c.Settle()
		if diff := cmp.Diff(want, tables()); diff != "" {
			t.Errorf("after the restore (-want +got):\n%s", diff)
		}
		c.CheckSame()

		c.Advance(2 * time.Minute)
		if got := tables(); !got[0].Expired {
			t.Errorf("after their TTL, the tables are %+v", got)
		}
	})
}

// The expiry of a table must be committed, even in an idle cluster. Otherwise the table would count again after
// a restart of all nodes, which know only the committed time.
func TestExpiryOfScoresIsCommitted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 1})
		c.Settle()
		if _, err := c.Client().PutScores(t.Context(), "", nil, time.Minute); err != nil {
			t.Fatal(err)
		}
		c.Advance(time.Minute + 5*time.Second)
		if v := c.View(1); v.Now < v.Scores[0].Expires {
			t.Errorf("the committed time is %v, and the table expires at %v", v.Now.Seconds(), v.Scores[0].Expires.Seconds())
		}
	})
}
