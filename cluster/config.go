package cluster

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/cluster/metrics"
	"github.com/holdfast-cluster/holdfast/cluster/telemetry"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/source"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Profile chooses the raft heartbeat timeout that a node requests. All voters use the same timeout, which
// is the longer of two values: the longest fixed timeout in any voter's profile, and the timeout that the
// fastest majority of voters needs according to its measured delays (docs/internals/rules.md#s17).
type Profile string

// Profiles. Auto derives the heartbeat timeout from measured disk, network and processor delays. Local is
// for nodes on one machine, LAN tolerates disks that are slow at times, and WAN is for links with latencies
// of tens of milliseconds.
const (
	ProfileAuto  Profile = "auto"
	ProfileLocal Profile = "local"
	ProfileLAN   Profile = "lan"
	ProfileWAN   Profile = "wan"
)

// heartbeatTimeout returns the profile's fixed heartbeat timeout, or 0 if it is measured. After a leader
// crash, the cluster has no leader for about two heartbeats.
func (p Profile) heartbeatTimeout() (fixed time.Duration, known bool) {
	switch p {
	case ProfileAuto:
		return 0, true
	case ProfileLocal:
		return 300 * time.Millisecond, true
	case ProfileLAN:
		return time.Second, true
	case ProfileWAN:
		return 2500 * time.Millisecond, true
	}
	return 0, false
}

// gossipTiming returns the gossip intervals of the profile.
func (p Profile) gossipTiming() gossip.Timing {
	switch p {
	case ProfileLocal:
		return gossip.LocalTiming()
	case ProfileWAN:
		return gossip.WANTiming()
	default:
		return gossip.LANTiming()
	}
}

// Config configures a Node.
type Config struct {
	// Node is the node's id. Required.
	Node placement.NodeID
	// DataDir is the data directory, created if missing. Required.
	DataDir string
	// Cluster is the name of the cluster. Nodes with another name are refused. Default
	// "holdfast".
	Cluster string
	// BootstrapExpect is how many servers bootstrap the cluster: 1, 3 or 5. With 0, the
	// node only joins an existing one. It is ignored unless the data directory is empty.
	BootstrapExpect int
	// Join lists node addresses (host:port, names allowed) at which to find the cluster.
	// The node retries them until one answers. At least one is required if
	// BootstrapExpect is not 1, unless the data directory already belongs to a member.
	Join []string
	// NonVoter means that the node never gets a vote. It cannot bootstrap a cluster. A voter that restarts
	// with this setting hands its vote to a standby as soon as there is one.
	NonVoter bool
	// FeatureLevelMax keeps the cluster at or below this feature level, so that its servers can go back to a
	// build of that level. Setting it on one node is enough, even while that node is down. If the cluster is
	// at a higher level already, Run fails. 0 = no limit.
	FeatureLevelMax int

	// Network opens all connections. Default: the machine's network.
	Network transport.Network
	// Listen is the node port. Default "127.0.0.1:7400".
	Listen string
	// Advertise is the node port as others reach it. Default: the bound address.
	Advertise string
	// Wrap adds TLS to the connections of the node port. Default: none.
	Wrap transport.Wrap
	// Certificate returns the state of the certificate that Wrap uses. It is called once a second and must not
	// block. If it is set, the node hands over leadership and owned chains before its certificate expires.
	// Default: none.
	Certificate func() CertificateState
	// GossipKeys encrypts gossip; all nodes need the same keys. Default: not encrypted.
	GossipKeys *gossip.Keys
	// Insecure allows a node port on a non-loopback address without gossip encryption and
	// TLS.
	Insecure bool
	// Profile chooses the heartbeat timeout that this node requests. Default auto.
	Profile Profile

	// HTTP and Service are the announced addresses of the node's API and of the user's
	// own service. "" = none.
	HTTP, Service string
	// Zone, Labels, Capabilities and CapacityBytes are announced to the cluster. Capacity
	// 0 = unlimited.
	Zone          string
	Labels        placement.Labels
	Capabilities  placement.Capabilities
	CapacityBytes int64
	// Rack, Resources and LoadCapacity are announced, too, once the cluster is at feature
	// level 7. See [placement.Node].
	Rack         string
	Resources    placement.Resources
	LoadCapacity placement.Amount
	// Version is the announced version of the build. Default: the version of Holdfast's source.
	Version string

	// Runner creates and deletes the local copies. nil = an external runner, which
	// fetches its assignments and reports over HTTP.
	Runner holder.Runner
	// MaxPulls limits concurrent pulls. Default 2.
	MaxPulls int
	// Space returns the free bytes on the content volume, and the reserve that must stay free there. If Space
	// is nil, the volume is never considered full.
	Space func() (freeBytes, reserveBytes int64, err error)
	// CheckContent returns an error if the content volume cannot be written or read. The
	// node then counts as sick (docs/internals/rules.md#s18). nil = no check.
	CheckContent func() error
	// Telemetry returns the current measurements of this node; its Coordinate is ignored.
	// It is called once a second and must not block. The values are smoothed and
	// gossiped. Default: nothing known.
	Telemetry func() placement.Sample
	// Registry holds the scorer. Default: the built-in scorer.
	Registry *scheduler.Registry

	// HistoryBytes limits the files in which this node keeps the history of the cluster.
	// Default 1 GiB.
	HistoryBytes int64

	// Logger receives the node's logs. Default: none.
	Logger hclog.Logger
	// Metrics receives the node's metrics. Default: discarded.
	Metrics *Metrics
	// Gate, if set, is called before each write below the data directory. Tests use it to
	// simulate slow, hanging and broken disks.
	Gate func(what string) error
	// Snapshots controls when raft writes a snapshot of the state. Only tests need
	// another value than zero.
	Snapshots Snapshots
	// OnApply, if set, is called with each log entry just before this node applies it, in
	// order, on raft's goroutine. It must be quick and must neither change nor keep data.
	// After a restart, the entries after the last snapshot are applied again; entries
	// that a snapshot replaces are never passed. For audits and tests.
	OnApply func(index, term uint64, data []byte)
	// Elapsed is a monotonic clock from which a leader derives cluster time. Wall is the clock that timestamps
	// decisions for people. Default: the machine's clocks. Tests replace them with faulty clocks; timers do
	// not use them.
	Elapsed func() time.Duration
	Wall    func() time.Time

	// Adapter drives software that replicates itself. It takes the place of Runner and Own, and OwnProgram and
	// OwnDown then refer to the adapter. Capabilities must have holdfast.adapter=yes and owner=yes.
	Adapter holder.Adapter
	// Own runs the node's service for each chain that the node owns. If Own is nil, the node owns no chains.
	Own holder.Own
	// ServiceCheck is the health check that other nodes make at Service: "tcp", or the path of an
	// HTTP request. "" = none.
	ServiceCheck string
	// OwnProgram means that the service is a separate program, and Own only tells it which chains it owns. The
	// program may outlive this process, so its supervisor must hold [datadir.LockProgram].
	OwnProgram bool
	// OwnDown reports whether the program of OwnProgram is not running. Then other nodes are preferred as owners.
	OwnDown func() bool
	// Awake is a monotonic clock that also runs while the machine sleeps. Default: the machine's,
	// [AwakeClock]. Tests replace it with a faulty clock.
	Awake func() time.Duration
	// Boot identifies the current boot of the machine. If the boot id is unknown (""), a crashed node's chains
	// get new owners only after its lease has expired. Default: the machine's.
	Boot string

	gossipDiscoveryOnly bool // for tests: new nodes find each other only by gossip
}

// builtInScorer returns a registry with the built-in scorer.
func builtInScorer() *scheduler.Registry {
	r := new(scheduler.Registry)
	r.Install(scorer.New())
	return r
}

func (c Config) withDefaults() Config {
	setDefault(&c.Cluster, "holdfast")
	setDefault(&c.Listen, "127.0.0.1:7400")
	setDefault(&c.Profile, ProfileAuto)
	setDefault(&c.Version, source.Version)
	setDefault(&c.MaxPulls, 2)
	if c.Network == nil {
		c.Network = transport.System()
	}
	if c.Telemetry == nil {
		c.Telemetry = telemetry.Unknown
	}
	if c.Registry == nil {
		c.Registry = builtInScorer()
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	if c.Elapsed == nil {
		began := time.Now()
		c.Elapsed = func() time.Duration { return time.Since(began) }
	}
	setDefault(&c.Boot, BootID())
	if c.Awake == nil {
		c.Awake = AwakeClock()
	}
	if c.Wall == nil {
		c.Wall = time.Now
	}
	if c.Metrics == nil {
		c.Metrics = metrics.New()
	}
	return c
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// Validate returns an error for the first field that is missing, out of range or in
// conflict with another. It names the field by its flag.
func (c Config) Validate() error {
	c = c.withDefaults()
	if _, err := placement.ParseNodeID(string(c.Node)); err != nil {
		return fmt.Errorf("node-id: %w", err)
	}
	if c.DataDir == "" {
		return errors.New("data-dir: required")
	}
	if len(c.Cluster) > clusterNameMax {
		return fmt.Errorf("cluster: the name has %d bytes, at most %d are allowed", len(c.Cluster), clusterNameMax)
	}
	switch c.BootstrapExpect {
	case 0, 1, 3, 5:
	default:
		return fmt.Errorf("bootstrap-expect: %d is not 0, 1, 3 or 5", c.BootstrapExpect)
	}
	if c.BootstrapExpect > 1 && len(c.Join) == 0 {
		return fmt.Errorf("join: required to bootstrap with %d servers: give the address of at least one other", c.BootstrapExpect)
	}
	for _, addr := range c.Join {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return fmt.Errorf("join: %q is not host:port: %w", addr, err)
		}
	}
	if _, ok := c.Profile.heartbeatTimeout(); !ok {
		return fmt.Errorf("profile: %q is not auto, local, lan or wan", c.Profile)
	}
	if err := c.validateMachine(); err != nil {
		return err
	}
	if err := c.validateLevel(); err != nil {
		return err
	}
	if err := c.validateServiceCheck(); err != nil {
		return err
	}
	if c.Adapter != nil && (c.Runner != nil || c.Own != nil) {
		return errors.New("adapter: cannot be combined with Runner or Own: it takes their place")
	}
	if c.MaxPulls < 1 {
		return fmt.Errorf("max-pulls: %d is less than 1", c.MaxPulls)
	}
	if c.HistoryBytes != 0 && c.HistoryBytes < historyBytesMin {
		return fmt.Errorf("history-size: %d is less than %d bytes", c.HistoryBytes, historyBytesMin)
	}
	return c.validateEncryption()
}

// validateMachine checks what the node announces about its machine.
func (c Config) validateMachine() error {
	if err := c.Capabilities.Check(); err != nil {
		return fmt.Errorf("capability: %w", err)
	}
	if err := c.Resources.Check(); err != nil {
		return fmt.Errorf("resource: %w", err)
	}
	if c.CapacityBytes < 0 {
		return fmt.Errorf("capacity: %d is negative", c.CapacityBytes)
	}
	if c.LoadCapacity < 0 || c.LoadCapacity > placement.AmountMax {
		return fmt.Errorf("load-capacity: %v is not within 0..%v", c.LoadCapacity, placement.AmountMax)
	}
	for _, f := range []struct{ name, value string }{{"advertise", c.Advertise}, {"http-advertise", c.HTTP}} {
		if len(f.value) > limits.AddressBytes {
			return fmt.Errorf("%s: %.20q… has %d bytes, at most %d are allowed: use a shorter name or an IP address",
				f.name, f.value, len(f.value), limits.AddressBytes)
		}
	}
	for _, f := range []struct{ name, value string }{{"zone", c.Zone}, {"rack", c.Rack}} {
		if f.value != "" && !failureDomainPattern.MatchString(f.value) || len(f.value) > limits.HostNameBytes {
			return fmt.Errorf("%s: %q is not a valid name: use 1 to %d characters out of A-Z a-z 0-9 . _ -, starting with a letter or digit",
				f.name, f.value, limits.HostNameBytes)
		}
	}
	return nil
}

// failureDomainPattern matches valid names of zones and racks. Host names are valid too.
var failureDomainPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// historyBytesMin is the smallest valid Config.HistoryBytes.
const historyBytesMin = 1 << 20

// clusterNameMax is the longest name that a gossip label and a handshake can carry.
const clusterNameMax = limits.ClusterNameBytes

// validateEncryption refuses an unencrypted node port on a non-loopback address, because a
// malformed packet can crash unencrypted gossip.
func (c Config) validateEncryption() error {
	if c.Insecure || c.GossipKeys != nil && c.Wrap.ServerConn != nil {
		return nil
	}
	host, _, err := net.SplitHostPort(c.Listen)
	if err != nil {
		return fmt.Errorf("listen: %q is not host:port: %w", c.Listen, err)
	}
	if ip := net.ParseIP(host); host == "localhost" || ip != nil && ip.IsLoopback() {
		return nil
	}
	return fmt.Errorf("listen: %s is not a loopback address: set a gossip key and TLS, or allow insecure", c.Listen)
}
