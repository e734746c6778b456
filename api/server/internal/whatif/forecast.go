package whatif

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// Change is what happens to the cluster when a forecast begins. All nodes must be members.
type Change struct {
	Plan fsm.ApplyPlan      // its basis is ignored
	Lose []placement.NodeID // they fail at once, and stay away
	Like []placement.NodeID // for each, an empty node like it joins
}

// Options are the assumptions and limits of a forecast.
type Options struct {
	Bandwidth int64       // bytes per second that a node can receive, and can send; above 0
	MovesMax  int         // the forecast stops when it has at least so many moves
	Expired   func() bool // asked before each pass; the forecast stops when it returns true

	NoQuorum bool // nothing can be committed after the change, so the forecast ends there
	// Known has the standings of the copies of databases. Without any, all count as caught up.
	Known status.Known
}

// Limit is why a forecast stopped before the cluster was at rest.
type Limit string

// Limits.
const (
	LimitMoves   Limit = "moves"   // Options.MovesMax
	LimitTime    Limit = "time"    // Options.Expired
	LimitHorizon Limit = "horizon" // ten years of cluster time
)

// MovesListed is how many moves of each cause a forecast lists.
const MovesListed = 1000

// Forecast is what the cluster would do until it is at rest.
type Forecast struct {
	Outlook
	Stopped      Limit         // "" = at rest
	Took         time.Duration // until the last change
	OwnerChanges int           // chains that an owner has handed over or lost
	Paused       time.Duration // until the end of a repair pause; 0 = there is none
	Added        []placement.NodeID
	// Returning are nodes that are away for maintenance, and are assumed to return at once. Away are
	// the other nodes that are out of reach with copies that still count; they are assumed to stay away.
	Returning, Away []placement.NodeID
	After           scheduler.Input // the last state

	Start *placement.View // the state just after the change
	// Vacant has the databases that get no primary with their copies as they are now.
	Vacant map[placement.ChainID]Vacancy
}

// Run applies a change to a copy of the state, ends a freeze and a restore guard, and plays leader
// and nodes until nothing more would happen. The cluster's budgets and timers apply. No copy fails,
// and telemetry, loads and pushed scores stay as they are. in is the current input of the cluster's
// scheduler.
func Run(v *fsm.View, in scheduler.Input, change *Change, opts Options) (*Forecast, error) {
	in.Down, in.Renewed = downNow(&v.View, in.Down), nil
	r := newRun(newTrial(v, in), opts)
	if err := r.begin(change); err != nil {
		return nil, err
	}
	r.out.Start = &r.fork.View().View
	if opts.NoQuorum {
		r.out.After = r.input()
		return r.out, nil
	}
	if err := r.tryFailovers(&v.View); err != nil {
		return nil, err
	}
	if err := r.untilRest(); err != nil {
		return nil, err
	}
	r.out.More, r.out.Took, r.out.After = r.out.Stopped != "", max(r.out.Took, r.active.Sub(r.began)), r.input()
	return r.out, nil
}

// downNow asks once for each node, because down takes a lock of the leader.
func downNow(v *placement.View, down placement.ServiceDown) placement.ServiceDown {
	known := map[placement.NodeID]bool{}
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		known[id] = down.On(n)
		return true
	})
	return func(n *placement.Node) bool { return n != nil && known[n.ID] }
}

// begin applies the change, and lets the nodes that are starting report their copies.
func (r *run) begin(change *Change) error {
	v := r.fork.View()
	bodies := append([]fsm.Body{&fsm.Thaw{}}, change.Plan.Parts(&v.View)...)
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		u := v.Usage(id)
		switch {
		case n.State == placement.NodeLeft:
		case slices.Contains(change.Lose, id):
			if n.Absent() {
				bodies = append(bodies, &fsm.EndMaintenance{Node: id})
			}
			bodies = append(bodies, &fsm.Observe{Node: id, Incarnation: n.Incarnation, State: placement.NodeDead})
		case alive(n) && n.Absent(): // it may have stopped a moment ago
			r.out.Returning = append(r.out.Returning, id)
		case alive(n):
		case n.Absent():
			r.out.Returning = append(r.out.Returning, id)
			bodies = append(bodies, &fsm.Observe{Node: id, Incarnation: n.Incarnation, State: placement.NodeAlive})
		case u.Ready > u.Lost:
			r.out.Away = append(r.out.Away, id)
		}
		return true
	})
	if err := r.Apply(append(bodies, r.join(v, change.Like)...)...); err != nil {
		return err
	}
	return r.Apply(append(inventories(r.fork.View()), &fsm.ReleaseGuard{})...)
}

// join returns the announcements of new nodes, and gives them the coordinates of those they are like.
func (r *run) join(v *fsm.View, likes []placement.NodeID) []fsm.Body {
	samples := map[placement.NodeID]placement.Sample{}
	if all := r.in.Facts.Samples; all != nil {
		all.Ascend("", func(id placement.NodeID, s placement.Sample) bool {
			samples[id] = s
			return true
		})
	}
	var bodies []fsm.Body
	for number := 1; len(bodies) < len(likes); number++ {
		id, like := placement.NodeID(fmt.Sprintf("new-%d", number)), v.Node(likes[len(bodies)])
		if v.Node(id) != nil {
			continue
		}
		a := &fsm.Announce{
			Node: id, Instance: actor + "-" + string(id), Process: actor, Role: placement.RoleServer, FeatureLevel: v.FeatureLevel,
			Zone: like.Zone, Rack: like.Rack, CapacityBytes: like.CapacityBytes, LoadCapacity: like.LoadCapacity,
		}
		a.SetLabels(like.Labels)
		a.SetCapabilities(like.Capabilities)
		a.SetResources(like.Resources)
		bodies, r.out.Added = append(bodies, a), append(r.out.Added, id)
		samples[id] = placement.Sample{Load: math.NaN(), FreeBytes: -1, MemoryFreeBytes: -1, Coordinate: samples[like.ID].Coordinate}
	}
	if len(likes) > 0 {
		r.in.Facts.Samples = placement.TableOf(samples)
	}
	return bodies
}

// inventories returns the inventories that living nodes owe. They have what the state expects.
func inventories(v *fsm.View) []fsm.Body {
	var bodies []fsm.Body
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if !alive(n) || n.Inventoried && v.Usage(id).Unconfirmed == 0 {
			return true
		}
		report := reportOf(v, n)
		report.Inventory = true
		v.ChainsOn(id, func(c *placement.Chain, h *placement.Holder) bool {
			if h.Phase != placement.Pulling {
				report.Items = append(report.Items, placement.ReportItem{
					Chain: c.ID, Epoch: h.Epoch, Phase: placement.ReportReady, SHA256: h.SHA256, SizeBytes: h.SizeBytes,
				})
			}
			return true
		})
		bodies = append(bodies, report)
		return true
	})
	return bodies
}
