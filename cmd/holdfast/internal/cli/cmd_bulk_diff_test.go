package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// oneNode starts a real node, and returns a function that runs a command there and returns its output.
func oneNode(t *testing.T) func(stdin, line string) string {
	t.Helper()
	port := clitest.FreePorts()
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan int)
	p := &kit.Program{Stdout: io.Discard, Stderr: io.Discard, Executable: os.Executable}
	go func() { ended <- run(ctx, p, []string{"dev", "--nodes", "1", "--base-port", strconv.Itoa(port)}) }()
	t.Cleanup(func() {
		stop()
		<-ended
	})
	run := func(stdin, line string) ran {
		environ := []string{fmt.Sprintf("HOLDFAST_ADDR=127.0.0.1:%d", port+1)}
		return execute(t, environ, stdin, strings.Fields(line+" --timeout 1m")...)
	}
	// A pool needs a leader that has raised the feature level.
	tick := time.Tick(50 * time.Millisecond)
	deadline := time.Now().Add(time.Minute)
	for run("", "pool create jobs").code != kit.ExitDone && time.Now().Before(deadline) {
		<-tick
	}
	return func(stdin, line string) string {
		t.Helper()
		r := run(stdin, line)
		if r.code != kit.ExitDone {
			t.Fatalf("holdfast %s: exit %d\n%s%s", line, r.code, r.out, r.err)
		}
		return r.out
	}
}

// The list of one cluster must give another the same specs. Loading an edited list must count the rows
// that differ, also beyond the first page, and change no chain.
//
//race:sample
func TestListRoundTrip(t *testing.T) {
	from := oneNode(t)
	to := oneNode(t)
	for _, args := range []string{
		`stored --desired 2 --min-ready 1 --size 1500MB --weight 1.125 --label k=null --policy lazy --floor 0 ` +
			`--gap 0.125 --cooldown 90s --repair-delay 0s --require team!="a,b" --prefer cores>=8 --spread none ` +
			`--max-per-zone 2 --anti-affinity k="x,y" --colocate chain=db --near zone=a --use cpu=0.5 --isolate rack`,
		"owned --owned", "job --pool jobs", "db --acks 1", "async --acks 0",
	} {
		from("", "chain create "+args)
	}
	specsOf := func(text string) map[string]api.Spec {
		var list api.ChainList
		if err := json.Unmarshal([]byte(text), &list); err != nil {
			t.Fatal(err)
		}
		all := map[string]api.Spec{}
		for i := range list.Chains {
			all[list.Chains[i].ID] = list.Chains[i].Spec
		}
		return all
	}
	list := from("", "chain list -o json")
	edited := strings.Replace(list, `"1m30s"`, "null", 1)
	var many strings.Builder
	for i := range api.LimitMax + 1 {
		fmt.Fprintf(&many, "z%04d\n", i)
	}
	to("", "pool create rooms --on-demand")
	for _, step := range []struct{ list, flags, want string }{
		{list, "--dry-run", "new 5 not created"},
		{from("", "chain show db -o json"), "", "created 1 "},
		{list, "", "created 4 "},
		{list, "-o json", `"differing":0`},
		{"id\nstored\njob\n", "--dry-run -o json", `"differing":0`},
		{"id,size,prefer\nstored,1.5 GB,cores >= 8\n", "-o json", `"differing":0`},
		{edited, "", "left alone stored: cooldown To change a chain: holdfast chain update"},
		{edited, "--dry-run -o json", `"differing":1,"differences":[{"id":"stored","fields":["cooldown"]}]`},
		{"id,copies\nstored,\nowned,1\ndb,3\n", "", "differing 2 "},
		{"rooms-" + strings.Repeat("a", 32), "--pool rooms", "reserved 1 "},
		{many.String(), "--pool jobs", "created 1001 "},
		{many.String(), "--weight 2", "differing 1001 "},
	} {
		got := to(step.list, "chain create --file - "+step.flags)
		if !strings.Contains(squeeze(got), step.want) {
			t.Errorf("%.40q %s: want %q in\n%s", step.list, step.flags, step.want, got)
		}
	}
	if diff := cmp.Diff(specsOf(list), specsOf(to("", "chain list --limit 5 -o json"))); diff != "" {
		t.Errorf("-listed +loaded\n%s", diff)
	}
}
