package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of the examiner.
const (
	// ExamineEvery is the time between two rounds, and so between the echoes of a link in doubt.
	ExamineEvery = 250 * time.Millisecond
	// EchoTimeout is how long the leader waits for an echo.
	EchoTimeout = time.Second
	// ProbeTimeout is how long the leader waits for a probe, which includes a synced write.
	ProbeTimeout = time.Second

	echoEvery    = time.Second
	echoesMax    = 100              // a second, which makes them rarer in a large cluster
	confirmAfter = 2 * ExamineEvery // by then, the other nodes have shown whether they are slow, too
	wellAfter    = 30 * time.Second // without a slow reading, before a node no longer counts as slow
)

// Config is what an [Examiner] needs. All fields but Lag are required.
type Config struct {
	Node     placement.NodeID // that leads
	Instance string           // of that node
	Elected  time.Time
	Now      func() time.Time
	Servers  func() []Server
	Probes   *reconcile.Probes
	// Lag returns how late the timers of this node have fired in the last seconds. nil = never late.
	Lag func() time.Duration
	// ReportEvery returns how often each node reports on its channels, in a cluster of that size.
	ReportEvery func(nodes int) time.Duration
	// Guessed is when this node last handed over without knowing a fit successor. It outlasts the term.
	Guessed *time.Time
}

// Examiner compares the disks and links of all nodes during one term (docs/internals/rules.md#s33). Each round
// begins the calls of [Examiner.Due], and then acts on [Examiner.Judge].
type Examiner struct {
	cfg         Config
	nodes       map[placement.NodeID]*readings
	between     readings // of the link between two other nodes, while those of the leader are in doubt
	inbound     inbound
	reports     linkReports
	yielded     time.Time // when this leader last tried to hand over
	unconfirmed bool      // a node has begun to look slow, so all are asked more often
}

// NewExaminer returns the examiner of a term that begins.
func NewExaminer(cfg Config) *Examiner { return &Examiner{cfg: cfg} }

func (e *Examiner) since(t time.Time) time.Duration { return e.cfg.Now().Sub(t) }

// Echo is a call that the leader must make. Its outcome goes to Done, in this or a later round.
type Echo struct {
	Instance string
	Request  rpc.EchoRequest
	Done     func(Echoed)
}

// Echoed is the outcome of an echo. The zero value says nothing, as after a refused connection.
type Echoed struct {
	Answer   *rpc.EchoAnswer // nil = none
	Took     time.Duration
	TimedOut bool
}

// Verdict is what a round has found. The leader commits Ops, and then asks [Examiner.HandOver] with OwnLink. If its
// disk is slow, it also asks before, with OwnDisk: the next leader sees that at once, and commits faster.
type Verdict struct {
	Ops     []fsm.Op // the conditions that have changed, as far as they fit one entry
	OwnDisk string   // why the leader's disk is slow, or ""
	OwnLink string   // why its link is slow, or the other voters cannot reach it, or ""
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
func (r *readings) confirmed(kind placement.ConditionKind, why string, now time.Time) string {
	switch since, slow := r.slowSince[kind]; {
	case why == "":
		delete(r.slowSince, kind)
	case !slow:
		r.slowSince[kind] = now
	case now.Sub(since) >= confirmAfter:
		return why
	}
	return ""
}

// Due returns the calls that the leader must begin in this round.
func (e *Examiner) Due(view *fsm.View) (echoes []Echo, pings []Ping) {
	every := max(echoEvery, time.Duration(view.Nodes.Len())*time.Second/echoesMax) - ExamineEvery/2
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
		pings = append(pings, e.pingIfSilent(n, r)...)
		slow := r.link.above(linkFloor)
		if slow > 0 && len(doubted) < 2 {
			doubted = append(doubted, n)
		}
		if id == e.cfg.Node || 0 < slow && slow < slowTrips || e.since(r.asked) >= every {
			request := rpc.EchoRequest{Padding: strings.Repeat(".", rpc.EchoPadding)}
			echoes = append(echoes, e.ask(n.Instance, r, request)...)
		}
		return true
	})
	e.nodes = known
	if len(doubted) < 2 {
		e.between.link = nil
	} else if len(e.between.link) < slowTrips || e.since(e.between.asked) >= every {
		echoes = append(echoes, e.ask(doubted[0].Instance, &e.between, rpc.EchoRequest{Peer: doubted[1].Instance})...)
	}
	return append(echoes, e.askCallBacks()...), pings
}

// ask returns an echo, unless one is in progress.
func (e *Examiner) ask(instance string, r *readings, request rpc.EchoRequest) []Echo {
	if r.asking {
		return nil
	}
	r.asking = true
	r.asked = e.cfg.Now()
	done := func(outcome Echoed) {
		r.asking = false
		switch answer := outcome.Answer; {
		case answer != nil && request.Peer != "":
			r.link.add(answer.PeerTook)
		case answer != nil:
			r.answer = *answer
			r.answered = e.cfg.Now()
			e.Report(instance, rpc.LinkFaults{
				Gossip: answer.Conditions[placement.ConditionGossip],
				Raft:   answer.Conditions[placement.ConditionRaft],
				Calls:  answer.Conditions[placement.ConditionCalls],
			})
			if instance != e.cfg.Instance {
				r.link.add(outcome.Took)
			}
		case outcome.TimedOut && request.Peer == "":
			r.link.add(EchoTimeout)
		}
	}
	return []Echo{{instance, request, done}}
}

// Judge compares the nodes.
func (e *Examiner) Judge(view *fsm.View) Verdict {
	now := e.cfg.Now()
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
		if id == e.cfg.Node {
			link = e.whyOwnLinkSlow(view)
			if r.answer.Disk.Least <= e.ownDelay() {
				disk = ""
			}
		} else if r.silent {
			link = ""
		}
		disk = r.confirmed(placement.ConditionSlowDisk, disk, now)
		link = r.confirmed(placement.ConditionSlowLink, link, now)
		e.unconfirmed = e.unconfirmed || len(r.slowSince) > 0 && disk+link == ""
		if id == e.cfg.Node {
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
	ownLink = cmp.Or(ownLink, e.inbound.whyUnreachable())
	return Verdict{Ops: ops[:min(len(ops), conditionOpsMax)], OwnDisk: ownDisk, OwnLink: ownLink}
}

func (e *Examiner) condition(view *fsm.View, n *placement.Node, kind placement.ConditionKind, why string) []fsm.Op {
	return condition(e.cfg.Node, view, n, kind, why)
}

// condition returns the operation of [reconcile.Condition], if there is one.
func condition(
	leader placement.NodeID, view *fsm.View, n *placement.Node, kind placement.ConditionKind, why string,
) []fsm.Op {
	change := reconcile.Condition(view, n, kind, why)
	if change == nil {
		return nil
	}
	return []fsm.Op{reconcile.Op(fsm.NodeActor(leader), string(kind), change)}
}

// conditionOpsMax is how many conditions fit one entry, whatever their causes.
const conditionOpsMax = min(fsm.BatchOpsMax, fsm.BatchBytesMax/(4*placement.WhyMax))

// usualTimes returns the worst recent time of a usual disk and of a usual link.
func (e *Examiner) usualTimes(view *fsm.View) (disk, link time.Duration) {
	var disks, links []time.Duration
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		r := e.nodes[id]
		if r == nil {
			return true
		}
		seen := e.cfg.Probes.Of(n)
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

func (e *Examiner) inOtherZone(view *fsm.View, n *placement.Node) bool {
	self := view.Node(e.cfg.Node)
	return self != nil && self.Zone != n.Zone
}

// ownDelay returns how long a reading of this node may take only because it waits for a processor. The load comes
// with the lead, so the next leader would look just as slow.
func (e *Examiner) ownDelay() time.Duration {
	if e.cfg.Lag == nil {
		return 0
	}
	return waitsPerReading * e.cfg.Lag()
}

// whyOwnLinkSlow returns why the leader's link is slow, or "". It is if its round trips to most nodes are
// slow, unlike those between two other nodes.
func (e *Examiner) whyOwnLinkSlow(view *fsm.View) string {
	if len(e.between.link) < slowTrips {
		return ""
	}
	others, links, slow := slices.Max(e.between.link), 0, 0
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if r := e.nodes[id]; r != nil && len(r.link) > 0 {
			links++
			limit := r.link.limit(others, e.inOtherZone(view, n))
			if r.link.above(max(limit, e.ownDelay())) >= ownSlowTrips {
				slow++
			}
		}
		return true
	})
	if slow < 2 || 2*slow <= links {
		return ""
	}
	return fmt.Sprintf("its round trips to %d of %d nodes are slow or lost; between the other nodes, %v",
		slow, links, rounded(others))
}

// slowness returns the operation that begins or ends a condition of slowness. why is what the readings
// say now. The committed cause stays, so that changing figures do not fill the log.
func (e *Examiner) slowness(view *fsm.View, n *placement.Node, kind placement.ConditionKind, why string) []fsm.Op {
	r, has := e.nodes[n.ID], n.Condition(kind) != nil
	switch since, well := r.wellSince[kind]; {
	case why != "":
		delete(r.wellSince, kind)
		if !has {
			return e.condition(view, n, kind, why)
		}
	case !well && !r.answered.IsZero():
		r.wellSince[kind] = e.cfg.Now()
	case well && has && r.answered.Sub(since) >= wellAfter:
		return e.condition(view, n, kind, "")
	}
	return nil
}
