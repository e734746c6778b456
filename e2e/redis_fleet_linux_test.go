//go:build e2e

package e2e

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// redisNodes counts the nodes of a fleet. The first is the only Holdfast server, and the others run Redis.
const redisNodes = 4

// redisFleet is a cluster whose data machines have the built-in adapter for Redis.
type redisFleet struct{ *machines }

func bootRedis(t *testing.T) redisFleet {
	t.Helper()
	if _, err := exec.LookPath("redis-server"); err != nil && os.Getenv("CI") == "" {
		t.Skip("redis-server is missing: run `make debian`")
	}
	f := redisFleet{prepare(t, t.TempDir(), redisNodes)}
	f.expect = 1
	f.own = map[int][]string{}
	for i := 2; i <= redisNodes; i++ {
		command := fmt.Sprintf("exec %q adapter redis %q 127.0.0.%d", f.bin, f.data(i)+"-copies", 10+i)
		f.own[i] = []string{"--voter=false", "--adapter", command}
	}
	f.startAll()
	return f
}

// create creates a tenant with three copies, and waits until they are in step.
func (f redisFleet) create(chain string) {
	f.t.Helper()
	spec := api.Spec{Desired: new(3), Acks: new(1)}
	f.eventually(time.Minute, chain+" is created", func() error {
		_, err := f.client(1).PutChain(f.t.Context(), chain, spec)
		return err
	})
	f.awaitWhole(chain)
}

func (f redisFleet) awaitWhole(chain string) {
	f.t.Helper()
	f.eventually(time.Minute, chain+" has three copies in step", func() error { return f.whole(chain) })
}

// primaryAfter waits until a primary with a higher token serves, and returns it and the number of its node.
func (f redisFleet) primaryAfter(chain string, token uint64) (owner *api.Owner, node int) {
	f.t.Helper()
	server := f.client(1)
	f.eventually(time.Minute, "a primary of "+chain+" serves", func() error {
		c, err := server.Chain(f.t.Context(), chain)
		if err != nil {
			return err
		}
		owner = c.Owner
		if serving := c.Replication.Serving; owner == nil || owner.Token <= token || serving == nil || !*serving {
			return fmt.Errorf("the owner is %+v, with %+v and the vacancy %+v", owner, c.Replication, c.Vacant)
		}
		_, err = fmt.Sscanf(owner.Node, "n%d", &node)
		return err
	})
	return owner, node
}

// redisConn is one connection to a server. Unlike a stock client, it repeats nothing.
type redisConn struct {
	net.Conn
	replies *bufio.Reader
}

// connect connects to the primary of a chain.
func (f redisFleet) connect(chain string) (c redisConn) {
	f.t.Helper()
	f.eventually(time.Minute, "the primary of "+chain+" lets a client in", func() (err error) {
		owner, _ := f.primaryAfter(chain, 0)
		c.Conn, err = net.DialTimeout("tcp", owner.Address, time.Second)
		if err != nil {
			return err
		}
		c.replies = bufio.NewReader(c.Conn)
		if reply := c.ask("PING"); reply != "+PONG" {
			c.Close()
			return fmt.Errorf("the reply is %q", reply)
		}
		return nil
	})
	f.t.Cleanup(func() { c.Close() })
	return c
}

// ask sends a command whose reply is one line. It returns that, or "" if none comes.
func (c redisConn) ask(command string) string {
	c.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprintf(c, "%s\r\n", command)
	line, _ := c.replies.ReadString('\n')
	return strings.TrimSpace(line)
}

// confirms adds a new member to the set "ledger", and reports whether a replica has got it within a time.
func (c redisConn) confirms(member string, within time.Duration) bool {
	if c.ask("SADD ledger "+member) != ":1" {
		return false
	}
	reply := c.ask(fmt.Sprint("WAIT 1 ", within.Milliseconds()))
	return reply == ":1" || reply == ":2"
}

// has reports whether the set "ledger" has a member.
func (c redisConn) has(member string) bool { return c.ask("SISMEMBER ledger "+member) == ":1" }
