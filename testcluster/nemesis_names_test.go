package testcluster_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
)

// certificates has the files of the nodes, and of their authorities.
type certificates struct {
	t   *testing.T
	dir string
}

// configure gives a node its certificate.
func (c certificates) configure(cfg *agent.Config) {
	dir := filepath.Join(c.dir, cfg.Node)
	if _, err := os.Stat(dir); err != nil {
		c.install(cfg.Node, "cluster")
	}
	cfg.TLSCA = filepath.Join(dir, secure.CAFile)
	cfg.TLSCert = filepath.Join(dir, cfg.Node+".pem")
	cfg.TLSKey = filepath.Join(dir, cfg.Node+"-key.pem")
}

// install gives a node the files of an authority, all at once.
func (c certificates) install(node, authority string) {
	dir, link := filepath.Join(c.dir, authority), filepath.Join(c.dir, node)
	var err error
	if _, missing := os.Stat(filepath.Join(dir, node+".pem")); missing != nil {
		_, err = secure.Init(secure.Set{Dir: dir, Cluster: "test", Nodes: []string{node}, Days: 365})
	}
	if err := cmp.Or(err, os.Symlink(dir, link+".new"), os.Rename(link+".new", link)); err != nil {
		c.t.Fatal(err)
	}
}

// replace gives a node a certificate that the others refuse, while its old streams are open.
func (c certificates) replace(i int) (end func()) {
	node := fmt.Sprint("n", i)
	c.install(node, "foreign")
	return func() { c.install(node, "cluster") }
}

// Outages of DNS and refused certificates, mixed with restarts, break no invariant and lose no write. It takes
// the flags of TestNemesis.
func TestNemesisOfNames(t *testing.T) {
	sweep.Only(t)
	for seed := *nemesisSeed; seed < *nemesisSeed+cmp.Or(*nemesisSeeds, 1); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { runNemesis(t, seed, 12, "dns", "certificate", "kill", "worker") })
		})
	}
}
