//go:build e2e

package e2e

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// TestTenantsDisaster: the example service runs on five nodes, while clients write to its tenants.
// All nodes are killed and start at each other's addresses, HOLDFAST_SHUFFLES times; nothing that was
// acknowledged as saved is lost. Then all disks are wiped, and the last backup is restored into a new
// cluster; only writes after the start of that backup are lost. Throughout, no tenant has two owners,
// and tokens grow.
func TestTenantsDisaster(t *testing.T) {
	shuffles, err := strconv.Atoi(os.Getenv("HOLDFAST_SHUFFLES"))
	if err != nil {
		shuffles = 1
	}
	s, dir := startService(t, 5, false), filepath.Join(t.TempDir(), "backup")
	defer func() { t.Log(s.checkRecords()) }()
	var beforeBackup []map[int]bool
	for range shuffles {
		s.fault("all restart at shuffled addresses", func() {
			s.killAll()
			s.places = rand.Perm(s.count)
			s.startEach()
		})
		beforeBackup = s.clients.savedNow()
		s.must("backup", "save", dir)
	}
	acknowledged, there := s.clients.check()
	t.Logf("after %d restarts at shuffled addresses: %d writes were acknowledged as saved; lost: %d", shuffles, acknowledged, acknowledged-there)
	s.must("backup", "prune", dir, "--keep", "1")
	s.fault("writes after the last backup", func() {})

	// Clients stay away until the restore has begun: this service would create their tenants anew.
	s.clients.quiet.Lock()
	resume := sync.OnceFunc(s.clients.quiet.Unlock)
	defer resume()
	s.killAll()
	for i := 1; i <= s.count; i++ {
		if err := os.RemoveAll(s.data(i)); err != nil {
			t.Fatal(err)
		}
	}
	s.startEach()
	s.must("backup", "verify", dir)
	t.Logf("\n%s", s.must("backup", "restore", dir, "--confirm", s.confirmation(dir)))

	var early, lostEarly, late, lostLate int
	for i, one := range s.clients.byName {
		rows := one.rows(t)
		one.mu.Lock()
		for n := range one.saved {
			count, lost := &late, &lostLate
			if beforeBackup[i][n] {
				count, lost = &early, &lostEarly
			}
			if *count++; !rows[n] {
				*lost++
				delete(one.saved, n)
			}
		}
		one.mu.Unlock()
	}
	t.Logf("after the loss of all disks: of %d writes before the last backup began, lost: %d; of %d later ones, lost: %d", early, lostEarly, late, lostLate)
	if early == 0 || lostEarly > 0 || lostLate == 0 {
		t.Error("exactly the writes that the backup cannot have must be lost, and there must be some of both kinds")
	}
	s.fault("writes after the restore", resume)
}

func (s *tenantsService) killAll() {
	for i := 1; i <= s.count; i++ {
		s.kill(i)
	}
}

func (s *tenantsService) startEach() {
	s.t.Helper()
	for i := 1; i <= s.count; i++ {
		s.launch(i)
	}
	for i := 1; i <= s.count; i++ {
		s.ready(i)
	}
}

// confirmation returns the id that a dry run of a restore asks for.
func (m *machines) confirmation(dir string, args ...string) string {
	m.t.Helper()
	out, err := m.holdfast(append([]string{"backup", "restore", dir}, args...)...)
	_, id, asks := strings.Cut(out, "add --confirm ")
	if err == nil || !asks {
		m.t.Fatalf("a dry run must fail and ask for --confirm: %v\n%s", err, out)
	}
	return strings.TrimSpace(id)
}

// savedNow returns, for each tenant, the numbers that have been acknowledged as saved.
func (c *tenantClients) savedNow() (all []map[int]bool) {
	for _, one := range c.byName {
		one.mu.Lock()
		all = append(all, maps.Clone(one.saved))
		one.mu.Unlock()
	}
	return all
}

// rows returns the numbers that the tenant has.
func (c *tenantClient) rows(t *testing.T) map[int]bool {
	t.Helper()
	var out struct{ Rows [][]int }
	var err error
	for range 20 {
		if _, err = c.send("query", "select n from log", &out); err == nil {
			break
		}
	}
	if err != nil {
		t.Fatalf("tenant %s: %v", c.name, err)
	}
	rows := map[int]bool{}
	for _, row := range out.Rows {
		rows[row[0]] = true
	}
	return rows
}

// TestBackupOfOneChain: a chain is put back, and the command that is printed undoes that.
func TestBackupOfOneChain(t *testing.T) {
	m, dir := boot(t, 1), filepath.Join(t.TempDir(), "backup")
	saved, present := newFile("a", 1000, 1), newFile("a", 1000, 2)
	m.put(m.any(), saved, 1)
	m.must("backup", "save", dir)
	m.put(m.any(), present, 1)
	out := m.must("backup", "restore", dir, "--chain", "a", "--confirm", m.confirmation(dir, "--chain", "a"))
	if err := m.readable(1, saved); err != nil {
		t.Fatal(err)
	}
	_, undo, _ := strings.Cut(out, "holdfast chain revert ")
	t.Log(out, m.must(append([]string{"chain", "revert"}, strings.Fields(undo)...)...))
	m.eventually(time.Minute, "the replaced content is back", func() error { return m.readable(1, present) })
}

// TestBackupSurvives: a save that is killed, or whose disk takes no more, leaves the last backup
// whole. One that loses the only node that it was told of goes on with the others.
func TestBackupSurvives(t *testing.T) {
	m, dir := boot(t, 3), filepath.Join(t.TempDir(), "backup")
	m.put(m.any(), newFile("first", 1000, 0), 3)
	m.must("backup", "save", dir)
	m.put(m.any(), newFile("large", 4<<20, 1), 1)
	m.eventually(patience, "all chains are healthy", m.healthy)
	wantBackups := func(count int) {
		t.Helper()
		var out struct{ Backups []any }
		if text := m.must("backup", "verify", dir, "-o", "json"); json.Unmarshal([]byte(text), &out) != nil || len(out.Backups) != count {
			t.Fatalf("want %d backups: %s", count, text)
		}
	}
	large, err := m.any().Chain(t.Context(), "large")
	if err != nil {
		t.Fatal(err)
	}
	holder, _ := strconv.Atoi(strings.TrimPrefix(large.Holders[0].Node, "n"))
	asked := holder%3 + 1
	save := []string{m.bin, "backup", "save", dir, "--addr", m.http(asked), "--timeout", "30s"}

	limited := exec.Command("sh", append([]string{"-c", `ulimit -f 1024; exec "$@"`, "sh"}, save...)...)
	if out, err := limited.CombinedOutput(); err == nil || !strings.Contains(string(out), "earlier backups are unchanged") {
		t.Fatalf("with a limit of the size of files: %v\n%s", err, out)
	}
	wantBackups(1)

	// during causes a fault when the save has written its snapshot. It cannot end
	// before, because the only holder of a chain is paused.
	during := func(fault func(*procs.Process)) error {
		m.process(holder).Signal(syscall.SIGSTOP)
		began := time.Now()
		saving := procs.Start(t, procs.Spec{Cmd: exec.Command(save[0], save[1:]...)})
		m.eventually(time.Minute, "the save has written its snapshot", func() error {
			snapshots, _ := filepath.Glob(filepath.Join(dir, "backups", "*.snap"))
			for _, name := range snapshots {
				if info, err := os.Stat(name); err == nil && info.ModTime().After(began) {
					return nil
				}
			}
			return os.ErrNotExist
		})
		fault(saving)
		m.process(holder).Signal(syscall.SIGCONT)
		return saving.Wait(2 * time.Minute)
	}
	if during((*procs.Process).Kill) == nil {
		t.Fatal("the save has ended before it was killed")
	}
	wantBackups(1)
	if err := during(func(*procs.Process) { m.kill(asked) }); err != nil {
		t.Fatal(err)
	}
	wantBackups(2)
	if left, _ := os.ReadDir(filepath.Join(dir, "partial")); len(left) > 0 {
		t.Errorf("partial files are left: %v", left)
	}
}
