package agent

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"

	"github.com/holdfast-cluster/holdfast/agent/internal/cgroup"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/source"
	"github.com/holdfast-cluster/holdfast/internal/sys/volume"
	"github.com/holdfast-cluster/holdfast/internal/testhook"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Config configures an [Agent]. Node and DataDir are required. So is BootstrapExpect or
// Join, unless the node is already a member of a cluster. All addresses have the form
// host:port.
type Config struct {
	// Node is the node's id, unique in the cluster.
	Node string
	// DataDir is the node's data directory. It is created if it does not exist.
	DataDir string
	// Cluster is the name of the cluster. Nodes of other clusters are refused. Default
	// "holdfast".
	Cluster string
	// BootstrapExpect is how many servers bootstrap a new cluster: 1, 3 or 5. With 0, the
	// node only joins an existing one. It is ignored unless the data directory is empty.
	BootstrapExpect int
	// Join lists the node addresses of members, or of the other servers that bootstrap
	// the cluster. DNS names are allowed.
	Join []string
	// NonVoter means that the node never gets a vote, for machines that come and go. It cannot bootstrap
	// a cluster. If it has a vote, it hands it to a standby as soon as there is one.
	NonVoter bool
	// FeatureLevelMax keeps the cluster at or below this feature level, so that its servers can go back
	// to a build of that level. One node with it is enough, even while it is down. If the cluster is
	// at a higher level already, Run fails. 0 = no limit.
	FeatureLevelMax int

	// Runner creates and deletes the copies on this node. Default: the filestore, which
	// keeps content as files. It is for data that does not change; otherwise set Adapter.
	Runner holder.Runner
	// ExternalRunner means that another program manages the copies. It fetches its
	// assignments and reports over the HTTP API. Runner must be nil.
	ExternalRunner bool
	// Own runs your service for each chain that this node owns: it may act alone for the
	// chain until it returns or its context ends. Default: the node owns nothing.
	Own holder.Own
	// Service is the command line, for /bin/sh, of a program that acts for the chains that
	// this node owns. The agent starts it, and again when it ends; docs/reference/protocols.md#owner says how it
	// learns what it owns. Own must be nil. Only on Linux.
	Service string
	// Adapter drives data that changes; see package shard. The node then holds only databases, and no
	// other chains. It takes the place of Runner and Own. Unlike AdapterCommand, it has no supervisor: if this
	// process hangs or dies while a server lives on, that server may answer reads beside the next primary.
	// With acks of 1 or more it cannot confirm a write, because its replicas are sealed.
	Adapter holder.Adapter
	// AdapterCommand is the command line, for /bin/sh, of a program that does what Adapter would. The agent
	// runs it like Service; docs/reference/protocols.md#adapter says how it learns its steps. Only on Linux.
	AdapterCommand string
	// Supervisor are the arguments with which this executable calls [supervise.Main] with
	// two more arguments. Required with Service and AdapterCommand.
	Supervisor []string
	// ForceRole lets a node that has data change between the filestore, Runner, ExternalRunner and an
	// adapter. Copies that the new one does not list count as lost. It is the id that the refusal names,
	// and has no effect on a later change.
	ForceRole string
	// MaxPulls limits how many copies are made concurrently. Default 2.
	MaxPulls int

	// Listen is the node port, TCP and UDP, for other nodes. Default "127.0.0.1:7400".
	// Port 0 chooses a free one.
	Listen string
	// Advertise is the node port as others reach it. Default: the bound address.
	Advertise string
	// HTTP is the API port. Default "127.0.0.1:7401". Port 0 chooses a free one.
	HTTP string
	// HTTPAdvertise is the API port as others reach it. Default: the bound address. It is
	// required if HTTP has no specific host (0.0.0.0). Without an AuthFile, requests may
	// address the node by this host, that of HTTP, localhost, and any IP address.
	HTTPAdvertise string
	// HTTPHosts are further addresses under which clients reach the API, such as that of a
	// proxy: "name", or "name:port" unless the port is 80 or 443. Requests may use these names,
	// and the web page may make changes when it is opened there.
	HTTPHosts []string
	// ServiceAddr is the address of your own service on this machine. The API shows it
	// with each copy.
	ServiceAddr string
	// ServiceCheck is a health check that other nodes make at ServiceAddr each second: the path of a
	// GET request that must succeed, such as "/healthz", or "tcp" to connect only. A node that
	// fails it hands over its chains. It requires Own or Service. Default: none.
	ServiceCheck string

	// TLSCA, TLSCert and TLSKey are PEM files: the authority that signs the nodes'
	// certificates, this node's certificate and its key. They secure the node port and
	// the API port. Default: no TLS.
	TLSCA, TLSCert, TLSKey string
	// HTTPTLSCert and HTTPTLSKey are PEM files with a separate certificate for the API
	// port.
	HTTPTLSCert, HTTPTLSKey string
	// GossipKeyFile is a file with gossip keys in base64, one per line. The first one
	// encrypts, and all of them can decrypt. Default: not encrypted.
	GossipKeyFile string
	// GossipKey is a single gossip key instead of a file: 16, 24 or 32 bytes, the same on
	// all nodes. It cannot be changed while the node runs.
	GossipKey []byte
	// AuthFile is the file of tokens that the API accepts, in the format of package
	// authfile. Default: everyone who can reach the API has full access.
	AuthFile string
	// Insecure allows a Listen address that is not loopback without TLS and gossip
	// encryption.
	Insecure bool

	// Zone is the machine's failure domain. Copies of a chain are spread over zones.
	Zone string
	// Rack is a failure domain inside the zone. Copies in one zone are spread over its racks.
	Rack string
	// Resources are the node's capacities of resources that you name, such as cpu. The copies
	// that it gets never use more. It has none of a resource that is not listed.
	Resources map[string]float64
	// LoadCapacity is how much load the node can take, relative to other nodes. Only balance
	// uses it. Default: in proportion to CapacityBytes.
	LoadCapacity float64
	// Labels and Capabilities are properties of the node that chains can require or
	// prefer. A capability is a number or a string. The agent measures cores,
	// memory_bytes and disk_bytes while it runs, within the limits of its container; values
	// given here take precedence. The result of [placement.ParseCapability] is a valid value too.
	Labels       map[string]string
	Capabilities map[string]any
	// CapacityBytes is how much content the node can hold. Default: the size of the
	// volume of ContentDir minus DiskReserve; unlimited without the filestore.
	CapacityBytes int64
	// ContentDir is where the filestore keeps content. Default: "content" in DataDir. On
	// a separate volume, content cannot fill the disk that the log needs.
	ContentDir string
	// ReplaceContentDir lets the node start although its content directory is lost, incomplete
	// or another one. It is the id that the refusal names, and has no effect on a later loss.
	ReplaceContentDir string
	// DiskReserve is how many bytes of its volume the filestore leaves free. Default: 1
	// GiB or 5 % of the volume, whichever is larger. On the volume of DataDir, at least what the
	// log, the snapshots and the history may take: HistoryBytes and 512 MiB.
	DiskReserve int64

	// HistoryBytes limits the files with the history of the cluster in DataDir: decisions,
	// acts and earlier placements. Default 1 GiB.
	HistoryBytes int64

	// LimitHeap lets the agent set Go's soft memory limit to 80 % of its container's limit, unless
	// GOMEMLIMIT is set. That limit applies to the whole process.
	LimitHeap bool

	// Profile chooses the heartbeat timeout that this node requests. Default auto.
	Profile cluster.Profile
	// Scorer rates nodes for chains. Default: the production scorer, scorer.New. To add
	// your own score to it, use scorer.With. To replace it later, see [Agent.Registry].
	Scorer scheduler.PlacementScorer
	// Logger receives the logs of the node, raft and gossip. Default: warnings and errors
	// to stderr. The node waits for each line, so a handler whose output can block needs a queue.
	Logger *slog.Logger
	// Version is the version of your build, shown with the node. Default: the version of Holdfast.
	Version string

	// Testing is for the tests of this module.
	Testing testhook.Hooks
}

// withDefaults fills in the defaults that the agent itself needs.
func (c Config) withDefaults() Config {
	c.Cluster = cmp.Or(c.Cluster, "holdfast")
	c.HTTP = cmp.Or(c.HTTP, "127.0.0.1:7401")
	c.Version = cmp.Or(c.Version, source.Version)
	if c.Scorer == nil {
		c.Scorer = scorer.New()
	}
	if c.Logger == nil {
		c.Logger = defaultLogger()
	}
	limits := &container{groups: cgroup.New(os.DirFS("/"))}
	if c.Testing.Network == nil {
		c.Testing.Network = transport.System()
		c.Testing.ProcessorTime = limits.processorTime
	}
	if c.Testing.Volume == nil {
		c.Testing.Volume = func() (int64, int64, error) { return volume.Size(c.volumeDir()) }
	}
	if c.LimitHeap && os.Getenv("GOMEMLIMIT") == "" {
		limits.limitHeap = debug.SetMemoryLimit
	}
	if c.Testing.Capabilities == nil {
		c.Testing.Capabilities = limits.capabilities
	}
	if c.Testing.Telemetry == nil {
		c.Testing.Telemetry = limits.telemetry
	}
	return c
}

// filestore reports whether the agent keeps content itself.
func (c Config) filestore() bool { return c.Runner == nil && !c.ExternalRunner && !c.hasAdapter() }

// hasAdapter reports whether the node holds databases.
func (c Config) hasAdapter() bool { return c.Adapter != nil || c.AdapterCommand != "" }

// validateAdapter refuses what an adapter takes the place of.
func (c Config) validateAdapter() error {
	switch {
	case !c.hasAdapter():
	case c.Adapter != nil && c.AdapterCommand != "":
		return invalid("adapter", "Adapter and AdapterCommand are mutually exclusive")
	case c.Runner != nil || c.ExternalRunner:
		return invalid("adapter", "cannot be combined with a runner: the adapter creates and deletes the node's copies")
	case c.Own != nil || c.Service != "":
		return invalid("adapter", "cannot be combined with a service: the adapter acts for the chains that the node owns")
	case c.ServiceCheck != "":
		return invalid("adapter", "cannot be combined with service-check: each step checks a copy's server")
	case c.AdapterCommand != "" && len(c.Supervisor) == 0:
		return invalid("adapter", "requires Supervisor")
	case c.AdapterCommand != "" && runtime.GOOS != "linux":
		return invalid("adapter", "not supported on %s: only Linux tells when all processes of a program have ended", runtime.GOOS)
	}
	return nil
}

// contentDir is the default content directory, in the data directory.
const contentDir = "content"

// volumeDir returns the content directory, or its nearest existing parent.
func (c Config) volumeDir() string { return nearestExisting(c.contentPath()) }

// nearestExisting returns dir, or its nearest existing parent.
func nearestExisting(dir string) string {
	for {
		if _, err := os.Stat(dir); err == nil || dir == filepath.Dir(dir) {
			return dir
		}
		dir = filepath.Dir(dir)
	}
}

// Validate returns an error for the first field that is missing, out of range or in
// conflict with another. It names the field by its command-line flag: "tls-ca" is TLSCA.
func (c Config) Validate() error {
	c = c.withDefaults()
	if err := c.validateAdapter(); err != nil {
		return err
	}
	switch {
	case c.Runner != nil && c.ExternalRunner:
		return invalid("runner", "Runner and ExternalRunner are mutually exclusive")
	case !c.filestore() && c.ContentDir != "":
		return invalid("content-dir", "requires the filestore")
	case !c.filestore() && c.ReplaceContentDir != "":
		return invalid("replace-content-dir", "requires the filestore")
	case c.Service != "" && c.Own != nil:
		return invalid("service", "Service and Own are mutually exclusive")
	case c.Service != "" && len(c.Supervisor) == 0:
		return invalid("service", "requires Supervisor")
	case c.Service != "" && runtime.GOOS != "linux":
		return invalid("service", "not supported on %s: only Linux tells when all processes of a program have ended", runtime.GOOS)
	case c.DiskReserve < 0:
		return invalid("disk-reserve", "%d is negative", c.DiskReserve)
	}
	for _, f := range []struct{ name, value string }{{"http", c.HTTP}, {"http-advertise", c.HTTPAdvertise}} {
		host, _, err := net.SplitHostPort(f.value)
		switch {
		case f.value == "" && f.name == "http-advertise":
		case err != nil:
			return invalid(f.name, "%q is not host:port", f.value)
		case anyAddress(host) && (f.name == "http-advertise" || c.HTTPAdvertise == ""):
			return invalid(f.name, "%q cannot be reached by others: set http-advertise to an address that they can reach", f.value)
		}
	}
	if err := checkHTTPHosts(c.HTTPHosts); err != nil {
		return err
	}
	return c.validateSecurity()
}

// invalid returns the error for an invalid field.
func invalid(field, format string, args ...any) error {
	return fmt.Errorf("%s: %w", field, fmt.Errorf(format, args...))
}

// anyAddress reports whether a host stands for all addresses of the machine.
func anyAddress(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

// nodeConfig returns the configuration of the node. http is the advertised API address.
func (a *Agent) nodeConfig(http string) (cluster.Config, error) {
	c, hooks := a.cfg, a.cfg.Testing
	n := cluster.Config{
		Node: placement.NodeID(c.Node), DataDir: c.DataDir, Cluster: c.Cluster,
		BootstrapExpect: c.BootstrapExpect, Join: c.Join, NonVoter: c.NonVoter, FeatureLevelMax: c.FeatureLevelMax,
		Listen: c.Listen, Advertise: c.Advertise, HTTP: a.ports.announced(http), Service: c.ServiceAddr,
		Wrap: a.ports.wrap(), GossipKeys: a.ports.keys, Insecure: c.Insecure,
		Zone: c.Zone, Rack: c.Rack, Version: c.Version, Profile: c.Profile, HistoryBytes: c.HistoryBytes,
		Runner: c.Runner, MaxPulls: c.MaxPulls, Registry: &a.scorer, Logger: hclogOver(c.Logger),
		Network: hooks.Network, Gate: hooks.Gate, Snapshots: hooks.Snapshots, OnApply: hooks.OnApply,
		Elapsed: hooks.Elapsed, Wall: hooks.Wall, Awake: a.awake,
		Telemetry: func() placement.Sample {
			sample := hooks.Telemetry()
			sample.FreeBytes = a.store.FreeBytes() // last measured value, because measuring may block
			if node := a.Node(); node != nil && sample.FreeBytes >= 0 {
				sample.FreeBytes += node.View().ExpendableBytes(placement.NodeID(c.Node)) // kept versions give way
			}
			return sample
		},
	}
	if a.ports.http != nil {
		n.Certificate = a.ports.state
	}
	var err error
	if n.Labels, err = placement.LabelsOf(c.Labels); err != nil {
		return n, invalid("label", "%w", err)
	}
	if n.Resources, err = placement.ResourcesOf(c.Resources); err != nil {
		return n, invalid("resource", "%w", err)
	}
	if n.LoadCapacity, err = placement.AmountOf(c.LoadCapacity); err != nil {
		return n, invalid("load-capacity", "%w", err)
	}
	if c.filestore() {
		n.Runner, n.Space, n.CheckContent = a.store, a.store.Space, a.store.Check
	}
	if hooks.WrapRunner != nil && n.Runner != nil {
		n.Runner = hooks.WrapRunner(n.Runner)
	}
	n.Own, n.ServiceCheck, n.Adapter = c.Own, c.ServiceCheck, c.Adapter
	if a.desk != nil {
		n.Own, n.OwnProgram, n.OwnDown = a.desk.Own, true, a.desk.Down
	}
	if a.adapter != nil {
		n.Adapter, n.OwnProgram, n.OwnDown = a.adapter, true, a.adapter.Down
	}
	measured, err := a.measureRoom()
	if err != nil {
		return n, err
	}
	n.CapacityBytes, n.Capabilities = measured.capacityBytes, measured.capabilities
	return n, nil
}
