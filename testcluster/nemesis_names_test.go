package testcluster_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
)

// configure gives the nodes host names and certificates, if the run has faults of those.
func (n *nemesis) configure(_ int, cfg *agent.Config) {
	if slices.Contains(n.kinds, "dns") {
		cfg.Advertise = cfg.Node + ":0"
	}
	if !slices.Contains(n.kinds, "certificate") {
		return
	}
	if n.tlsDir == "" {
		n.tlsDir = n.t.TempDir()
	}
	file := filepath.Join(n.tlsDir, cfg.Node)
	if _, err := os.Stat(file); err != nil {
		n.install(cfg.Node, "cluster")
	}
	cfg.TLSCA, cfg.TLSCert, cfg.TLSKey = filepath.Join(file, secure.CAFile), filepath.Join(file, cfg.Node+".pem"), filepath.Join(file, cfg.Node+"-key.pem")
}

// install gives a node the files of an authority, all at once.
func (n *nemesis) install(node, authority string) {
	dir, link := filepath.Join(n.tlsDir, authority), filepath.Join(n.tlsDir, node)
	var err error
	if _, missing := os.Stat(filepath.Join(dir, node+".pem")); missing != nil {
		_, err = secure.Init(secure.Set{Dir: dir, Cluster: "test", Nodes: []string{node}, Days: 365})
	}
	if err := cmp.Or(err, os.Symlink(dir, link+".new"), os.Rename(link+".new", link)); err != nil {
		n.t.Fatal(err)
	}
}

// replaceCertificate gives a node a certificate that the others refuse, while its old streams are open.
func (n *nemesis) replaceCertificate() fault {
	i := n.victim()
	if i == 0 {
		return fault{}
	}
	node, d := string(n.ID(i)), n.between(3*time.Second, 30*time.Second)
	n.logf("node %d has a certificate of another authority for %v", i, d)
	n.install(node, "foreign")
	return n.lasting(i, d, func() { n.install(node, "cluster") })
}

// failDNS makes the name server fail, deny all names, or stay silent.
func (n *nemesis) failDNS() fault {
	if slices.ContainsFunc(n.active, func(x fault) bool { return x.kind == "dns" }) {
		return fault{}
	}
	how := []simnet.Outage{simnet.ServerFailure, simnet.NoSuchHost, simnet.Silence}[n.rng.IntN(3)]
	d := n.between(time.Second, 60*time.Second)
	n.logf("DNS has an outage of kind %d for %v", how, d)
	n.FailDNS(how)
	return n.lasting(0, d, func() { n.FailDNS(simnet.NoOutage) })
}

// Outages of DNS and refused certificates, mixed with restarts, break no invariant and lose no write. It takes
// the flags of TestNemesis.
func TestNemesisOfNames(t *testing.T) {
	sweep.Only(t)
	for seed := *nemesisSeed; seed < *nemesisSeed+cmp.Or(*nemesisSeeds, 1); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { runNemesis(t, seed, 12, "dns", "certificate", "kill") })
		})
	}
}
