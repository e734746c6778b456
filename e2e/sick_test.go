//go:build e2e && linux

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// Times of one row of the table.
const (
	sickWarmUp   = 2 * time.Second
	sickBaseline = 6 * time.Second
	sickSetUp    = 2 * time.Minute // limit for each step
)

// TestSick measures what one sick machine does to the others, for examples/tenants and for etcd, and
// prints a table. It asserts no times. HOLDFAST_SICK is how long each fault lasts; see `make bench-sick-node`.
//
// Each of three network namespaces runs examples/tenants and an etcd member, with default timeouts. Clients write
// through the healthy machines, and retry after a second.
func TestSick(t *testing.T) {
	length, err := time.ParseDuration(os.Getenv("HOLDFAST_SICK"))
	switch {
	case os.Getenv("HOLDFAST_SICK") == "":
		t.Skip("a measurement: run `make bench-sick-node`")
	case err != nil || length <= 0:
		t.Fatalf("HOLDFAST_SICK: %q is not a duration such as 18s", os.Getenv("HOLDFAST_SICK"))
	case noNamespaces() != "":
		t.Fatal(noNamespaces())
	}
	for _, program := range []string{"nft", "strace", "fsfreeze", "mkfs.ext4", os.Getenv("HOLDFAST_TENANTS_BIN")} {
		if _, err := exec.LookPath(program); err != nil {
			t.Fatal(err)
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // so that no volume stays frozen
	rows := make([]string, 4*len(sickFaults))
	t.Cleanup(func() {
		stop()
		fmt.Printf("\n| nodes | sick node | fault | gap | p90, before | gap of its own tenants | etcd: gap | etcd: p90, before | `holdfast status` |\n|%s\n%s\n",
			strings.Repeat("---|", 9), strings.Join(rows, ""))
	})
	next := 0
	for _, nodes := range []int{3, 5} {
		for _, role := range []string{"leader", "follower"} {
			for _, fault := range sickFaults {
				row := &rows[next]
				next++
				t.Run(fmt.Sprintf("%d-%s-%s", nodes, role, fault.name), func(t *testing.T) {
					t.Parallel()
					result := "not measured |"
					defer func() { *row = fmt.Sprintf("| %d | %s | %s | %s\n", nodes, role, fault.text, result) }()
					result = newSickCell(ctx, t, nodes, fault).measure(role == "leader", length)
				})
			}
		}
	}
}

// sickCell is a set of machines, each of which runs a node of the example and a member of etcd. The
// first one becomes sick.
type sickCell struct {
	ctx     context.Context
	t       *testing.T
	nodes   int
	fault   sickFault
	network *network
	dir     string
	web     *http.Client
	etcd    string // the program; "" if it is not installed
	victims []int  // the processes of the first machine
}

func newSickCell(ctx context.Context, t *testing.T, nodes int, fault sickFault) *sickCell {
	c := &sickCell{ctx: ctx, t: t, nodes: nodes, fault: fault, dir: t.TempDir()}
	c.pass(0)
	c.network = newNetwork(t, nodes)
	c.web = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}
	t.Cleanup(c.web.CloseIdleConnections)
	c.etcd, _ = exec.LookPath("etcd")
	if fault.prepare != nil {
		fault.prepare(c)
	}
	return c
}

// measure starts both clusters, writes to them before and during the fault, and returns the results
// as cells of the table.
func (c *sickCell) measure(leads bool, length time.Duration) string {
	leader := 2
	if leads {
		leader = 1
	}
	for i := 1; i <= c.nodes; i++ {
		c.startTenants(i)
		c.startEtcd(i)
	}
	tenants, keys := c.createTenants(), c.createKeys()
	c.lead(leader)
	c.spreadOwners(tenants)
	ctx, stop := context.WithCancel(c.ctx)
	defer stop()
	for _, w := range slices.Concat(tenants, keys) {
		go w.run(ctx, c.nodes)
	}
	c.pass(sickWarmUp)
	start := time.Now()
	c.pass(sickBaseline)
	calm := time.Now()
	c.lead(leader) // both may have changed on a busy machine
	c.spreadOwners(tenants)
	own, others := c.byOwner(tenants)
	began := c.fault.begin(c)
	c.pass(time.Until(began.Add(length)))
	end := time.Now()
	gap := func(ws []*sickWriter) string { return longestWrite(ws, began, end) }
	p90 := func(ws []*sickWriter) string { return p90Of(ws, began, end) + ", " + p90Of(ws, start, calm) }
	cells := []string{gap(others), p90(others), gap(own), gap(keys), p90(keys), c.statusOfVictim()}
	return strings.Join(cells, " | ") + " |"
}

// pass waits, and ends the test if it is interrupted.
func (c *sickCell) pass(d time.Duration) {
	select {
	case <-time.After(d):
	case <-c.ctx.Done():
	}
	if c.ctx.Err() != nil {
		c.t.Fatal("interrupted")
	}
}

// until repeats a step of the set-up until it succeeds.
func (c *sickCell) until(what string, step func() error) {
	c.t.Helper()
	for began := time.Now(); ; c.pass(200 * time.Millisecond) {
		err := step()
		if err == nil {
			return
		}
		if time.Since(began) > sickSetUp {
			c.t.Fatalf("%s: %v", what, err)
		}
	}
}

// must runs a command to its end.
func (c *sickCell) must(args ...string) {
	c.t.Helper()
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		c.t.Fatalf("%s: %v: %s", strings.Join(args, " "), err, out)
	}
}

// spawn runs a program on machine i until the test ends, and returns its process id. Its log goes
// to HOLDFAST_SICK_LOGS, if that is set.
func (c *sickCell) spawn(i int, name string, args ...string) int {
	path := filepath.Join(cmp.Or(os.Getenv("HOLDFAST_SICK_LOGS"), c.dir), fmt.Sprintf("%s-%s-%d.log", filepath.Base(c.t.Name()), name, i))
	os.Remove(path) // of an earlier run
	cmd := procs.Command(c.network.namespace(i), args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	return procs.Start(c.t, procs.Spec{Cmd: cmd, Log: path}).Pid
}

// machineDir returns the directory for the data of machine i.
func (c *sickCell) machineDir(i int) string { return filepath.Join(c.dir, fmt.Sprintf("n%d", i)) }

// list joins a text for each machine with commas.
func (c *sickCell) list(text func(i int) string) string {
	var all []string
	for i := 1; i <= c.nodes; i++ {
		all = append(all, text(i))
	}
	return strings.Join(all, ",")
}
