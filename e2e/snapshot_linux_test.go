//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestAdoptedDatabase: after all logs are lost, `chain adopt` gives a Redis database its last spec, and it serves
// its data at its old port.
func TestAdoptedDatabase(t *testing.T) {
	t.Parallel()
	m := prepare(t, t.TempDir(), 3)
	m.own = map[int][]string{}
	for _, i := range m.all() {
		command := fmt.Sprintf("exec %s %q 127.0.0.%d", redisAdapter(t, level030), m.data(i)+"-redis", i)
		m.own[i] = []string{"--adapter", command}
	}
	m.startAll()
	port := strconv.Itoa(ports(1))
	m.must("chain", "create", "shop", "--acks", "2", "--label", "port="+port)
	m.must("chain", "update", "shop", "--label", "port="+port, "--label", "team=web")
	answers := func(commands, want string) {
		m.eventually(time.Minute, "the primary answers "+want, func() error {
			got, err := (&services{c: m.any()}).redis(t.Context(), "shop", commands)
			if err == nil && !slices.Contains(got, want) {
				err = fmt.Errorf("it answers %q", got)
			}
			return err
		})
	}
	answers("SET greeting hello\nWAIT 2 1000", ":2")

	m.loseAllLogs(m.terminate) // a Redis server that is killed loses what it has not saved
	want := "shop on n1, n2, n3: 3 copies, acks 2, labels port=" + port + ", team=web"
	m.eventually(time.Minute, "the preview shows the spec", func() error {
		out, err := m.holdfast("chain", "adopt", "--dry-run")
		if err == nil && !strings.Contains(out, want) {
			err = fmt.Errorf("it lacks %q:\n%s", want, out)
		}
		return err
	})
	t.Log(m.must("chain", "adopt"))
	mayBeGranted := false // by an attempt that got no answer; a refusal has the exit code 3
	m.eventually(time.Minute, "the database is granted", func() error {
		out, err := m.holdfast("chain", "grant", "shop", "--allow-data-loss", "--reason", "the logs are lost")
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() != 3 {
			mayBeGranted = true
		}
		if mayBeGranted && strings.Contains(out, "is not vacant") {
			return nil
		}
		return err
	})
	answers("GET greeting", "hello")
	// Redis answers a moment before its node reports that the primary serves.
	if out := m.must("chain", "owner", "shop", "--wait", "1m"); !strings.Contains(out, ":"+port) {
		t.Errorf("the primary does not listen at port %s:\n%s", port, out)
	}
}
