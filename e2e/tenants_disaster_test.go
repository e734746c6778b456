//go:build e2e

package e2e

import (
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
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
