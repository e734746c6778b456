//go:build e2e && linux

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// The nodes of a drill. Servers vote and store files, the other nodes run PostgreSQL. The zones are a, b
// and c in turn. Only n1 to n6 run from the start.
var drillServers = []int{1, 2, 3, 8, 9}

const (
	drillNodes    = 9
	drillSlots    = 2
	drillPatience = 3 * time.Minute
)

// drill is a cluster with two files, a pool and a database, all under writes, and its operator.
type drill struct {
	*machines
	*drillResult
	c       *client.Client
	began   time.Time
	pgBin   string
	slots   string // the directory of slotScript
	workers []*procs.Process
	writers sync.WaitGroup
	ledgers map[string]*ledger // by chain
	values  map[string]string  // for the placeholders in an advice
}

// drillResult is a row of the table that TestRunbooks prints.
type drillResult struct {
	fileWrites, poolWrites, databaseWrites int

	lost    int
	givenUp int                // lost as the runbook says; not a part of lost
	advice  map[string]outcome // by command
}

func (r *drillResult) cells() string {
	count := map[outcome]int{}
	for _, o := range r.advice {
		count[o]++
	}
	return fmt.Sprintf("%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d", r.fileWrites, r.poolWrites, r.databaseWrites,
		r.lost, r.givenUp, len(r.advice), len(r.advice)-count[adviceNotTaken], count[adviceAccepted])
}

func newDrill(t *testing.T, result *drillResult) *drill {
	t.Helper()
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if len(programs) == 0 {
		t.Fatal("postgresql is missing: run `make debian`")
	}
	d := &drill{
		machines:    prepare(t, drillDir(t), drillNodes, "--profile", "lan"),
		drillResult: result,
		began:       time.Now(),
		pgBin:       filepath.Dir(slices.Max(programs)),
		slots:       t.TempDir(),
		ledgers:     map[string]*ledger{},
		values:      map[string]string{"TEXT": "drill", "NODE": "n1"},
	}
	d.advice = map[string]outcome{}
	d.configureNodes()
	d.c = d.clients(drillServers...)
	t.Cleanup(d.writers.Wait)
	t.Cleanup(func() { d.stopWorkers(syscall.SIGTERM) })

	d.up(1, 2, 3, 4, 5, 6)
	d.eventually(drillPatience, "there are three voters", func() error { return d.voters(3) })
	d.do("config set max_voters=3 drop_grace=0s lease_ttl=10s")
	d.createDatabase("shop")
	d.createFile("web")
	d.createFile("logo")
	d.do("pool create jobs --slots", strconv.Itoa(drillSlots))
	d.startWorker("run --pool jobs -- COMMAND")
	d.startWorker("run --pool jobs -- COMMAND")
	d.settles()
	return d
}

// drillDir returns a directory that the user postgres can reach. It is in memory if that has room,
// because each new copy of a database syncs a thousand files.
func drillDir(t *testing.T) string {
	t.Helper()
	var memory syscall.Statfs_t
	err := syscall.Statfs("/dev/shm", &memory)
	if err != nil || memory.Bavail*uint64(memory.Bsize) < 4<<30 {
		return openTempDir(t)
	}
	dir, err := os.MkdirTemp("/dev/shm", "holdfast") //nolint:usetesting // see openTempDir
	if err == nil {
		t.Cleanup(func() { os.RemoveAll(dir) })
		err = os.Chmod(dir, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func (d *drill) configureNodes() {
	d.expect = 3
	d.own = map[int][]string{}
	for i := 1; i <= drillNodes; i++ {
		d.zones = append(d.zones, []string{"a", "b", "c"}[(i-1)%3])
		if !slices.Contains(drillServers, i) {
			command := fmt.Sprintf("exec %q adapter postgres %q 127.0.0.%d", d.bin, d.copies(i), 10+i)
			d.own[i] = []string{"--voter=false", "--adapter", command}
		}
	}
}

func (d *drill) check(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// try runs holdfast with the words of a command and further arguments, and logs what it says.
func (d *drill) try(command string, more ...string) (string, error) {
	d.t.Helper()
	args := append(strings.Fields(command), more...)
	out, err := d.holdfast(args...)
	d.t.Logf("%.0fs $ holdfast %s\n%s", time.Since(d.began).Seconds(), strings.Join(args, " "), out)
	return out, err
}

// do is try for a command that must succeed.
func (d *drill) do(command string, more ...string) string {
	d.t.Helper()
	out, err := d.try(command, more...)
	d.check(err)
	return out
}

// says returns the group of a pattern that an output must match, wherever its lines are wrapped.
func (d *drill) says(out, pattern string) string {
	d.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(strings.Join(strings.Fields(out), " "))
	if match == nil {
		d.t.Fatalf("no %s in:\n%s", pattern, out)
	}
	return match[1]
}

// watch is eventually at a slower pace, for checks that start a process.
func (d *drill) watch(what string, check func() error) {
	d.t.Helper()
	pace := time.NewTicker(250 * time.Millisecond)
	defer pace.Stop()
	d.eventually(drillPatience, what, func() error {
		err := check()
		if err != nil {
			<-pace.C
		}
		return err
	})
}

// up starts nodes, and waits until they are ready.
func (d *drill) up(nodes ...int) {
	d.t.Helper()
	for _, i := range nodes {
		d.start(i)
	}
	for _, i := range nodes {
		c := d.client(i)
		d.eventually(drillPatience, nodeID(i)+" is ready", func() error {
			return c.Ready(d.t.Context(), true)
		})
	}
}

// join is up with --join to a seed.
func (d *drill) join(seed int, nodes ...int) {
	d.t.Helper()
	for _, i := range nodes {
		d.own[i] = append(d.own[i], "--join", d.node(seed))
	}
	d.up(nodes...)
}

func (d *drill) rejoin(i int, cluster string) {
	d.t.Helper()
	d.do("raft recover --rejoin --data-dir", d.data(i), "--confirm", cluster)
}

func (d *drill) damageLog(i int) {
	noise := newFile("noise", 1<<16, 1).data
	d.check(os.WriteFile(filepath.Join(d.data(i), "raft", "log.db"), noise, 0o600))
}

// powerOff kills nodes at once, and with them their database servers.
func (d *drill) powerOff(nodes ...int) {
	for _, i := range nodes {
		d.process(i).Signal(syscall.SIGKILL)
	}
	for _, i := range nodes {
		d.kill(i)
	}
}

// startWorker starts `holdfast run`, with slotScript in place of the final COMMAND.
func (d *drill) startWorker(command string) {
	var addrs []string
	for _, i := range drillServers {
		addrs = append(addrs, d.http(i))
	}
	args := strings.Fields(strings.TrimSuffix(command, "COMMAND"))
	cmd := exec.Command(d.bin, append(args, "sh", "-c", slotScript, d.slots)...)
	cmd.Env = append(os.Environ(), "HOLDFAST_ADDR="+strings.Join(addrs, ","))
	d.workers = append(d.workers, d.group.Start(procs.Spec{Cmd: cmd, Log: filepath.Join(d.dir, "workers.log")}))
}

func (d *drill) stopWorkers(signal syscall.Signal) {
	for _, p := range d.workers {
		p.Signal(signal)
	}
	for _, p := range d.workers {
		_ = p.Wait(drillPatience)
	}
	d.workers = nil
}

func (d *drill) createFile(id string) {
	d.t.Helper()
	d.put(d.c, newFile(id, 0, 0), 3)
	d.keepWriting(id, numberFile{d.c, id})
}

func (d *drill) createDatabase(id string, flags ...string) {
	d.t.Helper()
	d.do(fmt.Sprintf("chain create %s --acks 1 --label port=%d", id, ports(1)), flags...)
	d.keepWriting(id, d.database(id))
}

func (d *drill) database(id string) numberTable { return numberTable{d.c, id, d.pgBin} }

func (d *drill) keepWriting(id string, store numberStore) {
	l := &ledger{store: store}
	d.ledgers[id] = l
	d.writers.Go(func() { l.write(d.t.Context()) })
}

// holders returns the nodes with a copy of a chain, its owner first.
func (d *drill) holders(id string) (nodes []int) {
	d.t.Helper()
	chain, err := d.c.Chain(d.t.Context(), id)
	d.check(err)
	for _, h := range chain.Holders {
		i, err := strconv.Atoi(strings.TrimPrefix(h.Node, "n"))
		d.check(err)
		if chain.Owner != nil && chain.Owner.Node == h.Node {
			nodes = slices.Insert(nodes, 0, i)
		} else {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

func (d *drill) slotFiles() (paths []string) {
	d.eventually(drillPatience, "each slot has had a worker", func() error {
		paths, _ = filepath.Glob(filepath.Join(d.slots, "*"))
		if len(paths) != drillSlots {
			return fmt.Errorf("the files are %v", paths)
		}
		return nil
	})
	return paths
}

// takesWrites waits until each file, database and slot has confirmed further writes.
func (d *drill) takesWrites() {
	d.t.Helper()
	const further = 2 // the first may have begun earlier
	checks := map[string]func() error{}
	for id, l := range d.ledgers {
		before := len(l.confirmed())
		checks[id] = func() error { return l.reached(before + further) }
	}
	for _, path := range d.slotFiles() {
		before, _ := slotWrites(path)
		checks[filepath.Base(path)] = func() error {
			if writes, _ := slotWrites(path); writes < before+further {
				return errors.New("no worker writes")
			}
			return nil
		}
	}
	for id, check := range checks {
		d.eventually(drillPatience, id+" takes writes", check)
	}
}

// settles waits until everything takes writes and is healthy, and status warns of nothing.
func (d *drill) settles() {
	d.t.Helper()
	// A busy machine causes these, and they outlast their cause.
	busy := []string{"node-slow-disk", "node-slow-link", "pool-failing"}
	d.takesWrites()
	d.watch("all is well", func() error {
		found, err := d.look()
		for _, f := range found {
			if f.Kind == "copies-left-behind" { // countWrites shows whether they had more
				d.do(d.advised(&f, "chain versions"), "--purge", "--reason", "drill")
			}
			if f.Kind == "node-quarantined" { // a busy machine has missed several probes
				d.follow(&f, "uncordon")
			}
			if f.Severity != api.SeverityNotice && !slices.Contains(busy, f.Kind) {
				return fmt.Errorf("status finds %+v", f)
			}
		}
		return errors.Join(err, d.healthy())
	})
}

// countWrites reads everything back, and fails the test if a confirmed write is lost.
func (d *drill) countWrites() {
	d.t.Helper()
	for id, l := range d.ledgers {
		confirmed := l.confirmed()
		if _, isFile := l.store.(numberFile); isFile {
			d.fileWrites += len(confirmed)
		} else {
			d.databaseWrites += len(confirmed)
		}
		var stored []string
		d.eventually(drillPatience, id+" is read", func() (err error) {
			stored, err = l.store.numbers(d.t.Context())
			return err
		})
		missing := numbersWithout(confirmed, stored)
		lost := numbersWithout(missing, l.mayLose)
		d.givenUp += len(missing) - len(lost)
		d.lost += len(lost)
		if len(lost) > 0 {
			d.t.Errorf("%s has lost the confirmed writes %v", id, lost)
		}
	}
	for _, path := range d.slotFiles() {
		writes, lost := slotWrites(path)
		d.poolWrites += writes
		d.lost += lost
		if lost > 0 {
			d.t.Errorf("%s has %d writes that follow a higher token", filepath.Base(path), lost)
		}
	}
}

func numbersWithout(all, others []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(n string) bool { return slices.Contains(others, n) })
}
