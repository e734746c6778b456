package testcluster

import (
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/worker"
)

// Transport lets a test send any request to a node.
func (c *Cluster) Transport() http.RoundTripper { return c.newHTTPTransport() }

// FailDNS starts or ends an outage of DNS, in which the nodes' names do not resolve.
func (c *Cluster) FailDNS(how simnet.Outage) { c.net.FailDNS(how) }

// StartLoad starts the clients that RandomFaults uses.
func (c *Cluster) StartLoad(seed int64, count int, timeout time.Duration) (stop, check func()) {
	l := c.startLoad(seed, count, timeout)
	return l.stop, l.checkNoWriteLost
}

// StartWorkerThrough is like StartWorker, but lets the test see the requests.
func (c *Cluster) StartWorkerThrough(cfg worker.Config, wrap func(http.RoundTripper) http.RoundTripper) *Worker {
	return c.startWorker(cfg, wrap)
}

// Allow names an invariant that the test violates on purpose.
func (c *Cluster) Allow(invariant string) { c.invariants.Allow(invariant) }
