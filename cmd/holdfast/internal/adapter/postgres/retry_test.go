//go:build e2e && linux

package postgres

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

// TestLockOutConfirmsNoRetry: commits wait for a replica that is gone, and their retries wait for them. When the
// primary is sealed or stopped, the end of a commit's session must not let its retry succeed.
func TestLockOutConfirmsNoRetry(t *testing.T) {
	t.Parallel()
	const pairs = 10
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	a.client("CREATE TABLE paid (id int PRIMARY KEY)")
	b.crash()
	for round, end := range []func(){func() { a.seal() }, a.restart} {
		a.promote(a.token + 1)
		a.do(a.servingStep())
		var results []*pgconn.MultiResultReader
		for _, event := range []string{"SyncRep", "transactionid"} {
			for i := range pairs {
				insert := fmt.Sprintf("INSERT INTO paid VALUES (%d) ON CONFLICT DO NOTHING", round*pairs+i)
				results = append(results, a.session("app", "").Exec(t.Context(), insert))
			}
			a.awaitAdmin("SELECT count(*) FROM pg_stat_activity WHERE wait_event = '"+event+"'", strconv.Itoa(pairs))
		}
		end()
		for i, result := range results {
			if _, err := result.ReadAll(); err == nil {
				t.Errorf("round %d: session %d was confirmed without a replica", round, i)
			}
		}
	}
}
