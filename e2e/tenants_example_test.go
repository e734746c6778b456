//go:build e2e

package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// TestTenantsExample: the example service runs on four nodes, while clients write to its tenants.
// Nodes are killed, lost, paused for longer than a lease, drained, and restarted one after the other.
// Each change that was acknowledged as saved stays, and no tenant ever has two owners. If
// HOLDFAST_TENANTS is set, random faults follow each other for that long. Each node then has its own
// network, so that packets can be lost in one direction only.
func TestTenantsExample(t *testing.T) {
	length, err := time.ParseDuration(os.Getenv("HOLDFAST_TENANTS"))
	long := err == nil
	s := startService(t, 4, long)
	s.clients.refuses("attach 'other' as o", "commit; vacuum into 'copy'; begin", "pragma journal_mode = off")
	faults := []struct {
		name  string
		cause func(i int)
	}{
		{"kill -9 and restart", func(i int) { s.kill(i); s.start(i) }},
		{"kill -9, no restart", func(i int) { s.kill(i); s.pass(s.lease + lostFor); s.start(i) }},
		{"pause for longer than the lease", s.pause},
		{"drain", s.drain},
		{"rolling restart", s.restartAll},
		{"one-way partition, sends nothing", func(i int) { s.cut(i, true) }},
		{"one-way partition, hears nothing", func(i int) { s.cut(i, false) }},
	}
	if s.network == nil {
		faults = faults[:len(faults)-2]
	}
	count := map[string]int{}
	cause := func(f int, i int) {
		s.fault(faults[f].name, func() { faults[f].cause(i) })
		count[faults[f].name]++
	}
	defer func() { // also if the test fails
		for _, f := range faults {
			t.Logf("%4d × %s", count[f.name], f.name)
		}
		t.Log(s.checkRecords())
	}()
	for f := range faults {
		cause(f, s.owner(0))
	}
	for began := time.Now(); long && time.Since(began) < length; {
		cause(rand.IntN(len(faults)), s.owner(rand.IntN(tenantsCount)))
	}
	s.clients.stop()
	acknowledged, there := s.clients.check()
	t.Logf("%d writes were acknowledged as saved; %d of them are there", acknowledged, there)
}

// tenantsService is a cluster of processes of the example.
type tenantsService struct {
	*machines
	program string
	port    int // of the first node's service
	clients *tenantClients
	resumed []resumption
	lease   time.Duration // when the current fault began; it grows on a busy machine
}

const (
	lostFor  = 3 * time.Second // after the lease, until a killed node is started again
	faultFor = 2 * time.Second // that a pause or a partition lasts longer than the lease
	patience = 5 * time.Minute // this test does not measure speed
)

// startService builds the example, starts it on count nodes, and starts clients. With networks, each
// node has its own, if this process may create them.
func startService(t *testing.T, count int, networks bool) *tenantsService {
	t.Helper()
	var w *network
	if why := noNamespaces(); networks && why != "" {
		t.Logf("there are no partitions: %s", why)
	} else if networks {
		w = newNetwork(t, count)
	}
	s := &tenantsService{machines: prepare(t, t.TempDir(), count), port: ports(count)}
	s.network = w
	s.build()
	s.clients = &tenantClients{t: t, up: map[int]string{}}
	for i := 1; i <= count; i++ {
		s.launch(i)
	}
	for i := 1; i <= count; i++ {
		s.ready(i)
	}
	s.clients.start(s.any())
	return s
}

func (s *tenantsService) address(i int) string {
	if s.network != nil {
		return s.network.host(i) + ":8001"
	}
	return fmt.Sprintf("127.0.0.1:%d", s.port+s.place(i))
}

// launch starts the process of node i.
func (s *tenantsService) launch(i int) {
	s.t.Helper()
	expect, join := 3, []string{}
	for j := 1; j <= 3; j++ {
		if j != i {
			join = append(join, s.node(j))
		}
	}
	if i > expect {
		expect = 0
	}
	args := []string{
		s.program, "-node", fmt.Sprintf("n%d", i), "-data", s.data(i), "-listen", s.node(i), "-http", s.http(i),
		"-serve", s.address(i), "-expect", strconv.Itoa(expect), "-join", strings.Join(join, ","), "-insecure",
	}
	cmd := procs.Command(s.network.namespace(i), args...)
	cmd.Env = append(os.Environ(), "TENANTS_RECORDS="+s.records())
	s.startAs(i, procs.Spec{Cmd: cmd})
}

// ready waits until node i serves tenants.
func (s *tenantsService) ready(i int) {
	s.t.Helper()
	s.eventually(patience, fmt.Sprintf("n%d serves tenants", i), func() error { return s.clients.ping(s.address(i)) })
	s.clients.isUp(i, s.address(i))
}

func (s *tenantsService) start(i int) {
	s.t.Helper()
	s.launch(i)
	s.ready(i)
}

func (s *tenantsService) kill(i int) {
	s.clients.isUp(i, "")
	s.machines.kill(i)
}

func (s *tenantsService) pass(d time.Duration) {
	select {
	case <-time.After(d):
	case <-s.t.Context().Done():
	}
}

// owner returns the node that owns a tenant.
func (s *tenantsService) owner(tenant int) (i int) {
	s.t.Helper()
	s.eventually(patience, "the tenant has an owner", func() error {
		chain, err := s.any().Chain(s.t.Context(), fmt.Sprintf("tenant-t%d", tenant))
		if err == nil && chain.Owner == nil {
			err = fmt.Errorf("%+v", chain.Vacant)
		}
		if err == nil {
			_, err = fmt.Sscanf(chain.Owner.Node, "n%d", &i)
		}
		return err
	})
	return i
}

// pause stops the process for longer than its lease.
func (s *tenantsService) pause(i int) {
	s.clients.isUp(i, "")
	s.process(i).Signal(syscall.SIGSTOP)
	s.pass(s.lease + faultFor)
	s.clients.isUp(i, s.address(i)) // the first requests may arrive before it knows that its lease has ended
	s.clients.resumes()
	s.resumed = append(s.resumed, resumption{fmt.Sprintf("n%d", i), awake()})
	s.process(i).Signal(syscall.SIGCONT)
}

// cut drops for some time the packets that node i sends to the other nodes, or those that they send
// to it. Clients reach all nodes.
func (s *tenantsService) cut(i int, sent bool) {
	for j := 1; j <= s.count; j++ {
		switch {
		case j == i:
		case sent:
			s.network.cut(i, j)
		default:
			s.network.cut(j, i)
		}
	}
	s.pass(s.lease + faultFor)
	s.network.heal()
}

// drain moves everything away from node i, and lets it take copies again.
func (s *tenantsService) drain(i int) {
	name := fmt.Sprintf("n%d", i)
	s.eventually(patience, "the drain begins", func() error {
		_, err := s.any().Drain(s.t.Context(), name, 0, "test")
		return err
	})
	s.eventually(patience, name+" is drained", func() error {
		if err := s.endQuarantines(); err != nil {
			return err
		}
		n, err := s.any().Node(s.t.Context(), name, client.At(api.Linearizable))
		if err == nil && (n.Eligibility != "drained" || n.Owners > 0) {
			err = fmt.Errorf("it is %s with %d owned chains and %+v", n.Eligibility, n.Owners, n.Holders)
		}
		return err
	})
	s.eventually(patience, "it is uncordoned", func() error {
		_, err := s.any().Uncordon(s.t.Context(), name, "test")
		return err
	})
}

// endQuarantines uncordons nodes that the faults have made flap. They would get no copy for ten
// minutes, and a drain may have no other target.
func (s *tenantsService) endQuarantines() error {
	c := s.any()
	defer c.Close()
	for i := 1; i <= s.count; i++ {
		n, err := c.Node(s.t.Context(), fmt.Sprintf("n%d", i))
		if err == nil && n.Eligibility == "quarantined" {
			_, err = c.Uncordon(s.t.Context(), n.ID, "test")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// restartAll stops and starts all nodes, one after the other.
func (s *tenantsService) restartAll(int) {
	for i := 1; i <= s.count; i++ {
		s.clients.isUp(i, "")
		s.terminateNow(i) // it has served tenants, but logs only warnings
		s.start(i)
	}
}

// fault causes a fault, and waits until all tenants are served and all chains are healthy again.
func (s *tenantsService) fault(name string, cause func()) {
	s.t.Helper()
	s.eventually(patience, "the length of the lease is known", func() error {
		status, err := s.any().Status(s.t.Context())
		if err == nil {
			s.lease = time.Duration(status.Owned.LeaseTTL)
		}
		return err
	})
	s.clients.reset()
	began := time.Now()
	cause()
	since := time.Now()
	s.eventually(patience, "all tenants are served after: "+name, func() error { return s.clients.servedSince(since) })
	s.t.Logf("%-33s lease %v; %s; it took %v", name, s.lease, s.clients.summary(), time.Since(began).Round(time.Second))
	s.clients.check()
	s.clients.quiet.Lock() // a copy is never live for long while the content changes many times a second
	defer s.clients.quiet.Unlock()
	s.eventually(patience, "all chains are healthy after: "+name, s.healthy)
}
