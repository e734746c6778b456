package membership

import (
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/pledge"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Limits of discovery.
const (
	seenServerTTL  = 5 * time.Second // how long a server is kept after the last contact
	seenServersMax = 1024            // applies separately to direct contacts and to servers reported by peers
	// nameBytesMax limits the total length of a server's names: node id, instance and the longest host name
	// with a port. It ensures that pledgeCallsMax servers fit into a call, even if every byte is escaped.
	nameBytesMax = placement.NodeIDMax + 36 + 253 + len(":65535")
)

// discoveredServers holds the servers that a node has recently exchanged calls with. The bootstrap servers are
// chosen from them.
type discoveredServers struct {
	clusterName     string                // name of the cluster
	ownInstance     string                // instance of this node
	contacts        map[string]seenServer // servers that contacted this node, by instance
	reportedByPeers map[string]seenServer // servers that others reported, by instance; see fallback.go
}

type seenServer struct {
	server pledge.Server
	seenAt time.Time
}

func newDiscoveredServers(cluster, self string) discoveredServers {
	return discoveredServers{cluster, self, map[string]seenServer{}, map[string]seenServer{}}
}

// addContact records a server that contacted or answered this node.
func (d *discoveredServers) addContact(from pledge.Server, cluster string) {
	if cluster == d.clusterName {
		d.record(d.contacts, from, time.Now())
	}
}

// record adds a server, unless there are too many or its names are too long.
func (d *discoveredServers) record(seen map[string]seenServer, s pledge.Server, now time.Time) {
	if len(s.NodeID)+len(s.Instance)+len(s.Address) > nameBytesMax {
		return
	}
	if _, known := seen[s.Instance]; s.Instance != d.ownInstance && (known || len(seen) < seenServersMax) {
		seen[s.Instance] = seenServer{s, now}
	}
}

// target returns the target of a request. A server may have moved since the proposal was made.
func (d *discoveredServers) target(send pledge.Send) transport.Target {
	if send.Instance == "" {
		return transport.Anyone(send.To)
	}
	to := transport.Target{Instance: send.Instance, Address: send.To}
	if seen, ok := d.contacts[send.Instance]; ok {
		to.Address = seen.server.Address
	}
	return to
}

// pruneAndListRecent returns the recent entries, sorted by instance, and deletes the others.
func pruneAndListRecent(seen map[string]seenServer, now time.Time) []pledge.Server {
	var list []pledge.Server
	for instance, s := range seen {
		if now.Sub(s.seenAt) > seenServerTTL {
			delete(seen, instance)
			continue
		}
		list = append(list, s.server)
	}
	slices.SortFunc(list, func(a, b pledge.Server) int { return strings.Compare(a.Instance, b.Instance) })
	return list
}
