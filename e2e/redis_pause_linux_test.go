//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/proctree"
)

// The generations of processes on a data machine.
const (
	ofAgent = iota
	ofSupervisor
	ofAdapter
	ofServers
)

// pausedMachines has the ids of stopped processes, by generation.
type pausedMachines [ofServers + 1][]int

// pause stops all processes of some data machines.
func (f redisFleet) pause(nodes ...int) (p pausedMachines) {
	f.t.Helper()
	table, err := proctree.Read()
	if err != nil {
		f.t.Fatal(err)
	}
	for _, i := range nodes {
		p[ofAgent] = append(p[ofAgent], f.process(i).Pid)
	}
	for generation := ofSupervisor; generation <= ofServers; generation++ {
		for _, parent := range p[generation-1] {
			for _, child := range table[parent] {
				p[generation] = append(p[generation], child.ID)
			}
		}
	}
	p.signal(syscall.SIGSTOP, ofAgent, ofSupervisor, ofAdapter, ofServers)
	f.t.Cleanup(func() { p.signal(syscall.SIGCONT, ofSupervisor) }) // or it would never end
	return p
}

func (p pausedMachines) signal(signal syscall.Signal, generations ...int) {
	for _, generation := range generations {
		for _, pid := range p[generation] {
			_ = syscall.Kill(pid, signal) // it may have been killed
		}
	}
}

func isAlive(pid int) bool { return syscall.Kill(pid, 0) == nil }

// TestRedisPause: machines that were paused for longer than the lease lose no confirmed write, and need no operator.
// The old primary confirms nothing once it has a successor. If its adapter does not lock clients out, it is killed
// with all servers of the machine (docs/internals/rules.md#r8).
func TestRedisPause(t *testing.T) {
	t.Parallel()
	f := bootRedis(t)
	tenants := []string{"t1", "t2", "t3"}
	for _, chain := range tenants {
		f.create(chain)
		if !f.connect(chain).confirms("first", time.Minute) {
			t.Fatalf("%s confirms no write", chain)
		}
	}

	t.Log("all machines are paused, and their servers continue last")
	paused := f.pause(2, 3, 4)
	for _, chain := range tenants {
		f.eventually(time.Minute, "the lease of "+chain+" has ended", func() error {
			c, err := f.client(1).Chain(t.Context(), chain)
			if err == nil && c.Owner != nil {
				return fmt.Errorf("the owner is %+v", c.Owner)
			}
			return err
		})
	}
	paused.signal(syscall.SIGCONT, ofSupervisor, ofAgent, ofAdapter, ofServers)
	for _, chain := range tenants {
		if !f.connect(chain).has("first") {
			t.Fatalf("%s has lost a confirmed write", chain)
		}
		f.awaitWhole(chain)
	}

	t.Log("one machine is paused, and its adapter does not continue")
	old, node := f.primaryAfter("t1", 0)
	stale := f.connect("t1")
	paused = f.pause(node)
	f.primaryAfter("t1", old.Token)
	if !f.connect("t1").confirms("second", time.Minute) {
		t.Fatal("the successor confirms no write")
	}
	paused.signal(syscall.SIGCONT, ofServers)
	if stale.ask("PING") != "+PONG" || stale.confirms("stale", 100*time.Millisecond) {
		t.Fatal("the old primary must still answer, but confirm nothing")
	}
	paused.signal(syscall.SIGCONT, ofAgent, ofSupervisor)
	f.eventually(time.Minute, "the adapter and all its servers are killed", func() error {
		if stale.confirms(strconv.FormatInt(time.Now().UnixNano(), 10), 100*time.Millisecond) {
			t.Fatal("two primaries confirm writes")
		}
		if slices.ContainsFunc(slices.Concat(paused[ofAdapter], paused[ofServers]), isAlive) {
			return errors.New("one of them lives")
		}
		if !strings.Contains(f.process(node).Output(), "killed the program and all its processes") {
			return errors.New("the agent has not logged it")
		}
		return nil
	})
	if reply := stale.ask("PING"); reply != "" {
		t.Errorf("a client of the old primary got %q", reply)
	}
	if c := f.connect("t1"); !c.has("first") || !c.has("second") || c.has("stale") {
		t.Error("the successor must have exactly the confirmed writes")
	}
}
