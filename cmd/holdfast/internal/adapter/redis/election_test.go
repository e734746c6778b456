//go:build e2e && linux

package redis

import (
	"crypto/rand"
	"net"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A client can neither change the token, nor pose as a replica, nor change a role, nor halt the server.
func TestClientsHaveOnlyTheData(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	c := x.a.dial()
	for _, command := range []string{
		"FUNCTION FLUSH", "FUNCTION DELETE holdfast", "REPLCONF ACK 1", "PSYNC ? -1", "SYNC", "REPLICAOF NO ONE",
		"FAILOVER", "SAVE", "ACL LIST", "CONFIG SET maxmemory 1", "CLIENT PAUSE 100000", "CLIENT KILL USER adapter",
		"SCRIPT DEBUG SYNC", "SHUTDOWN", "MIGRATE 127.0.0.1 0 k 0 1",
	} {
		c.want(command, "-NOPERM")
	}
	c.want(`EVAL "return redis.call('FUNCTION', 'FLUSH')" 0`, "-ERR")
	c.want("SCRIPT FLUSH", "+OK").want("FLUSHALL", "+OK").want("WAIT 1 0", ":1")
	if at := x.b.following(x.a, 5).Position; at == nil || at.Token != 5 {
		t.Errorf("after FLUSHALL, the replica is at %v", at)
	}
	x.b.dial().want("GET k", "-NOAUTH")
	x.handOver()
}

// R1: a detached replica confirms nothing, and neither does one with another token.
func TestOnlyAttachedReplicasConfirm(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	if confirmed := x.a.serving(5).Confirmed; len(confirmed) > 0 {
		t.Errorf("without attached replicas, %v have confirmed", confirmed)
	}
	x.b.following(x.a, 5)
	x.a.dial().want("SET k v", "+OK").want("WAIT 1 50", ":0")
	x.b.following(x.a, 4)
	x.a.serving(5, "b")
	x.b.following(x.a, 4)
	x.a.dial().want("SET k v", "+OK").want("WAIT 1 50", ":0")
}

// R2: the position of a sealed replica stands still while the old primary goes on, and only that is promoted.
func TestSealedReplicaConfirmsNothing(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	seal := x.b.sealed().Position
	x.a.dial().want("SET k v", "+OK").want("WAIT 1 50", ":0")
	wantPosition(t, x.b.sealed().Position, seal)
	promote := holder.Step{Role: holder.RolePrimary, Token: 6, Promote: true, From: &placement.Position{}}
	if role := x.b.do(promote).Role; role != holder.RoleSealed {
		t.Errorf("a copy without the position of its grant is %s", role)
	}
	promote.From = seal
	if state := x.b.do(promote); state.Role != holder.RolePrimary || state.Position.Token != 6 {
		t.Errorf("a copy with the position of its grant has the state %+v", state)
	}
}

// R5: a step without Serve ends the connection of a client that waits.
func TestLockOut(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	c := x.a.dial().want("SET k v", "+OK")
	c.send("WAIT 2 0")
	x.a.do(leading(5, false, "b"))
	if got := c.reply(); got != "closed" {
		t.Errorf("the client got %q", got)
	}
	x.a.dial().want("GET k", "-NOAUTH")
}

// Inside a transaction, WAIT says how many replicas have what came before it, as the manual warns.
func TestWaitInTransactionConfirmsNothing(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	c := x.a.dial()
	c.write("k", "old")
	x.b.sealed()
	c.want("MULTI", "+OK").want("SET k new", "+QUEUED").want("WAIT 1 0", "+QUEUED").want("EXEC", "*2")
	x.b.operator().want("GET k", "old")
}

// R6: only an empty copy outside of the members is at position zero.
func TestPositionZero(t *testing.T) {
	t.Parallel()
	n := newNode(t, "a", rand.Text(), "", nil)
	wantPosition(t, n.sealed().Position, &placement.Position{})
	n.restart("", nil)
	wantPosition(t, n.sealed().Position, &placement.Position{})

	x := newTenant(t, `save ""`, nil)
	x.a.Kill()
	state := x.a.do(leading(5, true, "b"))
	if state.Role != holder.RoleSealed || state.Position != nil {
		t.Errorf("a primary that has restarted has the state %+v", state)
	}
	x.a.dial().want("GET k", "-NOAUTH")
	wantPosition(t, x.a.step(holder.Step{Role: holder.RoleSealed}, false).Position, &placement.Position{})
}

// R6: a full sync shows its progress, and leaves the old data and position if it breaks off.
func TestBrokenFullSync(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "save \"\"\nrepl-backlog-size 16kb\nloading-process-events-interval-bytes 1024", nil)
	x.a.dial().write("k", "old")
	before := x.b.sealed().Position
	x.a.operator().want("CONFIG SET rdbcompression no rdb-key-save-delay 20000", "+OK")
	x.a.dial().want(`EVAL "for i=1,9999 do redis.call('SET', i, string.rep('x', 2000)) end" 0`, "$-1")
	seen := map[uint64]bool{}
	until(t, "the progress has changed twice", func() bool {
		seen[x.b.following(x.a, 5).Progress] = true
		return len(seen) > 2
	})
	x.a.serving(5)
	wantPosition(t, x.b.sealed().Position, before)
	x.b.operator().want("GET k", "old")
}

// Settings and users that somebody changes on a running primary are undone and reported.
func TestChangesAreUndone(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	operator := x.a.operator()

	operator.want("CONFIG SET min-replicas-to-write 3", "+OK")
	wantWarning(t, x.a.serving(5, "b"), "min-replicas-to-write")
	x.a.dial().write("k", "v")

	operator.want("CONFIG SET bind 127.0.0.2", "+OK")
	wantWarning(t, x.a.serving(5, "b"), "clients connect there")
	x.a.dial().write("k", "v")

	operator.want("ACL SETUSER guest on nopass ~* +@all", "+OK")
	guest := x.a.dial().want("AUTH guest any", "+OK")
	wantWarning(t, x.a.serving(5, "b"), "guest")
	guest.want("SET k v", "closed")

	operator.want("ACL SETUSER default +replconf", "+OK")
	wantWarning(t, x.a.serving(5, "b"), "user default")
	x.a.dial().want("REPLCONF ACK 1", "-NOPERM")
}

// A replica that somebody has made writable, a primary, or another's replica has no position until a full sync.
func TestAlteredReplicaLosesItsPosition(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	other := newNode(t, "c", rand.Text(), "", nil)
	host, port, _ := net.SplitHostPort(other.address)
	changes := []string{"CONFIG SET replica-read-only no", "REPLICAOF NO ONE", "REPLICAOF " + host + " " + port}
	for _, change := range changes {
		x.b.operator().want(change, "+OK").ask("SET stray 1")
		state := x.b.sealed()
		if state.Position != nil || state.Unproven == nil || state.Warning == "" {
			t.Fatalf("after %s, the state is %+v", change, state)
		}
		x.a.fill(leading(5, true, "b"), x.b)
		x.b.operator().want("GET stray", "$-1")
	}
}

// Redis checks the operator's settings before any server starts.
func TestRedisRefusesSetting(t *testing.T) {
	t.Parallel()
	needRedis(t)
	n := &node{t: t, name: "a", root: t.TempDir()}
	_, err := n.tryOpen("maxmemory-policy newest", nil)
	if err == nil || !strings.Contains(err.Error(), "settings.conf: redis-server refuses 'maxmemory-policy newest'") {
		t.Errorf("got %v", err)
	}
}
