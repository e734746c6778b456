// Package testhook contains the hooks with which the tests of this module replace parts
// of a node: its network, disk, clocks and machine. agent.Config has a field for them,
// which code outside the module cannot set, because this package is internal.
package testhook

import (
	"time"

	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Hooks replaces parts of a node. Zero fields keep the real part.
type Hooks struct {
	// Network replaces the machine's network.
	Network transport.Network
	// Elapsed replaces the monotonic clock from which a leader derives cluster time. Wall
	// replaces the clock for timestamps. Neither affects timers.
	Elapsed func() time.Duration
	Wall    func() time.Time
	// Awake replaces the clock that ends the leases of the node's service.
	Awake func() time.Duration
	// ProcessorTime returns how much the node has computed, and how many processors it may use. With a Network,
	// the default is not to measure that.
	ProcessorTime func() (used time.Duration, processors float64)

	// Gate is called before each write below the data directory. It may block or return
	// an error, to simulate a faulty disk.
	Gate func(what string) error
	// Snapshots controls when raft writes a snapshot of the state.
	Snapshots cluster.Snapshots
	// OnApply is called with each log entry before the node applies it. See
	// [cluster.Config].
	OnApply func(index, term uint64, data []byte)

	// WrapRunner returns what the node uses instead of its runner, which may be the built-in store.
	// Then it also gets tasks for copies without content, which that store does not need.
	WrapRunner func(holder.Runner) holder.Runner

	// Volume returns the free and total size of the volume of the content directory.
	Volume func() (freeBytes, totalBytes int64, err error)
	// Capabilities returns the machine's capabilities. It is called every few seconds.
	Capabilities func() placement.Capabilities
	// Telemetry returns the current readings, except the free bytes of the volume. It is
	// called once a second and must not block.
	Telemetry func() placement.Sample
}
