package outage

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Labels with which a worker says where it runs.
const (
	labelNode = "node"
	labelRack = "rack"
)

// Loss is the machines that fail.
type Loss struct {
	Nodes []placement.NodeID // including those of the zones and racks
	Zones []string
	Racks []string // RACK or ZONE/RACK

	Workers map[placement.Incarnation]bool // that fail on their own
}

// ZoneHasWorker reports whether a worker is in a zone.
func ZoneHasWorker(v *placement.View, zone string) bool {
	return zone != "" && (&Loss{Zones: []string{zone}}).takesAny(v)
}

// RackHasWorker reports whether a worker is in RACK or ZONE/RACK.
func RackHasWorker(v *placement.View, rack string) bool {
	return (&Loss{Racks: []string{rack}}).takesAny(v)
}

func (l *Loss) takesAny(v *placement.View) (found bool) {
	eachPool(v, func(p *placement.Pool) { found = found || len(l.workers(v, p).lost) > 0 })
	return found
}

// workerCount is what a loss does to the workers of a pool. Those that are stopping do not count.
type workerCount struct {
	all      int
	lost     []placement.Incarnation
	doubtful []placement.Incarnation // they may be lost
	doubt    string                  // why, for one of them
}

// atRisk returns how many workers are lost, or may be.
func (c *workerCount) atRisk() int { return len(c.lost) + len(c.doubtful) }

func eachPool(v *placement.View, visit func(*placement.Pool)) {
	if v.Pools == nil {
		return
	}
	v.Pools.Ascend("", func(_ placement.PoolID, p *placement.Pool) bool {
		if !p.Deleted {
			visit(p)
		}
		return true
	})
}

func (l *Loss) workers(v *placement.View, p *placement.Pool) (count workerCount) {
	v.MembersOf(p.ID).Workers.Ascend(0, func(id placement.Incarnation, _ struct{}) bool {
		w := v.Worker(id)
		if w.Stopping {
			return true
		}
		count.all++
		if l.takes(w) {
			count.lost = append(count.lost, id)
		} else if doubt := l.mayTake(v, w); doubt != "" {
			count.doubtful = append(count.doubtful, id)
			count.doubt = fmt.Sprintf("worker %s %s", w.Node(), doubt)
		}
		return true
	})
	return count
}

// sessions returns the workers of all pools that are lost, and those that may be.
func (l *Loss) sessions(v *placement.View) (lost, doubtful []placement.Incarnation) {
	eachPool(v, func(p *placement.Pool) {
		w := l.workers(v, p)
		lost = append(lost, w.lost...)
		doubtful = append(doubtful, w.doubtful...)
	})
	return lost, doubtful
}

// takes reports whether a worker is lost, or says that it runs in a place that is.
func (l *Loss) takes(w *placement.Worker) bool {
	node, _ := w.Labels.Get(labelNode)
	rack, _ := w.Labels.Get(labelRack)
	return slices.Contains(l.Zones, w.Zone) || slices.Contains(l.Nodes, placement.NodeID(node)) ||
		l.takesRack(w.Zone, rack) || l.Workers[w.ID]
}

func (l *Loss) takesRack(zone, rack string) bool {
	return rack != "" && (slices.Contains(l.Racks, rack) || slices.Contains(l.Racks, zone+"/"+rack))
}

// mayTake returns why a worker may be lost although it does not say so, as a predicate, or "".
func (l *Loss) mayTake(v *placement.View, w *placement.Worker) string {
	if node, _ := w.Labels.Get(labelNode); v.Node(placement.NodeID(node)) != nil {
		return "" // that node stays
	}
	if w.Zone == "" && len(l.Zones) > 0 {
		return "has no zone"
	}
	rack, _ := w.Labels.Get(labelRack)
	host := hostOf(w.Address)
	for _, id := range l.Nodes {
		n := v.Node(id)
		rackLost := l.takesRack(n.Zone, n.Rack)
		switch {
		case w.Zone != "" && n.Zone != "" && w.Zone != n.Zone:
		case rackLost && rack == "":
			return "has no label " + labelRack
		case rackLost && rack == n.Rack:
			return "has no zone"
		case strings.EqualFold(w.Name, string(id)):
			return fmt.Sprintf("has the name of node %s", id)
		case host != "" && host == hostOf(n.Addresses.Node):
			return fmt.Sprintf("has the address of node %s", id)
		}
	}
	return ""
}

// hostOf returns the host of an address, or "" if that does not identify a machine.
func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	if host == "localhost" || net.ParseIP(host).IsLoopback() {
		return ""
	}
	return host
}
