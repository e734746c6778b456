//go:build e2e && linux

package redis

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
)

// With the memory full, steps, a hand-over and a rejoin work, and the limit stays.
func TestFullMemory(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"noeviction", "allkeys-lru", "volatile-ttl"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			x := newTenant(t, "maxmemory 4mb\nmaxmemory-policy "+policy, nil)
			c := x.a.dial()
			c.write("k", "v")
			c.want("SETRANGE large 6000000 x", ":6000001") // one command may exceed the limit
			if policy != "allkeys-lru" {
				c.want("SET more v", "-OOM")
			}
			x.a.serving(5, "b")
			x.handOver()
			if policy != "allkeys-lru" {
				x.b.dial().want("GET k", "v").want("SET more v", "-OOM").want("DEL large", ":1")
			}
			until(t, "a write fits", func() bool { return x.b.dial().ask("SET more v") == "+OK" })
			if i, err := x.b.link.info(t.Context()); err != nil || i.number("maxmemory") != 4<<20 {
				t.Errorf("maxmemory is %s, with the error %v", i["maxmemory"], err)
			}
		})
	}
}

// crowd opens connections until the server refuses one, but no more than limit. It returns those that it has.
func (n *node) crowd(limit int) (clients []*client) {
	for range limit {
		c := n.dial()
		if reply := c.ask("PING"); reply != "+PONG" && !strings.HasPrefix(reply, "-NOAUTH") {
			break
		}
		clients = append(clients, c)
	}
	return clients
}

// With all connections used up, a replica rejoins and a hand-over works. The oldest clients stay meanwhile.
func TestUsedUpConnections(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "maxclients 10", nil)
	x.b.sealed()
	x.a.serving(5)
	oldest := x.a.crowd(20)
	if len(oldest) == 0 || len(oldest) > 9 {
		t.Fatalf("%d clients got in", len(oldest))
	}
	x.a.serving(5, "b")
	newest := x.a.crowd(2 * surplusMax) // they take the room that was made for the replica
	x.a.fill(leading(5, true, "b"), x.b)
	newest[len(newest)-1].want("PING", "closed")
	oldest[0].write("k", "v")
	x.a.serving(5, "b")
	if more := x.a.crowd(20); len(more) > 9 {
		t.Errorf("with the replica back, %d more clients got in", len(more))
	}
	x.b.crowd(20)
	x.handOver()
}

// script starts a script that does not end, and checks that a step finds the primary busy.
func (n *node) script(first string) *client {
	n.t.Helper()
	c := n.dial()
	c.send(fmt.Sprintf(`EVAL "%s redis.log(redis.LOG_WARNING, 'looping') while true do end" 0`, first))
	before := n.scripts
	until(n.t, "the script runs", func() bool {
		n.scripts = strings.Count(n.process.logged(), "looping")
		return n.scripts > before
	})
	state := n.do(leading(5, true, "b"))
	if !state.Busy || state.Role != holder.RolePrimary || state.Position.Token != 5 {
		n.t.Fatalf("the state is %+v", state)
	}
	return c
}

// A primary in a slow script is busy. The script is ended for a step that changes something; the server stays.
func TestSlowScript(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "busy-reply-threshold 10", nil)
	x.a.dial().write("k", "v")
	server := x.a.process
	c := x.a.script("")
	x.a.serving(5, "b", "c")
	if got := c.reply(); !strings.Contains(got, "killed") {
		t.Errorf("the client got %q", got)
	}
	x.a.serving(5, "b")
	x.a.script("")
	x.handOver()
	if server.ended() {
		t.Error("the server was killed")
	}
	x.b.dial().want("GET k", "v")
}

// R8: a busy primary that cannot lock clients out is killed within the step, and its replica takes over.
func TestBusyPrimaryIsKilledForFailover(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ settings, first string }{
		"script that has written": {"busy-reply-threshold 10", "redis.call('SET', 'k', 'unconfirmed')"},
		"server that is silent":   {"busy-reply-threshold 1000000", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := newTenant(t, test.settings, nil)
			x.a.dial().write("k", "v")
			server := x.a.process
			x.a.script(test.first)
			state, err := x.a.attempt(400*time.Millisecond, leading(5, false, "b"))
			if err != nil || state.Role != holder.RoleSealed || state.Position != nil {
				t.Fatalf("got %+v, %v", state, err)
			}
			wantWarning(t, state, "killed")
			until(t, "the server has ended", server.ended)
			x.b.takeOver(6, x.b.sealed().Position, x.a)
			x.b.dial().want("GET k", "v")
		})
	}
}

// A replica that works on a slow command is busy. It keeps its server and its data.
func TestBusyReplica(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "busy-reply-threshold 10", nil)
	x.a.dial().write("k", "v")
	x.b.following(x.a, 5)
	server := x.b.process
	x.b.operator().send(`EVAL "while true do end" 0`)
	until(t, "the replica is busy", func() bool { return x.b.following(x.a, 5).Busy })
	if state := x.b.sealed(); state.Busy || state.Position == nil || server.ended() {
		t.Errorf("after the seal, the state is %+v; the server has ended: %t", state, server.ended())
	}
	x.b.operator().want("GET k", "v")
}

func (n *node) pause() {
	n.t.Helper()
	n.process.cmd.Process.Signal(syscall.SIGSTOP)
	until(n.t, "the server is stopped", func() bool { return n.process.activity().state == "T" })
}

// R8: a server that does not answer is not busy. It is killed if it has let clients in, and only then.
func TestPause(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	x.a.dial().write("k", "v")
	x.a.pause()
	x.b.pause()
	if state, err := x.a.attempt(300*time.Millisecond, leading(5, true, "b")); err == nil {
		t.Errorf("a paused primary has the state %+v", state)
	}
	if state, err := x.b.attempt(300*time.Millisecond, holder.Step{Role: holder.RoleSealed}); err == nil {
		t.Errorf("a paused replica has the state %+v", state)
	}
	primary := x.a.process
	if _, err := x.a.attempt(300*time.Millisecond, holder.Step{Role: holder.RoleSealed}); err != nil {
		t.Error(err)
	}
	until(t, "the primary has ended", primary.ended)
	x.b.process.cmd.Process.Signal(syscall.SIGCONT)
	x.b.takeOver(6, x.b.sealed().Position, x.a)
	x.b.dial().want("GET k", "v")
}

// R8: a primary must keep its data if the time of its lock-out has passed in a pause of the whole machine. The next
// step locks its clients out.
func TestPauseDuringLockOut(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	c := x.a.dial()
	c.write("k", "v")
	x.a.pause()
	x.a.grace = patience
	if state, err := x.a.attempt(100*time.Millisecond, holder.Step{Role: holder.RoleSealed}); err == nil {
		t.Fatalf("a paused primary has the state %+v", state)
	}
	x.a.process.cmd.Process.Signal(syscall.SIGCONT)
	if state := x.a.sealed(); state.Position == nil {
		t.Fatalf("the copy has lost its position: %+v", state)
	}
	c.want("GET k", "closed")
	x.a.operator().want("GET k", "v")
}

// R8: a step that has locked clients out must say so even if its seal fails, or the supervisor would kill all
// servers. The result must be no seal.
func TestLockOutWithoutSeal(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	c := x.a.dial()
	c.write("k", "v")
	operator := x.a.operator().want("ACL SETUSER adapter -replicaof", "+OK")
	if state := x.a.sealed(); state.Role != holder.RolePrimary || state.Position == nil {
		t.Fatalf("without a seal, the state is %+v", state)
	}
	c.want("GET k", "closed")
	operator.want("ACL SETUSER adapter +replicaof", "+OK")
	if state := x.a.sealed(); state.Role != holder.RoleSealed || state.Position == nil {
		t.Fatalf("after the next step, the state is %+v", state)
	}
}
