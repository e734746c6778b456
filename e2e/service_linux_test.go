//go:build e2e

package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// TestService: a program that its agents supervise acts for chains through workers that ignore
// SIGTERM. The program is killed, its agent is killed and restarted, and an agent is stopped. At
// no time do two workers act for one chain, and each chain soon has a worker again.
func TestService(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	file := t.TempDir() + "/acts"
	m := boot(t, 3, "--service", fmt.Sprintf("exec %s %s %s", self, serviceArg, file))
	var last act
	next := func(what string, fault func()) {
		t.Helper()
		before, since := last, awake()
		fault()
		var first act
		m.eventually(time.Minute, what, func() error {
			all := acts(t, file)
			i := slices.IndexFunc(all, func(a act) bool { return a.token > before.token })
			if i < 0 {
				return fmt.Errorf("token %d is still the last one", before.token)
			}
			first, last = all[i], all[len(all)-1]
			return nil
		})
		t.Logf("%s: the next owner acts after %v, on %s after %s", what, (first.at - since).Round(time.Millisecond), first.node, cmp.Or(before.node, "none"))
	}
	next("the chain is new", func() {
		m.eventually(time.Minute, "the chain is created", func() error {
			_, err := m.any().PutChain(t.Context(), "room", api.Spec{Desired: new(3), Owned: new(true)})
			return err
		})
	})
	m.eventually(time.Minute, "all copies are live", m.healthy)
	for range 3 {
		next("the program was killed", func() {
			if err := syscall.Kill(last.program, syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
		})
	}
	owner := func() (i int) {
		_, _ = fmt.Sscanf(last.node, "n%d", &i)
		return i
	}
	for range 2 {
		i := owner()
		next("the agent was killed and restarted", func() { m.kill(i); m.start(i) })
		m.eventually(time.Minute, "the agent is ready", func() error { return m.client(i).Ready(t.Context(), true) })
	}
	next("the agent was stopped", func() { m.terminate(owner()) })

	latest := act{}
	for _, a := range acts(t, file) {
		if a.token < latest.token {
			t.Fatalf("%v acted after %v", a, latest)
		}
		latest = a
	}
}

// TestOwnerExample: the example in Python acts for a chain of its node, and stops when the chain
// needs no owner any more.
func TestOwnerExample(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("no python3 on this machine")
	}
	m := boot(t, 1, "--service", "python3 ../examples/owner/owner.py")
	put := func(owned bool) {
		t.Helper()
		m.eventually(time.Minute, "the chain is stored", func() error {
			_, err := m.client(1).PutChain(t.Context(), "room", api.Spec{Desired: new(1), Owned: &owned})
			return err
		})
	}
	prints := func(want string) {
		t.Helper()
		m.eventually(time.Minute, "the example prints "+want, func() error {
			log, err := os.ReadFile(m.log(1))
			if err == nil && !strings.Contains(string(log), want) {
				err = errors.New("not in the log")
			}
			return err
		})
	}
	put(true)
	prints("\nstarted room with token ")
	put(false)
	prints("\nstopped room\n")
}
