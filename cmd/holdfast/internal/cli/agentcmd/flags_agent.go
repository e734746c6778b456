package agentcmd

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/sys/diskerr"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/placement"
)

// agentFlags holds the flags of `holdfast agent`.
type agentFlags struct {
	config, nodeID, dataDir                string
	listen, advertise, http, httpAdvertise string
	serviceAddr, service, cluster          string
	expect                                 int
	join, labels, capabilities             []string
	rack                                   string
	resources, httpHosts                   []string
	loadCapacity                           float64
	zone, contentDir, replaceContentDir    string
	forceRole                              string
	capacity, reserve, history             int64
	maxPulls, levelMax                     int
	role, runner, profile, gossipKey       string
	gossipKeyFile, tlsCA, tlsCert, tlsKey  string
	httpTLSCert, httpTLSKey, authFile      string
	insecure, voter                        bool
	logLevel, logFormat                    string
	serviceCheck, adapter                  string
	testService                            string
	writeDelay                             time.Duration
}

func newAgentFlags(f *pflag.FlagSet) *agentFlags {
	v := new(agentFlags)
	f.StringVar(&v.config, configFlag, "", "YAML `FILE` whose keys are the names of these flags")
	f.StringVar(&v.nodeID, "node-id", "", "`NAME` of the node (default: the host name in lower case); a host name of more than 64 characters is shortened")
	f.StringVar(&v.dataDir, "data-dir", "", "`DIRECTORY` for the data of the node; required")
	f.StringVar(&v.listen, "listen", "127.0.0.1:7400", "`HOST:PORT` for the other nodes, TCP and UDP (the node port)")
	f.StringVar(&v.advertise, "advertise", "", "`HOST:PORT` at which other nodes reach the node port; required if --listen is 0.0.0.0")
	f.StringVar(&v.http, "http", "127.0.0.1:7401", "`HOST:PORT` of the API")
	f.StringVar(&v.httpAdvertise, "http-advertise", "", "`HOST:PORT` at which others reach the API; required if --http is 0.0.0.0")
	f.StringSliceVar(&v.httpHosts, "http-host", nil, "further `NAME` or NAME:PORT under which clients reach the API, such as that of a proxy. Without --auth-file, DNS names are refused, except these, localhost and those in --http and --http-advertise (repeatable)")
	f.StringVar(&v.serviceAddr, "service-addr", "", "`HOST:PORT` of your own service on this machine; the API shows it with each copy")
	f.StringVar(&v.service, "service", "", "`COMMAND` that the agent runs, and restarts when it ends: a program that may act alone for the chains that this node owns. It asks the API what they are. Only on Linux")
	f.StringVar(&v.serviceCheck, "service-check", "", "`CHECK` of the program's health, which other nodes make at --service-addr: a path such as /healthz, or tcp to connect only. A node that fails it hands over its chains")
	f.StringVar(&v.adapter, "adapter", "", "`COMMAND` that the agent runs, and restarts when it ends: "+
		"a program that drives software which replicates itself, such as Redis. "+
		"The node then holds only databases. Only on Linux")
	f.StringVar(&v.cluster, "cluster", "holdfast", "`NAME` of the cluster; nodes of other clusters are refused")
	f.IntVar(&v.expect, "bootstrap-expect", 0, "`NUMBER` of nodes that bootstrap a new cluster together: 1, 3 or 5; 0 to join an existing one")
	f.StringSliceVar(&v.join, "join", nil, "`HOST:PORT` of the node port of another node; retried until it answers (repeatable)")
	f.BoolVar(&v.voter, "voter", true, "the node may get a vote. Give --voter=false to nodes that come and go: the cluster stops if most of its voters are gone")
	f.StringVar(&v.zone, "zone", "", "`NAME` of the failure domain of this machine; the copies of a chain are spread over zones")
	f.StringVar(&v.rack, "rack", "", "`NAME` of a failure domain inside the zone; the copies in one zone are spread over its racks")
	f.StringSliceVar(&v.resources, "resource", nil, "how much of a resource the copies on this node may use together: `NAME=AMOUNT`, such as cpu=32 or memory=64GiB; see --use of chain create (repeatable)")
	f.Float64Var(&v.loadCapacity, "load-capacity", 0, "`NUMBER`: how much load the node can take compared with other nodes, such as its cores (default: in proportion to --capacity)")
	f.StringSliceVar(&v.labels, "label", nil, "`KEY=VALUE` that chains may require or prefer (repeatable)")
	f.StringSliceVar(&v.capabilities, "capability", nil, "`KEY=VALUE` that chains may require or prefer, where VALUE may be a number or a size. It replaces what the node measures: cores, memory_bytes, disk_bytes (repeatable)")
	f.Var((*kit.BytesValue)(&v.capacity), "capacity",
		"`BYTES` that content may use, such as 500GiB (default: the volume minus --disk-reserve)")
	f.StringVar(&v.contentDir, "content-dir", "", "`DIRECTORY` for the content (default: in the data directory)")
	f.StringVar(&v.replaceContentDir, "replace-content-dir", "", "`ID` of a content directory that is lost for good, as the node names it when it refuses to start; the node goes on with the one that is there")
	f.Var((*kit.BytesValue)(&v.reserve), "disk-reserve", "`BYTES` of the volume that content never uses (default: "+
		"1GiB or 5%, whichever is more; on the volume of --data-dir at least --history-size plus 512MiB)")
	f.Var((*kit.BytesValue)(&v.history), "history-size",
		"`BYTES` that the history of the cluster may use in the data directory (default: 1GiB)")
	f.IntVar(&v.maxPulls, "max-pulls", 2, "`NUMBER` of copies that the node fetches at the same time")
	f.IntVar(&v.levelMax, "feature-level-max", 0, "highest feature `LEVEL` that the cluster may reach, "+
		"so that an upgrade can be taken back: 14 for release 0.5.0, 13 for 0.4.0, 12 for 0.3.0, 11 for 0.2.0, "+
		"5 for 0.1.0. One node with it is enough (default: 0, no limit)")
	f.StringVar(&v.role, "role", "server", "`ROLE` of the node; this release has only server")
	f.StringVar(&v.forceRole, "force-role", "", "`ID` that a node with data names when it refuses a change of "+
		"--runner or --adapter; copies that it no longer sees count as lost")
	f.StringVar(&v.runner, "runner", "filestore", "`KIND` of runner, which makes the copies: filestore stores content as files; external is your own program, which uses the API. The node is sick if that does not ask for assignments for 30 s")
	f.StringVar(&v.profile, "profile", "auto", "`PROFILE`: the heartbeat timeout: local (300 ms), lan (1 s), wan (2.5 s), or auto, which measures disk, network and CPU. The slowest among the voters applies to all")
	f.StringVar(&v.gossipKey, "gossip-key", "", "`KEY` that encrypts gossip, the same on all nodes: 16, 24 or 32 bytes in base64")
	f.StringVar(&v.gossipKeyFile, "gossip-key-file", "", "`FILE` with such keys, one per line: the first one encrypts, all decrypt. Reloaded when it changes")
	f.StringVar(&v.tlsCA, "tls-ca", "", "`FILE` (PEM) with the CA certificate of the nodes. With the next two flags both ports use TLS. Reloaded when it changes")
	f.StringVar(&v.tlsCert, "tls-cert", "", "`FILE` (PEM) with the certificate of this node, for the name node.CLUSTER.holdfast")
	f.StringVar(&v.tlsKey, "tls-key", "", "`FILE` (PEM) with its private key")
	f.StringVar(&v.httpTLSCert, "http-tls-cert", "", "`FILE` (PEM) with another certificate for the API")
	f.StringVar(&v.httpTLSKey, "http-tls-key", "", "`FILE` (PEM) with its private key")
	f.StringVar(&v.authFile, "auth-file", "", "`FILE` with the access tokens that the API accepts; \"holdfast token new\" creates one. Reloaded when it changes")
	f.BoolVar(&v.insecure, "insecure", false, "allow other machines to connect without encryption and authentication")
	f.StringVar(&v.logLevel, "log-level", "info", "`LEVEL`: trace, debug, info, warn or error")
	f.StringVar(&v.logFormat, "log-format", "text", "`FORMAT`: text or json")
	f.DurationVar(&v.writeDelay, testWriteDelay, 0, "`TIME` added to each write below the data directory, for bench failover")
	_ = f.MarkHidden(testWriteDelay)
	f.StringVar(&v.testService, testService, "", "`ADDRESS` of a service that can own chains, for bench owners")
	_ = f.MarkHidden(testService)
	return v
}

// testWriteDelay is the flag with which bench failover makes disks slow.
const testWriteDelay = "test-write-delay"

// agentConfig returns the agent's configuration, or an error that names a flag which is
// invalid or unsafe.
func agentConfig(p *kit.Program, v *agentFlags) (agent.Config, error) {
	var cfg agent.Config
	if err := v.checkBuilt(); err != nil {
		return cfg, err
	}
	if err := identify(p, v); err != nil {
		return cfg, err
	}
	if err := v.checkEntry(); err != nil {
		return cfg, err
	}
	if err := v.checkExposure(); err != nil {
		return cfg, err
	}
	for i := range v.join {
		v.join[i] = strings.TrimSpace(v.join[i]) // after a comma
	}
	cfg = agent.Config{
		Node: v.nodeID, DataDir: v.dataDir, Cluster: v.cluster, BootstrapExpect: v.expect, Join: v.join, NonVoter: !v.voter,
		Listen: v.listen, Advertise: v.advertise, HTTP: v.http, HTTPAdvertise: v.httpAdvertise, ServiceAddr: v.serviceAddr, Service: v.service, Supervisor: []string{superviseName, "--"},
		ServiceCheck: v.serviceCheck, AdapterCommand: v.adapter, HTTPHosts: v.httpHosts,
		TLSCA: v.tlsCA, TLSCert: v.tlsCert, TLSKey: v.tlsKey, HTTPTLSCert: v.httpTLSCert, HTTPTLSKey: v.httpTLSKey,
		GossipKeyFile: v.gossipKeyFile, AuthFile: v.authFile, Insecure: v.insecure,
		ExternalRunner: v.runner == "external", MaxPulls: v.maxPulls, ContentDir: v.contentDir, ReplaceContentDir: v.replaceContentDir,
		ForceRole:     v.forceRole,
		CapacityBytes: v.capacity, DiskReserve: v.reserve, HistoryBytes: v.history, FeatureLevelMax: v.levelMax,
		Zone: v.zone, Rack: v.rack, LoadCapacity: v.loadCapacity, Profile: cluster.Profile(v.profile),
		Version: p.BuildVersion(),
	}
	err := v.fill(&cfg)
	return cfg, err
}

// fill sets the fields whose flags need parsing.
func (v *agentFlags) fill(cfg *agent.Config) error {
	if v.maxPulls < 1 {
		return kit.Usage("--max-pulls: %d is less than 1", v.maxPulls)
	}
	var err error
	if cfg.Labels, err = kit.ParseLabels(v.labels); err != nil {
		return kit.Usage("--label: %w", err)
	}
	if cfg.Capabilities, err = parseCapabilities(v.capabilities); err != nil {
		return kit.Usage("--capability: %w", err)
	}
	if cfg.Resources, err = kit.ParseResources(v.resources); err != nil {
		return kit.Usage("--resource: %w", err)
	}
	if v.writeDelay < 0 {
		return kit.Usage("--%s: %v is negative", testWriteDelay, v.writeDelay)
	}
	if v.testService != "" {
		cfg.ServiceAddr, cfg.Own = v.testService, OwnUntilAsked
	}
	if v.writeDelay > 0 {
		cfg.Testing.Gate = func(string) error { time.Sleep(v.writeDelay); return nil }
	}
	if v.gossipKey != "" {
		if cfg.GossipKey, err = secure.ParseKey(v.gossipKey); err != nil {
			return kit.Usage("--gossip-key: %w", err)
		}
	}
	return nil
}

// parseCapabilities parses KEY=VALUE words with unique keys.
func parseCapabilities(words []string) (map[string]any, error) {
	all := map[string]any{}
	for _, word := range words {
		c, err := placement.ParseCapability(word)
		if err != nil {
			return nil, err
		}
		if _, twice := all[c.Key]; twice {
			return nil, fmt.Errorf("%s is given twice", c.Key)
		}
		switch {
		case !c.IsNumber:
			all[c.Key] = c.Text
		case c.Text == "":
			all[c.Key] = c.Number
		default:
			all[c.Key] = c
		}
	}
	return all, nil
}

// checkBuilt returns an error for values that this release does not support.
func (v *agentFlags) checkBuilt() error {
	switch {
	case v.role == "client":
		return kit.Usage("--role client: unsupported; leave --role out, and give --voter=false to a node that must not vote")
	case v.role != "server":
		return kit.Usage("--role: %q is neither server nor client", v.role)
	case v.runner != "filestore" && v.runner != "external":
		return kit.Usage("--runner: %q is neither filestore nor external", v.runner)
	}
	return nil
}

// identify sets the default name of the node, and checks its name and data directory.
func identify(p *kit.Program, v *agentFlags) error {
	if v.nodeID == "" {
		host, err := p.Hostname()
		if err != nil {
			return kit.Usage("--node-id is missing, and the host has no name: %w", err)
		}
		v.nodeID = strings.ToLower(host)
	}
	v.nodeID = kit.NodeIDOf(v.nodeID)
	if _, err := placement.ParseNodeID(v.nodeID); err != nil {
		return kit.Usage("--node-id: %w", err)
	}
	if v.dataDir == "" {
		return kit.Usage("--data-dir is missing: name a directory on a disk of this machine")
	}
	return nil
}

// checkEntry returns an error for a node that is not a member of a cluster, and can neither
// found nor join one.
func (v *agentFlags) checkEntry() error {
	if v.expect != 0 && v.voter || v.expect == 0 && len(v.join) > 0 {
		return nil
	}
	entries, err := os.ReadDir(v.dataDir)
	if err == nil && len(entries) > 0 {
		return nil
	}
	if err != nil && !os.IsNotExist(err) {
		return kit.Usage("--data-dir: %w", diskerr.Explain(err, v.dataDir))
	}
	if v.expect != 0 {
		return kit.Usage("--voter=false and --bootstrap-expect exclude each other, " +
			"because the nodes that found a cluster are its first voters: give this node only --join")
	}
	return kit.Usage("node %s has no cluster: found one with --bootstrap-expect, join one with --join, "+
		"or use the --data-dir of an existing node (%s is empty; is its volume mounted?)",
		v.nodeID, filepath.Clean(v.dataDir))
}

// checkExposure returns an error for ports that other machines can reach without
// authentication, unless --insecure allows it.
func (v *agentFlags) checkExposure() error {
	for _, f := range []struct{ flag, value, advertise, advertiseFlag string }{
		{"listen", v.listen, v.advertise, "advertise"},
		{"http", v.http, v.httpAdvertise, "http-advertise"},
	} {
		host, _, err := net.SplitHostPort(f.value)
		if err != nil {
			return kit.Usage("--%s: %q is not host:port", f.flag, f.value)
		}
		if anyAddress(host) && f.advertise == "" {
			return kit.Usage("--%s: others cannot connect to %q: give their address for it with --%s",
				f.flag, f.value, f.advertiseFlag)
		}
		if f.advertise != "" {
			if h, _, err := net.SplitHostPort(f.advertise); err != nil || anyAddress(h) {
				return kit.Usage("--%s: %q is not host:port with a host that others can reach", f.advertiseFlag, f.advertise)
			}
		}
		switch {
		case loopback(host) || v.insecure || f.flag == "listen" && v.secured():
			continue
		case f.flag == "http" && v.authFile != "":
			continue
		case f.flag == "http":
			return kit.Usage("--http: %s can be reached from other machines without a token: give --auth-file, "+
				"use a loopback address, or allow it with --insecure", f.value)
		}
		return kit.Usage("--listen: %s can be reached from other machines, which needs TLS (--tls-ca, --tls-cert, "+
			"--tls-key) and --gossip-key-file (holdfast tls init creates the files): give them, use a loopback address, "+
			"or allow it with --insecure", f.value)
	}
	return nil
}

// secured reports whether only nodes of the cluster can use the node port.
func (v *agentFlags) secured() bool {
	return v.tlsCert != "" && v.gossipKey+v.gossipKeyFile != ""
}

// anyAddress reports whether a host stands for all addresses of the machine.
func anyAddress(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.IsUnspecified()
}

func loopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}
