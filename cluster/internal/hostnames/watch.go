package hostnames

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/internal/sys/resolve"
	"github.com/holdfast-cluster/holdfast/transport"
)

// The interval of [Network.Watch], and its timeout for saving addresses to disk.
const (
	resolveEvery = 2 * time.Second
	saveTimeout  = time.Second
)

// Config is what [Network.Watch] needs from its node. All fields are required.
type Config struct {
	Port     *transport.Mux // already bound
	Listen   string         // as configured
	Seeds    []string       // the addresses to join
	Dir      *datadir.Dir
	Peers    func() []string  // returns the node addresses of the other nodes that are alive
	Services func() []string  // returns other addresses that the node may have to dial one day
	Report   func(why string) // receives what is wrong, or ""
	Logger   hclog.Logger
}

// nameMonitor is the state of one call of Watch.
type nameMonitor struct {
	Config
	network         *Network
	host            string         // the host of the advertised address
	boundAddr       netip.AddrPort // the listening address; its IP is invalid for a wildcard
	lastResolved    netip.AddrPort // the last address that host resolved to in this process
	resolvedIsLocal bool           // lastResolved is an address of this machine
}

// Watch keeps resolving the node's own host name, and saves the known addresses of all names, until ctx ends.
func (n *Network) Watch(ctx context.Context, cfg Config) error {
	w := &nameMonitor{Config: cfg, network: n, host: hostOf(cfg.Port.AdvertiseAddr())}
	w.boundAddr, _ = netip.ParseAddrPort(cfg.Port.PacketConn().LocalAddr().String()) // on error, only DNS is used
	if ip, err := netip.ParseAddr(hostOf(cfg.Listen)); hostOf(cfg.Listen) == "" || err == nil && ip.IsUnspecified() {
		w.boundAddr = netip.AddrPortFrom(netip.Addr{}, w.boundAddr.Port())
	}
	disk := datadir.NewVolume("the data directory") // a separate queue, so that a hung save delays no other write
	defer disk.Stop(saveTimeout)
	ticker := time.NewTicker(resolveEvery)
	defer ticker.Stop()
	for saved, reported := cfg.Dir.Names(), ""; ; {
		own, why := w.ownAddress(ctx)
		if ctx.Err() != nil {
			return nil
		}
		n.setGossipAddress(own)
		w.retryPeerLookups(ctx)
		if why = cmp.Or(why, w.describeUnresolvedPeers()); why != reported {
			w.reportProblem(why)
			reported = why
		}
		for _, addr := range cfg.Services() {
			if host := hostOf(addr); resolve.IsName(host) {
				n.cache.Prepare(host)
			}
		}
		if known := n.cache.Known(); !maps.EqualFunc(known, saved, slices.Equal) {
			saving, cancel := context.WithTimeout(ctx, saveTimeout)
			if disk.Do(saving, func() error { return cfg.Dir.SetNames(known) }) == nil { // the probes report a faulty disk
				saved = known
			}
			cancel()
		}
		select {
		case <-ticker.C:
		case <-n.outboundIPSet:
		case <-ctx.Done():
			return nil
		}
	}
}

func (w *nameMonitor) reportProblem(why string) {
	w.Report(why)
	if why == "" {
		w.Logger.Info("host names resolve as they should")
	} else {
		w.Logger.Warn("a host name does not resolve as it should", "problem", why)
	}
}

func (n *Network) setGossipAddress(own netip.AddrPort) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if own != n.gossipAddress {
		n.gossipAddress = own
		n.gossipAddressChanged.Notify()
	}
}

// ownAddress returns the address for gossip, if there is one, and what is wrong with the advertised one.
func (w *nameMonitor) ownAddress(ctx context.Context) (own netip.AddrPort, why string) {
	all, _ := w.network.Resolve(ctx, w.Port.AdvertiseAddr()) // the error is read from the cache's Failures below
	best, local := w.chooseAddress(all)
	machine := w.machineAddress()
	if cause, failed := w.network.cache.Failures()[w.host]; failed || !best.IsValid() {
		w.network.wasReached.Store(false)
		why = fmt.Sprintf("its name %s does not resolve (%s)", w.host, cmp.Or(cause, "no usable address"))
		if machine.IsValid() && (!best.IsValid() || best.Addr().IsLoopback() && !machine.Addr().IsLoopback() ||
			!local && best != w.lastResolved) {
			best = machine
		}
		if !best.IsValid() {
			return best, why + "; gossip waits for it"
		}
		return best, fmt.Sprintf("%s; it goes on with the address %v, and the last known ones of other nodes", why, best.Addr())
	}
	if best != w.lastResolved && w.lastResolved.IsValid() {
		w.network.wasReached.Store(false)
	}
	w.lastResolved, w.resolvedIsLocal = best, local
	switch {
	case best.Addr().IsLoopback() && machine.IsValid() && !machine.Addr().IsLoopback():
		if !resolve.IsName(w.host) {
			return machine, fmt.Sprintf("it advertises the loopback address %s, which other machines cannot reach: set --advertise", w.host)
		}
		return machine, fmt.Sprintf("its name %s resolves to the loopback address %v there, so it gossips %v instead: correct /etc/hosts", w.host, best.Addr(), machine.Addr())
	case best.Addr().IsLoopback() && machine.Addr().IsLoopback():
		why = w.loopbackProblem(ctx, machine.Addr())
	case !local && resolve.IsName(w.host) && w.network.knownOutboundIP().IsValid() &&
		!w.network.wasReached.Load(): // a node behind NAT is fine once reached
		why = fmt.Sprintf("its name %s resolves to %v, which is no address of its machine, and no node has reached it there: correct DNS, or wait for it", w.host, best.Addr())
	}
	return best, why
}

// loopbackProblem says what is wrong if the port is bound to a loopback address, and a seed or a peer is on
// another machine.
func (w *nameMonitor) loopbackProblem(ctx context.Context, bound netip.Addr) string {
	here := func(text string) bool {
		addr, err := netip.ParseAddrPort(text)
		return err != nil || addr.Addr().IsLoopback() || w.network.isLocal(addr.Addr())
	}
	for _, other := range slices.Concat(w.Seeds, w.Peers()) {
		if all, err := w.network.Resolve(ctx, other); err != nil || len(all) == 0 || slices.ContainsFunc(all, here) {
			continue
		}
		if name := hostOf(w.Listen); resolve.IsName(name) && name != "localhost" {
			return fmt.Sprintf("it listens on the loopback address %v, to which %s resolves there, so %s cannot reach it: correct /etc/hosts or --listen, and restart it", bound, name, other)
		}
		return fmt.Sprintf("it listens on the loopback address %v, so %s cannot reach it: correct --listen, and restart it", bound, other)
	}
	return ""
}

// chooseAddress returns the best of the addresses of the node's name: the bound one, another one of this machine,
// one elsewhere, or else a loopback address.
func (w *nameMonitor) chooseAddress(all []string) (best netip.AddrPort, local bool) {
	rank := 0
	for _, text := range all {
		addr, err := netip.ParseAddrPort(text)
		r := 2
		switch {
		case err != nil || addr.Addr().IsUnspecified():
			continue
		case addr.Addr() == w.boundAddr.Addr():
			r = 4
		case addr.Addr().IsLoopback():
			r = 1
		case !resolve.IsName(w.host) || addr == w.lastResolved && w.resolvedIsLocal || w.network.isLocal(addr.Addr()):
			r = 3
		}
		if r > rank {
			best, rank = addr, r
		}
	}
	return best, rank != 0 && rank != 2
}

// machineAddress returns the address of the node port without asking DNS. It is invalid if the port
// listens on all addresses, and has had no stream with another machine yet.
func (w *nameMonitor) machineAddress() netip.AddrPort {
	return netip.AddrPortFrom(cmp.Or(w.boundAddr.Addr(), w.network.knownOutboundIP()), w.boundAddr.Port())
}

// retryPeerLookups looks up the failed names of live nodes in random order, until one fails again. Gossip
// rarely looks up a live node of a large cluster, so without these retries a DNS outage would still be
// reported long after its end.
func (w *nameMonitor) retryPeerLookups(ctx context.Context) {
	failures := w.network.cache.Failures()
	if len(failures) == 0 {
		return
	}
	peers := w.Peers()
	for _, i := range rand.Perm(len(peers)) {
		host := hostOf(peers[i])
		if failures[host] == "" {
			continue
		}
		_, _ = w.network.cache.Lookup(ctx, host) // Lookup hides a failure if it knows earlier addresses
		failures = w.network.cache.Failures()
		if failures[host] != "" {
			return
		}
	}
}

// describeUnresolvedPeers says which names of live nodes do not resolve here. It ignores nodes that are
// down, whose DNS records may have been removed on purpose.
func (w *nameMonitor) describeUnresolvedPeers() string {
	failures := w.network.cache.Failures()
	if len(failures) == 0 {
		return ""
	}
	var hosts []string
	for _, addr := range w.Peers() {
		if _, failed := failures[hostOf(addr)]; failed {
			hosts = append(hosts, hostOf(addr))
		}
	}
	if len(hosts) == 0 {
		return ""
	}
	const shown = 3
	slices.Sort(hosts)
	if hosts = slices.Compact(hosts); len(hosts) > shown {
		hosts = append(hosts[:shown], "others")
	}
	return fmt.Sprintf("it cannot resolve %s (%s), and goes on with the last known addresses", strings.Join(hosts, ", "), failures[hosts[0]])
}
