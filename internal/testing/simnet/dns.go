package simnet

import (
	"context"
	"net"
	"time"
)

// Outage is a way in which DNS fails.
type Outage int

// Outages.
const (
	NoOutage      Outage = iota
	ServerFailure        // SERVFAIL
	NoSuchHost           // NXDOMAIN
	Silence              // no answer: a lookup fails after silenceTimeout
)

const silenceTimeout = 10 * time.Second

// FailDNS makes the lookups of all hosts fail, until it is called with NoOutage.
func (n *Net) FailDNS(how Outage) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.outage = how
}

// HostsFile sets the address of a name for one host only, as /etc/hosts does. Without an address, it asks
// DNS again.
func (n *Net) HostsFile(host, name, ip string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.named(host).known[name] = ip
}

// failLookup returns the error of the present outage, or nil. The caller must hold the lock.
func (n *Net) failLookup(ctx context.Context, name string) error {
	switch n.outage {
	case NoOutage:
		return nil
	case NoSuchHost:
		return &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	case Silence:
		for until := time.Now().Add(silenceTimeout); !n.closed && ctx.Err() == nil && time.Now().Before(until); {
			n.wait(&n.topo, until, ctx.Done())
		}
		return &net.DNSError{Err: "i/o timeout", Name: name, IsTimeout: true}
	default:
		return &net.DNSError{Err: "server misbehaving", Name: name, IsTemporary: true}
	}
}
