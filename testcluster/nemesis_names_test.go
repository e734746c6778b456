package testcluster_test

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
)

// advertiseNames makes the nodes advertise host names, if the run has outages of DNS.
func (n *nemesis) advertiseNames(_ int, cfg *agent.Config) {
	if slices.Contains(n.kinds, "dns") {
		cfg.Advertise = cfg.Node + ":0"
	}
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
