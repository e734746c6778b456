package leader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of the examiner.
const (
	echoEvery    = time.Second
	echoesMax    = 100                    // a second, which makes them rarer in a large cluster
	examineEvery = 250 * time.Millisecond // also between the echoes of a link in doubt
	echoTimeout  = time.Second
	confirmAfter = 2 * examineEvery // by then, the other nodes have shown whether they are slow, too
	wellAfter    = 30 * time.Second // without a slow reading, before a node no longer counts as slow
)

// examiner measures the disks and links of all nodes, and commits their conditions
// (docs/internals/rules.md#s33). Its fields belong to the goroutine of examine.
type examiner struct {
	*leadership
	nodes       map[placement.NodeID]*readings
	between     readings // of the link between two other nodes, while those of the leader are in doubt
	inbound     inbound
	results     chan func()
	inFlight    sync.WaitGroup
	yielded     time.Time  // when this leader last tried to hand over
	unconfirmed bool       // a node has begun to look slow, so all are asked more often
	cutOff      *time.Time // see Loop
}

// readings is what the echoes of one process have shown.
type readings struct {
	incarnation placement.Incarnation
	asking      bool
	silent      bool // its last probe got no answer either, so it may be down
	asked       time.Time
	answered    time.Time
	answer      rpc.EchoAnswer
	link        trips
	pings       pings
	slowSince   times // of the first of the slow readings in a row
	wellSince   times // of the first reading after the last slow one
}

type times map[placement.ConditionKind]time.Time

// confirmed returns why, once the readings have said so for confirmAfter, and else "".
func (r *readings) confirmed(kind placement.ConditionKind, why string) string {
	switch since, slow := r.slowSince[kind]; {
	case why == "":
		delete(r.slowSince, kind)
	case !slow:
		r.slowSince[kind] = time.Now()
	case time.Since(since) >= confirmAfter:
		return why
	}
	return ""
}

// examine runs until ctx ends.
func (t *leadership) examine(ctx context.Context, cutOff *time.Time) {
	e := &examiner{leadership: t, nodes: map[placement.NodeID]*readings{}, results: make(chan func()), cutOff: cutOff}
	tick := time.NewTimer(time.Until(beat.Next(ctx, examineEvery)))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			e.inFlight.Wait()
			return
		case record := <-e.results:
			record()
		case <-tick.C:
			tick.Reset(time.Until(beat.Next(ctx, examineEvery)))
			view := t.Consensus.View()
			e.askDue(ctx, view)
			e.askCallBacks(ctx)
			e.judge(ctx, view)
		}
	}
}

// askDue starts the echoes that are due.
func (e *examiner) askDue(ctx context.Context, view *fsm.View) {
	every := max(echoEvery, time.Duration(view.Nodes.Len())*time.Second/echoesMax) - examineEvery/2
	if e.unconfirmed {
		every /= 4
	}
	var doubted []*placement.Node
	known := make(map[placement.NodeID]*readings, view.Nodes.Len())
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if (n.State == placement.NodeDead && !e.replies(n)) || n.State == placement.NodeLeft {
			return true
		}
		r := e.nodes[id]
		if r == nil || r.incarnation != n.Incarnation {
			r = &readings{incarnation: n.Incarnation, slowSince: times{}, wellSince: times{}}
		}
		known[id] = r
		e.pingIfSilent(ctx, n, r)
		slow := r.link.above(linkFloor)
		if slow > 0 && len(doubted) < 2 {
			doubted = append(doubted, n)
		}
		if id == e.Node || 0 < slow && slow < slowTrips || time.Since(r.asked) >= every {
			e.ask(ctx, n.Instance, r, rpc.EchoRequest{Padding: strings.Repeat(".", rpc.EchoPadding)})
		}
		return true
	})
	if e.nodes = known; len(doubted) < 2 {
		e.between.link = nil
	} else if len(e.between.link) < slowTrips || time.Since(e.between.asked) >= every {
		e.ask(ctx, doubted[0].Instance, &e.between, rpc.EchoRequest{Peer: doubted[1].Instance})
	}
}

// ask starts an echo, unless one is in progress.
func (e *examiner) ask(ctx context.Context, instance string, r *readings, request rpc.EchoRequest) {
	if r.asking {
		return
	}
	r.asking, r.asked = true, time.Now()
	e.echo(ctx, instance, request, func(answer rpc.EchoAnswer, took time.Duration, err error) {
		switch r.asking = false; {
		case err == nil && request.Peer != "":
			r.link.add(answer.PeerTook)
		case err == nil:
			r.answer, r.answered = answer, time.Now()
			e.linkReports.add(instance, rpc.LinkFaults{
				Gossip: answer.Conditions[placement.ConditionGossip],
				Raft:   answer.Conditions[placement.ConditionRaft],
				Calls:  answer.Conditions[placement.ConditionCalls],
			})
			if instance != e.Consensus.Instance() {
				r.link.add(took)
			}
		case timedOut(err) && request.Peer == "":
			r.link.add(echoTimeout)
		}
	})
}

// errPaused replaces the outcome of an echo during which this process was paused.
var errPaused = errors.New("this process was paused")

// echo starts an echo. The goroutine of examine calls done with the outcome.
func (e *examiner) echo(ctx context.Context, instance string, request rpc.EchoRequest, done func(rpc.EchoAnswer, time.Duration, error)) {
	_, steady := e.clock.readSteady()
	e.inFlight.Go(func() {
		asking, cancel := context.WithTimeout(ctx, echoTimeout)
		defer cancel()
		began := time.Now()
		answer, err := e.Echo(asking, instance, request)
		took := time.Since(began)
		if _, after := e.clock.readSteady(); after != steady {
			err = errPaused
		}
		select {
		case e.results <- func() { done(answer, took, err) }:
		case <-ctx.Done():
		}
	})
}

// judge compares the nodes, and commits the conditions that have changed. If this node is the slow
// one, it tries to hand over.
func (e *examiner) judge(ctx context.Context, view *fsm.View) {
	disks, links := e.usualTimes(view)
	ops := e.linkConditions(view)
	ownDisk, ownLink := "", ""
	e.unconfirmed = false
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		r := e.nodes[id]
		if r == nil { // it is dead, and that says it all
			ops = append(ops, e.condition(view, n, placement.ConditionSlowDisk, "")...)
			ops = append(ops, e.condition(view, n, placement.ConditionSlowLink, "")...)
			ops = append(ops, e.condition(view, n, placement.ConditionStalled, "")...)
			return true
		}
		disk, link := whySlowDisk(r.answer.Disk, disks), r.link.whySlow(links, e.inOtherZone(view, n))
		if id == e.Node {
			link = e.whyOwnLinkSlow(view)
			if r.answer.Disk.Least <= e.ownDelay() {
				disk = ""
			}
		} else if r.silent {
			link = ""
		}
		disk, link = r.confirmed(placement.ConditionSlowDisk, disk), r.confirmed(placement.ConditionSlowLink, link)
		e.unconfirmed = e.unconfirmed || len(r.slowSince) > 0 && disk+link == ""
		if id == e.Node {
			ownDisk, ownLink = disk, link
		}
		ops = append(ops, e.slowness(view, n, placement.ConditionSlowDisk, disk)...)
		if r.silent && n.Condition(placement.ConditionCalls) != nil { // that is why echoes were lost
			ops = append(ops, e.condition(view, n, placement.ConditionSlowLink, "")...)
		} else {
			ops = append(ops, e.slowness(view, n, placement.ConditionSlowLink, link)...)
		}
		if !r.answered.IsZero() {
			for _, kind := range []placement.ConditionKind{
				placement.ConditionCertificate, placement.ConditionName, placement.ConditionStalled,
			} {
				ops = append(ops, e.condition(view, n, kind, r.answer.Conditions[kind])...)
			}
		}
		return true
	})
	if ownDisk != "" && e.yield(ctx, view, ownDisk) {
		return // the next leader sees that at once, and commits faster
	}
	e.commit(ctx, ops)
	e.yield(ctx, view, cmp.Or(ownLink, e.inbound.whyUnreachable()))
}

func (e *examiner) commit(ctx context.Context, ops []fsm.Op) {
	if len(ops) == 0 {
		return
	}
	proposing, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	if _, err := e.term.Propose(proposing, consensus.Fence{}, ops[:min(len(ops), conditionOpsMax)]...); err != nil && ctx.Err() == nil {
		e.Logger.Warn("cannot commit the conditions of nodes; will retry", "error", err)
	}
}

// conditionOpsMax is how many conditions fit one entry, whatever their causes.
const conditionOpsMax = min(fsm.BatchOpsMax, fsm.BatchBytesMax/(4*placement.WhyMax))

// usualTimes returns the worst recent time of a usual disk and of a usual link.
func (e *examiner) usualTimes(view *fsm.View) (disk, link time.Duration) {
	var disks, links []time.Duration
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		r := e.nodes[id]
		if r == nil {
			return true
		}
		seen := e.leader.Probes.Of(n)
		r.silent = seen.Silent
		if seen.Silent && seen.Failures > 1 {
			r.link.forgetUnanswered()
		}
		if !r.answered.IsZero() {
			disks = append(disks, r.answer.Disk.Most)
		}
		if len(r.link) >= slowTrips {
			links = append(links, slices.Max(r.link))
		}
		return true
	})
	return usual(disks), usual(links)
}

func (e *examiner) inOtherZone(view *fsm.View, n *placement.Node) bool {
	self := view.Node(e.Node)
	return self != nil && self.Zone != n.Zone
}

// ownDelay returns how long a reading of this node may take only because it waits for a processor. The load comes
// with the lead, so the next leader would look just as slow.
func (e *examiner) ownDelay() time.Duration {
	if e.Lag == nil {
		return 0
	}
	return waitsPerReading * e.Lag()
}

// whyOwnLinkSlow returns why the leader's link is slow, or "". It is if its round trips to most nodes are
// slow, unlike those between two other nodes.
func (e *examiner) whyOwnLinkSlow(view *fsm.View) string {
	if len(e.between.link) < slowTrips {
		return ""
	}
	others, links, slow := slices.Max(e.between.link), 0, 0
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if r := e.nodes[id]; r != nil && len(r.link) > 0 {
			links++
			if limit := r.link.limit(others, e.inOtherZone(view, n)); r.link.above(max(limit, e.ownDelay())) >= ownSlowTrips {
				slow++
			}
		}
		return true
	})
	if slow < 2 || 2*slow <= links {
		return ""
	}
	return fmt.Sprintf("its round trips to %d of %d nodes are slow or lost; between the other nodes, %v", slow, links, rounded(others))
}

// slowness returns the operation that begins or ends a condition of slowness. why is what the readings
// say now. The committed cause stays, so that changing figures do not fill the log.
func (e *examiner) slowness(view *fsm.View, n *placement.Node, kind placement.ConditionKind, why string) []fsm.Op {
	r, has := e.nodes[n.ID], n.Condition(kind) != nil
	switch since, well := r.wellSince[kind]; {
	case why != "":
		delete(r.wellSince, kind)
		if !has {
			return e.condition(view, n, kind, why)
		}
	case !well && !r.answered.IsZero():
		r.wellSince[kind] = time.Now()
	case well && has && r.answered.Sub(since) >= wellAfter:
		return e.condition(view, n, kind, "")
	}
	return nil
}
