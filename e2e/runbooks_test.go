//go:build e2e && linux

package e2e

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"text/tabwriter"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster/logstore"
)

// TestRunbooks follows docs/operate/runbooks.md, maintenance.md and backup.md while clients write to files,
// a pool and PostgreSQL in one cluster. Afterwards everything takes writes, no confirmed write is lost, and
// no command that status has advised was refused. `make runbooks` runs all rows.
//
// A write that is newer than a restored backup is given up, and does not count as lost. A worker's write counts as
// lost if it follows a write with a higher fencing token. An advised command is not run if the runbook goes another
// way. The quorum is lost with write_copies=3, because that runbook gives up what only the lost nodes had.
//
// The wrong owner of a data directory has no row; see TestWrongOwnerIsNoDamage.
func TestRunbooks(t *testing.T) {
	runbooks := []struct {
		name   string
		follow func(*drill)
		always bool
	}{
		{name: "rolling restart", follow: (*drill).rollingRestart},
		{name: "dead machine", follow: (*drill).deadMachine},
		{name: "a node does not start", follow: (*drill).nodeDoesNotStart},
		{name: "lost zone", follow: (*drill).lostZone},
		{name: "lost quorum", follow: (*drill).lostQuorum},
		{name: "replicas differ", follow: (*drill).replicasDiffer},
		{name: "exposed chains", follow: (*drill).exposedChains},
		{name: "full disk", follow: (*drill).fullDisk},
		{name: "damaged disk", follow: (*drill).damagedDisk},
		{name: "state at its quota", follow: (*drill).stateAtQuota},
		{name: "stuck drain", follow: (*drill).stuckDrain},
		{name: "missing seals", follow: (*drill).missingSeals},
		{name: "lagging replicas", follow: (*drill).laggingReplica},
		{name: "vacant pool", follow: (*drill).vacantPool},
		{name: "the brake of a pool", follow: (*drill).poolBrake},
		{name: "bad configuration", follow: (*drill).badConfiguration},
		{name: "restore a snapshot", follow: (*drill).restoreSnapshot},
		{name: "every log is lost", follow: (*drill).everyLogIsLost, always: true},
		{name: "undo a deletion", follow: (*drill).undoDeletion},
		{name: "versions", follow: (*drill).versions},
		{name: "restore one chain", follow: (*drill).restoreOneChain},
		{name: "restore a cluster", follow: (*drill).restoreCluster},
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	var printing sync.Mutex
	t.Cleanup(func() { table.Flush() })
	fmt.Fprintln(table, "RUNBOOK\tFILES\tPOOL\tPOSTGRES\tLOST\tGIVEN UP\tADVISED\tRUN\tACCEPTED\tPASSED")
	for _, runbook := range runbooks {
		if !runbook.always && os.Getenv("HOLDFAST_RUNBOOKS") == "" {
			continue
		}
		t.Run(runbook.name, func(t *testing.T) {
			t.Parallel()
			var result drillResult
			t.Cleanup(func() {
				printing.Lock()
				defer printing.Unlock()
				fmt.Fprintf(table, "%s\t%s\t%t\n", runbook.name, result.cells(), !t.Failed())
			})
			d := newDrill(t, &result)
			runbook.follow(d)
			d.settles()
			d.countWrites()
		})
	}
}

func (d *drill) rollingRestart() {
	d.do("node maintenance n1 --for 15m --wait --reason postponed")
	d.follow(d.sees("node-maintenance", 1), "--end")
	for _, i := range d.alive() {
		d.do("node maintenance --for 15m --wait --reason release", nodeID(i))
		d.terminate(i)
		d.start(i)
		d.do("node maintenance --end --wait", nodeID(i))
	}
}

// deadMachine loses the leader for good, and then the primary.
func (d *drill) deadMachine() {
	replace := func(dead, spare int) {
		d.powerOff(dead)
		d.follow(d.sees("node-dead", dead), "node remove")
		d.zones[spare-1] = d.zones[dead-1]
		d.up(spare)
		d.settles()
	}
	replace(d.leader(), 8)
	replace(d.holders("shop")[0], 7)
}

// nodeDoesNotStart damages the logs of the leader and of the primary, and takes a content volume away.
func (d *drill) nodeDoesNotStart() {
	id := d.clusterID()
	for _, i := range []int{d.leader(), d.holders("shop")[0]} {
		d.powerOff(i)
		d.damageLog(i)
		d.start(i)
		d.says(d.ends(i), `(--rejoin)`)
		d.sees("node-dead", i)
		d.rejoin(i, id)
		d.up(i)
		d.settles()
	}
	d.powerOff(2)
	d.check(os.RemoveAll(filepath.Join(d.data(2), "content")))
	d.start(2)
	d.own[2] = strings.Fields(d.says(d.ends(2), `(--replace-content-dir [0-9a-f-]+)`))
	d.up(2)
}

// lostZone loses the zone of the primary, which returns only after repairs were resumed.
func (d *drill) lostZone() {
	primary := d.holders("shop")[0]
	server := primary - 3
	d.powerOff(server, primary)
	paused := d.sees("repair-paused")
	d.takesWrites()
	d.follow(paused, "repair resume")
	d.takesWrites()
	d.up(server, primary)
}

// lostQuorum loses two of three voters for good. Uploads wait for all three disks, since the runbook
// gives up what only the lost nodes had.
func (d *drill) lostQuorum() {
	d.do("config set write_copies=3")
	d.takesWrites()
	d.powerOff(2, 3)
	d.sees("no-leader", 2, 3)

	survivors := d.alive()
	var entries []lastEntry
	for _, i := range survivors {
		d.terminate(i)
		entries = append(entries, d.lastEntry(i))
	}
	best := slices.MaxFunc(entries, func(a, b lastEntry) int {
		return cmp.Or(cmp.Compare(a.term, b.term), cmp.Compare(a.index, b.index))
	})
	d.do("raft recover --data-dir", d.data(best.node), "--confirm", best.cluster)
	d.up(best.node)
	for _, i := range survivors {
		if i != best.node {
			d.rejoin(i, best.cluster)
			d.join(best.node, i)
		}
	}
	d.grant("shop")
	d.follow(d.sees("node-dead", 2), "node remove")
	d.follow(d.sees("node-dead", 3), "node remove")
	d.join(best.node, 8, 9)
	d.do("audit --actor recovery")
}

// replicasDiffer changes an entry in the log of a server, which then leads. A restart cannot repair that.
func (d *drill) replicasDiffer() {
	d.mayDiffer = true
	id := d.clusterID()
	d.lead(2)
	d.do("chain create marked --label team=original")
	d.powerOff(2)
	d.forgeLog(2, "original", "tampered")
	d.up(2)
	d.lead(2)
	d.follow(d.seesOne("that the leader differs", func(f *api.Finding) bool {
		return f.Kind == "states-differ" && strings.Contains(string(f.Advice), "raft transfer")
	}), "raft transfer")
	d.terminate(2)
	d.up(2)
	d.sees("states-differ", 2)
	d.terminate(2)
	d.rejoin(2, id)
	d.up(2)
	d.settles()
	d.says(d.do("chain show marked --consistency stale -o json --addr", d.http(2)), `(original)`)
}

// forgeLog replaces a text in the log of a stopped node, with valid checksums.
func (d *drill) forgeLog(i int, text, forged string) {
	path := filepath.Join(d.data(i), "raft", "log.db")
	log, err := logstore.Open(logstore.Config{Path: path, WriteLimit: drillPatience})
	d.check(err)
	defer log.Close()
	index, err := log.LastIndex()
	d.check(err)
	var entry raft.Log
	for ; !bytes.Contains(entry.Data, []byte(text)); index-- {
		entry = raft.Log{}
		d.check(log.GetLog(index, &entry))
	}
	entry.Data = bytes.ReplaceAll(entry.Data, []byte(text), []byte(forged))
	d.check(log.StoreLog(&entry))
}

// exposedChains creates a file while only the servers of one zone take copies.
func (d *drill) exposedChains() {
	d.up(8)
	d.do("node cordon n1")
	d.do("node cordon n3")
	d.put(d.c, newFile("local", 0, 0), 2)
	d.do("chain update local --cooldown 5s")
	d.keepWriting("local", numberFile{d.c, "local"})
	d.sees("chains-exposed")
	d.says(d.do("chain list --risk exposed"), `(local)`)
	d.do("chain show local")
	d.do("node uncordon n1")
	d.do("node uncordon n3")
}

// fullDisk lets another program fill the content volume of one server, and then the only volume of another.
func (d *drill) fullDisk() {
	content := filepath.Join(d.data(2), "content")
	d.terminate(2)
	moveToVolume(d.t, content, "64m")
	d.own[2] = []string{"--disk-reserve", "1MiB"}
	d.up(2)
	d.settles()
	ballast := filepath.Join(content, "ballast")
	fill(d.t, ballast)
	d.put(d.c, newFile("archive", 1<<20, 1), 3)
	d.sees("node-full", 2)
	d.takesWrites()
	d.check(os.Remove(ballast))
	d.settles()

	mount(d.t, d.data(8), "64m")
	d.own[8] = d.own[2]
	d.up(8)
	ballast = filepath.Join(d.data(8), "ballast")
	fill(d.t, ballast)
	d.says(d.ends(8), `(no space left on device)`)
	d.sees("node-dead", 8)
	d.check(os.Remove(ballast))
	d.up(8)
}

// damagedDisk overwrites a large content and the file of the small ones on a server.
func (d *drill) damagedDisk() {
	find := func(pattern string) (paths []string) {
		d.watch("n2 has "+pattern, func() error {
			paths, _ = filepath.Glob(filepath.Join(d.data(2), "content", pattern))
			if paths == nil {
				return os.ErrNotExist
			}
			return nil
		})
		return paths
	}
	archive := newFile("archive", 1<<20, 1)
	noise := newFile("noise", 1<<20, 2).data
	d.put(d.c, archive, 3)
	d.settles()
	d.check(os.WriteFile(find("chains/*/*.blob")[0], noise, 0o600))
	d.watch("the content is served", func() error { return d.readable(2, archive) })
	bad := find("chains/*/*.bad-1")
	d.settles()

	d.powerOff(2)
	d.check(os.WriteFile(find("small.db")[0], noise, 0o600))
	d.up(2)
	bad = append(bad, find("small.db.bad-1")...)
	d.settles()
	for _, path := range bad {
		d.check(os.RemoveAll(path))
	}
	d.watch("the content is served", func() error { return d.readable(2, archive) })
}

func (d *drill) stateAtQuota() {
	d.values["SIZE"] = "64MiB"
	d.do("config set state_quota=256KiB")
	d.do("pool create flood")
	var ids strings.Builder
	for n := range 1000 {
		fmt.Fprintf(&ids, "flood-%d\n", n)
	}
	list := filepath.Join(d.dir, "flood")
	d.check(os.WriteFile(list, []byte(ids.String()), 0o600))
	out, _ := d.try("chain create --pool flood --file", list)
	d.says(out, `(quota)`)
	full := d.sees("quota-reached")
	d.takesWrites()

	d.do("audit --limit 5")
	d.do("chain delete flood-0 --purge --reason unneeded")
	d.follow(full, "state_quota")
	d.createFile("later")
	d.do("pool delete flood --reason unneeded")
}

// stuckDrain drains nodes whose copies have nowhere to go. For the database it adds a node, and for the
// files it asks for fewer copies.
func (d *drill) stuckDrain() {
	primary := d.holders("shop")[0]
	out, _ := d.try("node drain", nodeID(primary))
	d.says(out, `(add a node)`)
	d.zones[7-1] = d.zones[primary-1]
	d.up(7)
	d.do("node drain --wait", nodeID(primary))

	d.put(d.c, newFile("archive", 100, 1), 3) // an upload would take it off the node
	d.do("chain create small --desired 1 --prefer zone=c")
	d.settles()
	if d.holders("small")[0] != 3 {
		d.do("chain move small --to n3")
		d.settles()
	}
	d.do("node drain n3") // it starts, since one copy can leave
	fewer := d.says(d.do("node show n3"), `holdfast (chain update \S+ --desired \d)`)
	for _, id := range []string{"archive", "web", "logo"} {
		d.do(strings.ReplaceAll(fewer, "CHAIN", id))
	}
	d.do("node drain n3 --wait")
}

// missingSeals loses the primary and a replica twice. The first time, the replica returns. The second
// time, both return only after the grant. That loses nothing, because the replica was the first to fail.
func (d *drill) missingSeals() {
	nodes := d.holders("shop")
	d.powerOff(nodes[0], nodes[1])
	d.sees("seals-missing", nodes[1])
	d.do("chain list --vacant")
	d.up(nodes[1])
	d.takesWrites()
	d.up(nodes[0])
	d.settles()

	nodes = d.holders("shop")
	d.powerOff(nodes[1])
	d.takesWrites()
	d.powerOff(nodes[0])
	preview := d.advised(d.sees("seals-missing", nodes[0], nodes[1]), "chain grant")
	d.take(preview)
	for _, command := range d.commands(d.sees("node-dead", nodes[1])) {
		d.take(command) // a removal would be refused
	}
	d.do(preview, "--allow-data-loss", "--reason", "drill")
	d.up(nodes[0], nodes[1])
}

// laggingReplica pauses the process with which a replica receives the log, and replaces that copy.
func (d *drill) laggingReplica() {
	replica := d.holders("shop")[1]
	d.zones[7-1] = d.zones[replica-1]
	d.up(7)
	receiver := d.walReceiver(replica)
	d.check(receiver.Signal(syscall.SIGSTOP))
	d.t.Cleanup(func() { _ = receiver.Kill() })
	d.seesOne("a replica that is behind", func(f *api.Finding) bool {
		return strings.HasPrefix(f.Kind, "replica-") && slices.Contains(f.Nodes, nodeID(replica))
	})
	d.takesWrites()
	d.do("chain move shop --from", nodeID(replica))
	d.watch("the copy is replaced", func() error {
		if now := d.holders("shop"); slices.Contains(now, replica) {
			return fmt.Errorf("the database is on %v", now)
		}
		return nil
	})
}

// walReceiver returns that process of the PostgreSQL on node i.
func (d *drill) walReceiver(i int) (receiver *os.Process) {
	d.watch("the replica receives the log", func() (err error) {
		all, _ := filepath.Glob("/proc/[0-9]*")
		for _, process := range all {
			dir, _ := os.Readlink(process + "/cwd") // the process may have ended
			if !strings.HasPrefix(dir, d.copies(i)+"/") {
				continue
			}
			title, _ := os.ReadFile(process + "/cmdline")
			if bytes.Contains(title, []byte("walreceiver")) {
				pid, _ := strconv.Atoi(filepath.Base(process))
				receiver, err = os.FindProcess(pid)
				return err
			}
		}
		return errors.New("it has no walreceiver")
	})
	return receiver
}

// poolBrake kills half of ten workers, which is the least that a brake needs, and starts new ones.
func (d *drill) poolBrake() {
	const workers = 10
	refill := func() {
		for len(d.workers) < workers {
			d.startWorker("run --pool jobs -- COMMAND")
		}
		d.watch("the workers have joined", func() error {
			pool, err := d.c.Pool(d.t.Context(), "jobs")
			if err == nil && pool.Workers != workers {
				err = fmt.Errorf("there are %d", pool.Workers)
			}
			return err
		})
		d.takesWrites()
	}
	refill()
	for _, p := range d.workers[:workers/2] {
		p.Kill()
	}
	d.workers = d.workers[workers/2:]
	d.sees("pool-brake")
	d.says(d.do("pool list"), `(braking)`)
	d.do("decisions")
	refill()
}

func (d *drill) vacantPool() {
	d.stopWorkers(syscall.SIGKILL)
	command := d.advised(d.sees("pool-no-workers"), "run --pool")
	d.do("chain list --pool jobs --vacant")
	d.startWorker(command)
	d.takesWrites()
	d.startWorker(command) // or status would go on warning of the second missing worker
	d.advice[command] = adviceAccepted
}

// badConfiguration sets weights that drive the copies off a server and off the primary's node.
func (d *drill) badConfiguration() {
	nodes := []string{"n2", nodeID(d.holders("shop")[0])}
	d.up(7, 8)
	for _, node := range nodes {
		d.do("node weight", node, "0", "--reason", "mistake")
	}
	d.takesWrites()
	d.do("freeze --for 1h --reason investigation")
	d.do("chain explain shop")
	d.says(d.do("audit --since 1h"), `(mistake)`)
	d.takesWrites()
	for _, node := range nodes {
		d.do("node weight", node, "1")
	}
	d.follow(d.sees("frozen"), "thaw")
}

// restoreSnapshot restores an outdated snapshot into the running cluster, while a server is down.
func (d *drill) restoreSnapshot() {
	snapshot := d.outdatedSnapshot()
	d.terminate(3)
	d.do("snapshot restore", snapshot, "--confirm", d.clusterID())
	d.sees("node-dead", 3)
	d.follow(d.sees("restore-guard", 3), "snapshot release")
	d.up(3)
	d.adopt()
}

func (d *drill) everyLogIsLost() {
	snapshot := d.outdatedSnapshot()
	id := d.clusterID()
	old := d.alive()
	d.powerOff(old...)
	for _, l := range d.ledgers {
		l.writing.Lock() // the runbook says to keep clients away until all nodes have reported
	}
	defer func() {
		for _, l := range d.ledgers {
			l.writing.Unlock()
		}
	}()
	for _, i := range old {
		d.damageLog(i)
		d.rejoin(i, id)
	}
	d.founder = 8
	d.own[8] = []string{"--bootstrap-expect", "1"}
	d.up(8)
	d.join(8, old...)
	d.do("snapshot restore", snapshot, "--foreign", "--confirm", d.clusterID())
	d.adopt()
	d.grant("shop", "moved", "new-shop")
}

func (d *drill) undoDeletion() {
	primary := "postgres://app@" + strings.TrimSpace(d.do("chain owner shop --wait 1m")) + "/postgres"
	for _, id := range []string{"web", "shop"} {
		d.do("chain delete --reason mistake", id)
		d.says(d.do("chain deleted"), `(`+id+`)`)
	}
	d.watch("clients are locked out", func() error {
		if exec.Command(filepath.Join(d.pgBin, "psql"), "-Xc", "SELECT 1", primary).Run() == nil {
			return errors.New("the primary lets them in")
		}
		return nil
	})
	d.do("chain undelete web")
	d.do("chain undelete shop")
}

// versions gives up the node with the only copy of a file. It returns after the file was written again, and
// the operator chooses its version.
func (d *drill) versions() {
	id := d.clusterID()
	d.up(8)
	d.do("chain create notes --desired 1 --require node=n8")
	d.settles()
	notes := newFile("notes", 1000, 1)
	_, err := d.c.PutContent(d.t.Context(), notes.id, bytes.NewReader(notes.data), int64(len(notes.data)))
	d.check(err)
	d.powerOff(8)
	d.sees("node-dead", 8)
	d.do("node remove n8 --allow-data-loss --reason drill")
	d.put(d.c, newFile(notes.id, 1000, 2), 1)

	d.rejoin(8, id)
	d.up(8)
	listed := d.do(d.advised(d.sees("versions-found"), "chain versions"))
	d.do("chain revert notes --reason drill --to", d.says(listed, "("+notes.sha[:12]+")"))
	d.settles()
	d.watch("the version is served", func() error { return d.readable(1, notes) })
}

// restoreOneChain takes a file back to its backup, after a program has saved bad data.
func (d *drill) restoreOneChain() {
	web := d.ledgers["web"]
	saved := web.confirmed()
	backup := filepath.Join(d.dir, "backup")
	d.do("backup save", backup)
	d.takesWrites()

	web.writing.Lock()
	defer web.writing.Unlock()
	web.mayLose = numbersWithout(web.confirmed(), saved)
	d.put(d.c, newFile("web", 100, 1), 3)
	d.do("backup restore", backup, "--chain", "web", "--confirm", d.clusterID())
}

// restoreCluster loses all disks. The database comes back from pg_dump, since a backup lacks its data.
func (d *drill) restoreCluster() {
	saved := map[string][]string{}
	for id, l := range d.ledgers {
		saved[id] = l.confirmed()
	}
	backup := filepath.Join(d.dir, "backup")
	d.do("backup save", backup)
	dump, err := d.database("shop").run(d.t.Context(), "", "pg_dump", "--data-only", "--table=numbers")
	d.check(err)
	d.takesWrites()

	nodes := d.alive()
	d.powerOff(nodes...)
	d.awaitSupervisors()
	for _, i := range nodes {
		d.check(os.RemoveAll(d.data(i)))
		d.check(os.RemoveAll(d.copies(i)))
	}
	for id, l := range d.ledgers {
		l.writing.Lock() // the runbook says to keep clients away
		l.mayLose = numbersWithout(l.confirmed(), saved[id])
	}
	d.up(nodes...)
	d.do("backup restore", backup, "--confirm", d.confirmation(backup))
	for _, l := range d.ledgers {
		l.writing.Unlock()
	}
	d.grant("shop")
	d.takesWrites()
	_, err = d.database("shop").sql(d.t.Context(), dump)
	d.check(err)
}

// outdatedSnapshot saves a snapshot, and returns its path. Then the database "moved" leaves all nodes
// that the snapshot names for it, and a database and a file are created.
func (d *drill) outdatedSnapshot() string {
	d.createDatabase("moved", "--desired", "2", "--spread", "none")
	d.up(7)
	d.settles()
	path := filepath.Join(d.dir, "state.snap")
	d.do("snapshot save", path)
	d.createDatabase("new-shop", "--desired", "2")
	d.createFile("new-web")
	from := d.holders("moved")
	to := slices.DeleteFunc([]int{4, 5, 6, 7}, func(i int) bool { return slices.Contains(from, i) })
	for k := range from {
		d.do("chain move moved --from", nodeID(from[k]), "--to", nodeID(to[k]))
		d.eventually(drillPatience, "the copy has moved", d.healthy)
	}
	d.settles()
	if now := d.holders("moved"); !slices.Equal(slices.Sorted(slices.Values(now)), to) {
		d.t.Fatalf("the database is on %v, not on %v", now, to)
	}
	return path
}

// adopt recreates the chains that the restored state lacks.
func (d *drill) adopt() {
	f := d.seesOne("orphans to adopt", func(f *api.Finding) bool {
		return strings.Contains(string(f.Advice), "holdfast chain adopt")
	})
	preview := d.advised(f, "chain adopt")
	d.do(strings.TrimSuffix(preview, " --dry-run"))
}

// grant gives databases a primary after a recovery or a restore, as status names them.
func (d *drill) grant(ids ...string) {
	for len(ids) > 0 {
		f := d.seesOne("no primary of "+strings.Join(ids, " or "), func(f *api.Finding) bool {
			return strings.Contains(f.Cause, "chain grant") && slices.Contains(ids, string(f.Chain))
		})
		d.follow(f, "--allow-data-loss")
		ids = slices.DeleteFunc(ids, func(id string) bool { return id == string(f.Chain) })
	}
}
