//go:build e2e && linux

package redis

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// roll restarts the adapters one at a time, the replica's first, as the manual says. The primary is a before
// and after it, under token and then under token + 2.
func (x tenant) roll(token placement.Token, settings string, variables env) {
	x.a.t.Helper()
	for _, turn := range []tenant{x, {a: x.b, b: x.a}} {
		turn.b.restart(settings, variables)
		if turn.b.sealed().Position == nil {
			x.a.t.Fatalf("%s has lost its position", turn.b.name)
		}
		turn.a.fill(leading(token, false, turn.b.name), turn.b)
		turn.a.sealed()
		token++
		turn.b.takeOver(token, turn.b.sealed().Position, turn.a)
	}
}

// A rolling restart lowers a setting, and raises it again.
func TestChangeSetting(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	x.a.dial().want("SETRANGE large 6000000 x", ":6000001").write("k", "v")
	x.roll(5, "maxmemory 4mb\nuser default off "+clientRules+" -flushall", nil)
	x.a.dial().want("GET k", "v").want("SET k w", "-OOM").want("FLUSHALL", "-NOPERM")
	x.roll(7, "maxmemory 100mb", nil)
	x.a.dial().want("STRLEN large", ":6000001").write("k", "w")
}

// Two rolling restarts replace the secret and the password. Copies replicate in every mixed state.
func TestRotateSecrets(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", env{"REDIS_SECRET": "s1", "REDIS_PASSWORD": "p1"})
	x.a.dial().want("GET k", "-NOAUTH").want("AUTH p1", "+OK").write("k", "v")
	x.roll(5, "", env{
		"REDIS_SECRET": "s2", "REDIS_SECRET_FALLBACK": "s1",
		"REDIS_PASSWORD": "p2", "REDIS_PASSWORD_FALLBACK": "p1",
	})
	x.a.dial().want("AUTH p1", "+OK").want("AUTH p2", "+OK")
	x.roll(7, "", env{"REDIS_SECRET": "s2", "REDIS_PASSWORD": "p2"})
	x.a.dial().want("AUTH p1", "-WRONGPASS").want("AUTH p2", "+OK").want("GET k", "v")

	x.b.restart("", env{"REDIS_SECRET": "s1"})
	until(t, "the old secret is refused", func() bool {
		x.b.following(x.a, 7)
		return strings.Contains(x.b.process.logged(), "WRONGPASS")
	})
}

// A rolling restart changes the program, and keeps data and positions. HOLDFAST_NEWER_REDIS names a newer
// redis-server; without it, the test uses the same one under another path.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	x.a.dial().write("k", "v")
	newer := os.Getenv("HOLDFAST_NEWER_REDIS")
	if newer == "" {
		newer = filepath.Join(t.TempDir(), "redis-server")
		if err := os.Symlink(x.a.program, newer); err != nil {
			t.Fatal(err)
		}
	}
	variables := env{"REDIS_SERVER": newer}
	x.b.restart("", variables)
	x.a.fill(leading(5, false, "b"), x.b)
	x.a.restart("", variables)
	x.b.takeOver(6, x.b.sealed().Position, x.a)
	x.b.dial().want("GET k", "v").write("k", "w")
	if x.a.process.cmd.Path != newer {
		t.Errorf("the server is %s", x.a.process.cmd.Path)
	}
}

// manual returns the shell commands in a section of the manual.
func manual(t *testing.T, heading string) string {
	t.Helper()
	text, err := os.ReadFile("../../../../../docs/operate/redis.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	_, block, _ := strings.Cut(section, "```sh\n")
	commands, _, found := strings.Cut(block, "```")
	if !found {
		t.Fatalf("the section %q has no commands", heading)
	}
	return commands
}

// shell runs commands in dir, with the variables host and port of n.
func (n *node) shell(dir, commands string) string {
	n.t.Helper()
	host, port, _ := net.SplitHostPort(n.address)
	cmd := exec.CommandContext(n.t.Context(), "bash", "-ec", commands)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "host="+host, "port="+port, "REDIS_PASSWORD=p", "REDIS_BACKUP_PASSWORD=b")
	cmd.WaitDelay = patience
	out, err := cmd.CombinedOutput()
	if err != nil {
		n.t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// The manual's commands take a backup, and load it through the primary of another tenant.
func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	variables := env{"REDIS_PASSWORD": "p", "REDIS_BACKUP_PASSWORD": "b"}
	old := newTenant(t, "", variables)
	c := old.a.dial().want("AUTH p", "+OK")
	c.want(`EVAL "for i=1,2500 do redis.call('SET', i, i) end" 0`, "$-1")
	c.want(`SET "odd \x00\n key" v EX 100000`, "+OK").want("SELECT 3", "+OK").want("RPUSH list a b", ":2")
	dir := t.TempDir()
	old.a.shell(dir, manual(t, "Take a backup"))

	x := newTenant(t, "", variables)
	x.handOver() // so that the tokens differ
	if out := x.b.shell(dir, manual(t, "Restore a backup")); !strings.HasSuffix(out, "\n1\n") {
		t.Errorf("the restore was not confirmed:\n%s", out)
	}
	replica := x.a.operator().want("DBSIZE", ":2501").want("GET 2500", "2500").want(`TTL "odd \x00\n key"`, ":")
	replica.want(`GET "odd \x00\n key"`, "v").want("SELECT 3", "+OK").want("LLEN list", ":2")
	if state := x.b.serving(6, "a"); state.Role != holder.RolePrimary || state.Position.Token != 6 {
		t.Errorf("after the restore, the state is %+v", state)
	}
}

// A backup that stays connected and claims an offset does not count for WAIT. Its login can do nothing else.
func TestBackupConfirmsNothing(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", env{"REDIS_BACKUP_PASSWORD": "b"})
	x.b.sealed()
	backup := x.a.dial().want("AUTH backup b", "+OK").want("SET k v", "-NOPERM").want("REPLCONF ACK 1", "-NOPERM")
	backup.send("SYNC")
	until(t, "the backup is online", func() bool {
		i, _ := x.a.link.info(t.Context())
		return i["connected_slaves"] == "1" && strings.Contains(i["slave0"], "ip=127.0.0.1,port=0,state=online")
	})
	c := x.a.dial().want("SET k v", "+OK")
	c.want("WAIT 1 100", ":0")
	backup.send("REPLCONF ACK 999999999")
	c.want("WAIT 1 100", ":0")
	if confirmed := x.a.serving(5, "b").Confirmed; len(confirmed) > 0 {
		t.Errorf("%v have confirmed", confirmed)
	}
}
