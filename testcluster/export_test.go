package testcluster

import (
	"net/http"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
)

// Transport lets a test send any request to a node.
func (c *Cluster) Transport() http.RoundTripper { return c.transport() }

// FailDNS starts or ends an outage of DNS, in which the nodes' names do not resolve.
func (c *Cluster) FailDNS(how simnet.Outage) { c.net.FailDNS(how) }
