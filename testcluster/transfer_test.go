package testcluster_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// Each request transfers the leadership once, even through a node that loses the response
// because the leader has changed.
func TestTransferOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
		for range 20 {
			leader := c.WaitLeader()
			before, through := c.View(leader).Term, 1+leader%3
			if _, err := c.Client(through).TransferLeadership(t.Context(), "", "test"); err != nil {
				t.Fatal(err)
			}
			if now := c.View(c.WaitLeader()).Term; now != before+1 {
				t.Errorf("a transfer through n%d changed the term from %d to %d, want one more", through, before, now)
			}
		}
	})
}

// The audit has each transfer once, and none that was refused or named the leader.
func TestTransferIsAudited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
		other := 1 + c.WaitLeader()%3
		cl, name := c.Client(other), fmt.Sprintf("n%d", other)
		for i, to := range []string{name, name, "n9", ""} {
			if _, err := cl.TransferLeadership(t.Context(), to, fmt.Sprint("step ", i)); (err != nil) != (to == "n9") {
				t.Fatalf("to %q: %v", to, err)
			}
			c.WaitLeader()
		}
		list, err := cl.Audit(t.Context(), client.ActFilter{})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, a := range list.Acts {
			got = append(got, fmt.Sprintf("%s to %q: %s, %v", a.Act, string(a.Target), a.Reason, a.After))
		}
		want := []string{`transfer-leadership to "": step 3, map[]`, `transfer-leadership to "` + name + `": step 0, map[]`}
		if !slices.Equal(got, want) {
			t.Errorf("the audit has %q, want %q", got, want)
		}
	})
}
