//go:build e2e && linux

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// TestBusy counts the changes of leader in a healthy cluster of three, while other programs keep all
// processors and the disk busy. HOLDFAST_BUSY is for how long; see `make busy`.
func TestBusy(t *testing.T) {
	length, err := time.ParseDuration(os.Getenv("HOLDFAST_BUSY"))
	switch {
	case os.Getenv("HOLDFAST_BUSY") == "":
		t.Skip("a measurement: run `make busy`")
	case err != nil || length <= 0:
		t.Fatalf("HOLDFAST_BUSY: %q is not a duration such as 10m", os.Getenv("HOLDFAST_BUSY"))
	case noNamespaces() != "":
		t.Fatal(noNamespaces())
	}
	c := newSickCell(t.Context(), t, 3, sickFault{})
	for i := 1; i <= c.nodes; i++ {
		c.startTenants(i)
	}
	writers := c.createTenants()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for _, w := range writers {
		go w.run(ctx, c.nodes)
	}
	c.pass(sickBaseline)
	var first api.ClusterStatus
	c.status("a leader", func(s *api.ClusterStatus) bool { first = *s; return s.Leader != nil })
	planned, began := c.handOvers(), time.Now()

	for k := range runtime.NumCPU() {
		c.spawn(1, fmt.Sprint("spin", k), "sh", "-c", "while :; do :; done")
	}
	c.spawn(1, "write", "sh", "-c", `while dd if=/dev/zero of="$0" bs=1M count=256 conv=fsync 2>/dev/null; do :; done`, filepath.Join(c.dir, "ballast"))
	var heartbeats, findings []string
	leaders := []string{first.Leader.Node}
	last := first
	for ; time.Since(began) < length; c.pass(2 * time.Second) {
		c.status("a leader", func(s *api.ClusterStatus) bool { last = *s; return s.Leader != nil })
		leaders = slices.Compact(append(leaders, last.Leader.Node))
		if last.Heartbeat != nil {
			heartbeats = slices.Compact(append(heartbeats, last.Heartbeat.Timeout.String()))
		}
		for _, f := range last.Findings {
			if !slices.Contains(findings, f.Kind) {
				findings = append(findings, f.Kind)
			}
		}
	}
	planned = c.handOvers() - planned
	fmt.Printf("leaders: %v\n", leaders)
	fmt.Printf("terms: %d, of which hand-overs: %d\nheartbeats: %v\nfindings: %v\nwrites: longest %s, p90 %s\n", last.Term-first.Term, planned,
		heartbeats, findings, longestWrite(writers, began, time.Now()), p90Of(writers, began, time.Now()))
	if last.Term-first.Term > 1 { // one may lose its lease before the heartbeat has risen
		t.Error("there was more than one election")
	}
}

// handOvers returns how often the nodes have transferred leadership.
func (c *sickCell) handOvers() (sum int) {
	for i := 1; i <= c.nodes; i++ {
		var text string
		c.until("read the metrics", func() error { return c.call(c.ctx, http.MethodGet, i, 7401, "/metrics", "", &text) })
		_, value, _ := strings.Cut(text, "\nholdfast_hand_overs_total ")
		var count int
		if _, err := fmt.Sscan(value, &count); err != nil {
			c.t.Fatalf("holdfast_hand_overs_total: %v", err)
		}
		sum += count
	}
	return sum
}
