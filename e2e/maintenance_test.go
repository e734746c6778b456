//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// TestDocumentedRollingRestart: the shell loop of docs/operate/maintenance.md restarts all nodes. A fake
// ssh restarts the node that it is asked to. Meanwhile no chain has fewer live copies than its
// floor, and no copy is moved.
func TestDocumentedRollingRestart(t *testing.T) {
	m := boot(t, 3)
	files := m.files()
	m.eventually(time.Minute, "all chains are healthy", m.healthy)
	m.eventually(time.Minute, "there are three voters", func() error { return m.voters(3) })
	m.reaches(fsm.Level)
	before, err := m.any().Decisions(t.Context(), client.DecisionFilter{Limit: 1})
	if err != nil {
		t.Fatal(err)
	}
	watched := m.watchFloor(2)
	m.restartAll()
	if low := watched(); low != "" {
		t.Error(low)
	}
	after, err := m.any().Decisions(t.Context(), client.DecisionFilter{Limit: 10})
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range after.Decisions {
		if d.Chain != "" && d.Revision > before.Decisions[0].Revision {
			t.Errorf("a copy was moved: %s %s of %s: %s", d.Cause, d.Kind, d.Chain, d.Reason)
		}
	}
	m.served(files)
}

// restartAll runs the shell loop of docs/operate/maintenance.md over all nodes. ssh is a script that has
// a node of this cluster restarted.
func (m *machines) restartAll() {
	m.t.Helper()
	page, err := os.ReadFile("../docs/operate/maintenance.md")
	if err != nil {
		m.t.Fatal(err)
	}
	loop := regexp.MustCompile("(?s)```\n(for node in n1 n2 n3; do\n.*?done\n)```").FindSubmatch(page)
	if loop == nil {
		m.t.Fatal("docs/operate/maintenance.md has no loop over n1, n2 and n3")
	}
	var names, addrs []string
	for i := 1; i <= m.count; i++ {
		names, addrs = append(names, fmt.Sprintf("n%d", i)), append(addrs, m.http(i))
	}
	script := strings.Replace(string(loop[1]), "n1 n2 n3", strings.Join(names, " "), 1)
	dir := m.t.TempDir()
	asked, done := filepath.Join(dir, "asked"), filepath.Join(dir, "done")
	for _, pipe := range []string{asked, done} {
		if err := syscall.Mkfifo(pipe, 0o600); err != nil {
			m.t.Fatal(err)
		}
	}
	ssh := fmt.Sprintf("#!/bin/sh\necho \"$1\" > %s\nread -r answer < %s\n", asked, done)
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(ssh), 0o700); err != nil {
		m.t.Fatal(err)
	}
	if err := os.Symlink(m.bin, filepath.Join(dir, "holdfast")); err != nil {
		m.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(m.t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-e", "-c", script)
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "HOLDFAST_ADDR="+strings.Join(addrs, ","))
	requests, err := os.OpenFile(asked, os.O_RDWR, 0) // for writing too, so that it does not end
	if err != nil {
		m.t.Fatal(err)
	}
	answers, err := os.OpenFile(done, os.O_RDWR, 0)
	if err != nil {
		m.t.Fatal(err)
	}
	defer answers.Close()
	ended, restarted := make(chan error, 1), 0
	var text []byte
	go func() {
		var err error
		text, err = cmd.CombinedOutput()
		fmt.Fprintln(requests, "end")
		ended <- err
	}()
	for lines := bufio.NewScanner(requests); lines.Scan() && lines.Text() != "end"; restarted++ {
		var i int
		if _, err := fmt.Sscanf(lines.Text(), "n%d", &i); err != nil {
			m.t.Fatalf("ssh to %q", lines.Text())
		}
		m.terminate(i)
		m.start(i)
		fmt.Fprintln(answers, "restarted")
	}
	if err := <-ended; err != nil || restarted != m.count {
		m.t.Fatalf("%d nodes were restarted: %v\n%s", restarted, err, text)
	}
	requests.Close()
	m.t.Logf("%s", text)
}

// watchFloor reads all chains again and again until the returned function is called, which says
// whether one of them had fewer live copies.
func (m *machines) watchFloor(floor int) func() string {
	c := m.any()
	ctx, cancel := context.WithCancel(m.t.Context())
	result := make(chan string, 1)
	go func() {
		low, reads := "", 0
		for ctx.Err() == nil && low == "" {
			for chain, err := range c.AllChains(ctx, "", client.At(api.FromLeader)) {
				if err != nil {
					break // there may be no leader for a moment
				}
				reads++
				if live := liveCopies(chain); live < floor {
					low = fmt.Sprintf("chain %s had %d live copies: %+v", chain.ID, live, chain.Holders)
				}
			}
		}
		if reads == 0 {
			low = "no chain could be read"
		}
		result <- low
	}()
	return func() string {
		cancel()
		return strings.TrimSpace(<-result)
	}
}

func liveCopies(c *api.Chain) int {
	live := 0
	for _, h := range c.Holders {
		if h.Live {
			live++
		}
	}
	return live
}
