//go:build e2e && linux

package postgres

import (
	"strconv"
	"syscall"
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
)

// TestHeldReplay: a replica whose replay is held up, by a lock or by a signal, reports that it has more than it has
// applied. Its seal has all that it has confirmed.
func TestHeldReplay(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "max_standby_streaming_delay = -1")
	a, b := nodes[0], nodes[1]
	isBehind := func(s holder.CopyState) bool { return s.Position != nil && *s.Applied < s.Position.Offset }
	sealsAll := func() {
		t.Helper()
		b.until(a.replicaStep(), isBehind)
		confirmed := a.do(a.servingStep(b)).Confirmed[b.id]
		if at := b.seal(); at.Token != a.token || at.Offset < confirmed {
			t.Fatalf("a replica that has confirmed %d is sealed at %v", confirmed, at)
		}
	}

	b.session("postgres", "BEGIN; SELECT FROM kept")
	a.client("LOCK kept; INSERT INTO kept VALUES (2)")
	sealsAll()
	a.serve(b)

	startup, err := strconv.Atoi(b.admin("SELECT pid" + fromStartup))
	check(t, err)
	check(t, syscall.Kill(startup, syscall.SIGSTOP))
	a.client("INSERT INTO kept VALUES (3)")
	sealsAll()
	if !warns("replay")(b.state) {
		t.Errorf("the warning is %q", b.state.Warning)
	}
	a.crash()
	b.promote(2)
	if got := b.admin("SELECT v FROM kept ORDER BY v"); got != "1 2 3" {
		t.Errorf("the new primary has %q", got)
	}
}
