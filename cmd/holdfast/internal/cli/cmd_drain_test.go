package cli

import (
	"bytes"
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// newDrain returns a cluster whose node n1 starts to drain when it is told to. When
// its progress is asked for, the drain has ended in the given state.
func newDrain(t *testing.T, end string) *fakeCluster {
	c := newCluster(t, exampleAnswers())
	c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.serve(w, r)
		c.mu.Lock()
		defer c.mu.Unlock()
		if r.Method == http.MethodPost {
			c.answers["GET /v1/nodes/n1"] = drainingNode(end)
		}
	})
	return c
}

// With --wait, the command must show what is stuck and why, and the exit code must say
// whether the node is drained.
func TestDrainWait(t *testing.T) {
	for _, c := range []struct {
		end  string
		code int
		want string
	}{
		{"drained", kit.ExitDone, "node n1 is drained: it has no copies left next: keep it running"},
		{"drain-failed", kit.ExitFailed, "the drain of node n1 has failed: 13 copies had not left at its deadline"},
		{"cordoned", kit.ExitFailed, "the drain of node n1 has been ended: the node is cordoned"},
	} {
		t.Run(c.end, func(t *testing.T) {
			t.Parallel()
			r := execute(t, newDrain(t, c.end).environ(), "", "node", "drain", "n1", "--wait")
			said := strings.Join(strings.Fields(r.out+r.err), " ")
			if r.code != c.code || !strings.Contains(said, c.want) || !strings.Contains(r.err, "8 of 13 copies left, 2 moving, 5 stuck, about 1m30s to go") {
				t.Errorf("exit %d, %q, %q; want %d, %q", r.code, r.out, r.err, c.code, c.want)
			}
		})
	}
}

// A drain moves no orphans, and a removal would hide them. So the command must name them.
func TestDrainNamesOrphans(t *testing.T) {
	c := newDrain(t, "drained")
	c.answers["GET /v1/nodes/n1/orphans"] = api.OrphanList{Orphans: []api.Orphan{{Chain: "web"}}}
	r := execute(t, c.environ(), "", "node", "drain", "n1", "--wait")
	if r.code != kit.ExitDone || !strings.Contains(r.out, "holdfast node orphans n1") {
		t.Errorf("exit %d, %q, %q", r.code, r.out, r.err)
	}
}

// The warnings of the forecast go to standard error, also with -o json, whose answer lacks them.
func TestDrainWarns(t *testing.T) {
	for _, format := range []string{"table", "json"} {
		c := newDrain(t, "drained")
		c.answers["GET /v1/nodes/n1/drain"] = api.DrainForecast{Copies: 5, Warnings: []string{"a copy is replaced"}}
		r := execute(t, c.environ(), "", "node", "drain", "n1", "-o", format)
		if r.code != kit.ExitDone || !strings.Contains(r.err, "Warning: a copy is replaced") {
			t.Errorf("%s: exit %d, %q, %q", format, r.code, r.out, r.err)
		}
	}
}

// An interrupt must leave the drain running, and say so.
//
//race:sample
func TestDrainInterrupted(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	c := newCluster(t, exampleAnswers())
	c.answers["GET /v1/nodes/n1"] = drainingNode("draining")
	var out bytes.Buffer
	p := &kit.Program{Stdin: strings.NewReader(""), Stdout: &out, Stderr: writerFunc(func(text []byte) (int, error) {
		if strings.Contains(string(text), "moving") { // the progress
			interrupt()
		}
		return out.Write(text)
	}), Environ: c.environ(), Now: make(chan struct{})}
	code := run(ctx, p, []string{"node", "drain", "n1", "--wait"})
	if said := strings.Join(strings.Fields(out.String()), " "); code != kit.ExitFailed ||
		!strings.Contains(said, "the drain of node n1 goes on; to follow it: holdfast node drain n1 --wait; to end it: "+
			"holdfast node drain n1 --cancel") {
		t.Errorf("exit %d, %s", code, said)
	}
	for _, asked := range c.asked {
		if !strings.HasPrefix(asked, http.MethodGet) {
			t.Errorf("a running drain was changed: %s", asked)
		}
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(text []byte) (int, error) { return f(text) }

// A drain that could not move any copy must not start.
func TestDrainRefused(t *testing.T) {
	c := newCluster(t, exampleAnswers())
	c.answers["GET /v1/nodes/n1/drain"] = api.DrainForecast{Copies: 5, Stuck: exampleDrain().Stuck, StuckAll: 5}
	r := execute(t, c.environ(), "", "node", "drain", "n1")
	if r.code != kit.ExitRefused || !strings.Contains(r.err, "none of its copies could leave") ||
		!strings.Contains(r.out, "every other node already has a copy") || lastAsked(c) != "GET /v1/nodes/n1/drain" {
		t.Errorf("exit %d, %q, %q", r.code, r.out, r.err)
	}
}
