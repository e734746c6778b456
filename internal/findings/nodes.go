package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/origin"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Node is what findings depend on, of a member. The fields are those of [api.Node].
type Node struct {
	ID, Zone      string
	State         string
	Eligibility   string
	NoSpace       bool
	TooFull       bool // it has no copies, and its adapter's volume has too little space for one
	NonVoter      bool
	CanOwn        bool // it runs a service
	MustRejoin    bool // its data directory is of the cluster before a recovery
	Owners        int
	Conditions    []api.Condition
	QuarantineWhy string
	Maintenance   *api.Maintenance
	Unreachable   api.ClusterTime     // since when; 0: it is alive, or the time is unknown
	Suspects      []placement.Arrival // the chains that its overload has followed
}

// NodeOf returns what findings depend on, of n.
func NodeOf(n *api.Node) Node {
	return Node{
		ID: n.ID, Zone: n.Zone, State: n.State, Eligibility: n.Eligibility, NoSpace: n.NoSpace, NonVoter: n.NonVoter, Owners: n.Owners,
		Conditions: n.Conditions, QuarantineWhy: n.QuarantineWhy, Maintenance: n.Maintenance,
	}
}

func (n *Node) inMaintenance() bool {
	return n.Maintenance != nil || n.Eligibility == string(placement.Maintenance)
}

// down reports whether a node cannot work. Without a leader the states are old, and gossip decides.
func (in *Input) down(n *Node) bool {
	if g := in.Status.Gossip; g != nil {
		return slices.Contains(g.Silent, n.ID)
	}
	return n.State != api.NodeAlive
}

// node returns the member with an id, or nil.
func (in *Input) node(id string) *Node {
	if i, ok := slices.BinarySearchFunc(in.Nodes, id, func(n Node, id string) int { return strings.Compare(n.ID, id) }); ok {
		return &in.Nodes[i]
	}
	return nil
}

// unplanned reports whether nobody has announced that a node may be away.
func (in *Input) unplanned(id string) bool {
	n := in.node(id)
	return n == nil || !n.inMaintenance()
}

// names returns the ids of the members that match.
func (in *Input) names(match func(*Node) bool) []string {
	ids := []string{}
	for i := range in.Nodes {
		if n := &in.Nodes[i]; match(n) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// machines names nodes, or says how many they are and where.
func (in *Input) machines(ids []string) string {
	if len(ids) <= NamesMax {
		return list(ids, "and")
	}
	zone := in.node(ids[0]).Zone
	if zone == "" || slices.ContainsFunc(ids, func(id string) bool { return in.node(id).Zone != zone }) {
		return num(len(ids)) + " machines"
	}
	return num(len(ids)) + " machines of zone " + zone
}

// Trouble is one unusual thing about a node.
type Trouble struct {
	State string // in a word or two, such as "sick" or "slow disk"
	Why   string // a clause

	kind, severity string
	one, many      string // what a sentence says of one node, and of several
	advice         string // NODE stands for its name
}

const (
	startAgain   = "Start it with its old data directory."
	removeIfLost = "If it is lost for good: holdfast node remove NODE"
	rejoinSteps  = "run `holdfast raft recover --rejoin --data-dir DIR` on its machine while it is stopped, " +
		"and then start it with --join."
)

// Troubles returns what is unusual about a node, the worst first.
func (n *Node) Troubles() []Trouble {
	var all []Trouble
	add := func(state, why, kind, one, many, advice string) {
		all = append(all, Trouble{state, why, kind, api.SeverityWarning, one, many, advice})
	}
	const start = startAgain + " " + removeIfLost
	// One that was killed is sick until gossip misses it too.
	const mend = "If it is stopped, start it. If it runs, remove the cause, and it is alive again by itself. " +
		"See its log, and: holdfast node show NODE"
	const openPort = "Open the node port for TCP in both directions, and check --advertise."
	failing := ""
	if i := slices.IndexFunc(n.Conditions, func(c api.Condition) bool { return c.Kind == string(placement.ConditionFailing) }); i >= 0 {
		failing = n.Conditions[i].Why
	}
	switch placement.NodeState(n.State) {
	case placement.NodeLeft:
		return nil
	case placement.NodeDead:
		add("dead", cmp.Or(failing, "neither gossip nor the leader's probes reach it"), "node-dead", "does not answer", "do not answer", start)
	case placement.NodeSick:
		add("sick", cmp.Or(failing, "it runs, but fails the leader's probes; the leader's log says why"), "node-sick", "is sick", "are sick", mend)
	case placement.NodeSuspect:
		add("suspect", cmp.Or(failing, "the leader's last probe of it failed"), "node-suspect", "does not answer", "do not answer",
			"If it is stopped, start it. To see what happens to its copies: holdfast node explain NODE")
	case placement.NodeAlive:
	}
	for _, c := range n.Conditions {
		switch kind := "node-" + c.Kind; placement.ConditionKind(c.Kind) {
		case placement.ConditionFailing:
		case placement.ConditionSlowDisk:
			add("slow disk", c.Why, kind, "has a slow disk", "have slow disks", "Check its disk. To empty the node: holdfast node drain NODE")
		case placement.ConditionSlowLink:
			add("slow link", c.Why, kind, "has a slow link", "have slow links", "Check its network. To empty the node: holdfast node drain NODE")
		case placement.ConditionService:
			add("service", c.Why, kind, "has a service that fails its health check", "have services that fail their health checks",
				"Check the service, and that others reach its address: holdfast node show NODE")
		case placement.ConditionCertificate:
			add("certificate", c.Why, kind, "has a problem with a certificate", "have problems with certificates", "To renew it: holdfast tls renew --help")
		case placement.ConditionName:
			add("name", c.Why, kind, "has a problem with a host name", "have problems with host names", "Check DNS on that machine, and the addresses in: holdfast node show NODE")
		case placement.ConditionGossip:
			add("gossip", c.Why, kind, "cannot gossip properly", "cannot gossip properly",
				"Open the node port for UDP and TCP in both directions. Check --advertise and the gossip key.")
		case origin.ForeignSeed:
			add("foreign seed", c.Why, kind, "has a seed in another cluster", "have seeds in other clusters",
				origin.ForeignSeedAdvice)
		case placement.ConditionRaft:
			add("raft", c.Why, kind, "does not get the raft log", "do not get the raft log", openPort)
		case placement.ConditionCalls:
			if n.State != api.NodeAlive && len(all) > 0 {
				all[0].advice = "It runs, but calls between it and the leader fail."
			}
			add("calls", c.Why, kind, "cannot exchange calls with the leader",
				"cannot exchange calls with the leader", openPort)
		case placement.ConditionOverloaded:
			add("overloaded", c.Why, kind, "is overloaded", "are overloaded",
				"Look for what uses its processors or memory. To see what leaves it: holdfast node explain NODE")
		case placement.ConditionStalled:
			add("stalled", c.Why, kind, "has stalled as the leader", "have stalled as leaders",
				"Save its /debug/pprof/goroutine?debug=2 for a bug report, and then restart it.")
		default: // of a later version
			add(c.Kind, c.Why, kind, "has a problem", "have problems", "To see more: holdfast node show NODE")
		}
	}
	if n.NoSpace && n.State == api.NodeAlive {
		add("disk full", "only the disk reserve is left", "node-full", "has no space for new copies", "have no space for new copies",
			"Free space there, enlarge the volume, or add nodes. To see its disk: holdfast node show NODE")
	}
	if n.TooFull && !n.NoSpace && n.State == api.NodeAlive {
		add("disk full", "the free space that its adapter last reported is too little for a copy", "node-full",
			"has no space for new copies", "have no space for new copies",
			"Free space there, or enlarge the volume. To see the reading: holdfast node explain NODE")
	}
	switch placement.Eligibility(n.Eligibility) {
	case placement.NodeQuarantined:
		add("quarantined", cmp.Or(n.QuarantineWhy, "it has failed again and again"), "node-quarantined", "is quarantined, and gets no copies", "are quarantined, and get no copies",
			"See its log. That ends after 10m without a failure, or with: holdfast node uncordon NODE")
	case placement.DrainFailed:
		add("drain-failed", "the deadline of the drain passed while it still had copies", "drain-failed", "could not be drained", "could not be drained",
			"To see what keeps the copies there: holdfast node explain NODE")
	default:
	}
	return all
}

// troubles is [Node.Troubles] with regard to a maintenance and, without a leader, to gossip.
func (in *Input) troubles(n *Node) []Trouble {
	all, down := n.Troubles(), in.down(n)
	start := startAgain
	if n.MustRejoin && n.State != api.NodeAlive && len(all) > 0 {
		start = "It must rejoin after the recovery: " + rejoinSteps
		all[0].advice = start
	}
	if placement.NodeState(n.State) == placement.NodeDead {
		if why := in.whyNeeded(n.ID); why != "" || n.MustRejoin {
			all[0].advice = join(start, cmp.Or(why, removeIfLost))
		}
	}
	if n.State != api.NodeAlive && len(all) > 0 && (n.inMaintenance() || in.Status.Gossip != nil) {
		all = all[1:] // its state is expected, or old
	}
	switch {
	case down && in.Status.Gossip != nil:
		return slices.Insert(all, 0, Trouble{
			"silent", in.Status.Node + " does not hear it by gossip", "node-silent", api.SeverityWarning, "does not answer", "do not answer", "",
		})
	case n.inMaintenance():
		why := "its copies are not replaced"
		if m := n.Maintenance; m != nil {
			why = fmt.Sprintf("%s for up to %s (%s)", why, span(in.left(m.Until)), quoted(string(m.Reason)))
		}
		if down {
			why = "it does not answer, and " + why
		}
		return append(all, Trouble{
			"in maintenance", why, "node-maintenance", api.SeverityNotice, "is in maintenance", "are in maintenance",
			"To end that: holdfast node maintenance NODE --end",
		})
	}
	return all
}

// Explain returns what is unusual about a member and why, in sentences, or "".
func (in *Input) Explain(id string) string {
	text := ""
	if n := in.node(id); n != nil {
		for _, t := range in.troubles(n) {
			text = join(text, Sentence(t.State+": "+t.Why))
		}
	}
	return text
}

// cause returns the cause of a trouble as a sentence. It names the state if the title does not.
func (t *Trouble) cause() string {
	if t.State == "dead" || t.State == "suspect" {
		return Sentence("it is " + t.State + ": " + t.Why)
	}
	first, _, _ := strings.Cut(t.Why, " ")
	if slices.Contains([]string{"a", "an", "it", "its", "no", "only", "the"}, first) {
		return Sentence(t.Why)
	}
	// An error may begin with a name or a system call, which must keep its spelling.
	return "The reason is: " + strings.TrimSuffix(t.Why, ".") + "."
}

// allServicesFail reports whether there are services, and none on a node that is up passes its health check.
func (in *Input) allServicesFail() bool {
	fails := func(c api.Condition) bool { return c.Kind == string(placement.ConditionService) }
	return slices.ContainsFunc(in.Nodes, func(n Node) bool { return n.CanOwn }) &&
		!slices.ContainsFunc(in.Nodes, func(n Node) bool { return n.CanOwn && !in.down(&n) && !slices.ContainsFunc(n.Conditions, fails) })
}

// nodes adds a finding for each trouble of each node, or one for all nodes if many have the same kind.
func (r *report) nodes() {
	type troubled struct {
		id string
		Trouble
	}
	var kinds []string
	byKind := map[string][]troubled{}
	for i := range r.Nodes {
		for _, t := range r.troubles(&r.Nodes[i]) {
			if byKind[t.kind] == nil {
				kinds = append(kinds, t.kind)
			}
			byKind[t.kind] = append(byKind[t.kind], troubled{r.Nodes[i].ID, t})
		}
	}
	first := []string{"node-suspect", "node-sick", "node-dead", "node-silent"} // the worst last
	slices.SortStableFunc(kinds, func(a, b string) int { return slices.Index(first, b) - slices.Index(first, a) })
	for _, kind := range kinds {
		all := byKind[kind]
		var ids []string
		critical := kind == "node-service" && r.allServicesFail()
		for i := range all {
			ids = append(ids, all[i].id)
			leads := r.Status.Leader != nil && r.Status.Leader.Node == all[i].id
			if critical || (kind == "node-stalled" && leads) {
				all[i].severity = api.SeverityCritical
			}
		}
		switch t := &all[0]; {
		case kind == "node-silent":
			r.add(t.severity, kind, r.machines(ids)+" "+plural.Form(len(ids), t.one, t.many)+".",
				fmt.Sprintf("%s does not hear %s by gossip.", r.Status.Node, list(ids, "and")), "").Nodes = ids
		case len(all) > NamesMax:
			severity := t.severity
			if slices.ContainsFunc(all, func(t troubled) bool { return t.severity == api.SeverityCritical }) {
				severity = api.SeverityCritical
			}
			r.add(severity, kind, r.machines(ids)+" "+t.many+".",
				fmt.Sprintf("They are %s. %s (%s): %s.", list(ids, "and"), t.id, t.State, t.Why), "To see each with its cause: holdfast node list").Nodes = ids
		default:
			for _, t := range all {
				r.add(t.severity, kind, t.id+" "+t.one+".", t.cause(), strings.ReplaceAll(t.advice, "NODE", t.id)).Nodes = []string{t.id}
			}
		}
	}
	if n := r.Status.Nodes; len(r.Nodes) == 0 && n.Suspect+n.Sick+n.Dead+n.Full > 0 {
		r.add(api.SeverityWarning, "nodes-unknown",
			plural.Grouped(n.Suspect+n.Sick+n.Dead+n.Full, "node is", "nodes are")+" down or full.",
			"The list of nodes could not be read.", "To see which: holdfast node list")
	}
}

// followedChains adds a finding for the chains that an overload follows from node to node.
func (r *report) followedChains() {
	var chains, nodes, causes []string
	for i := range r.Nodes {
		for _, a := range r.Nodes[i].Suspects {
			id := r.Nodes[i].ID
			chains = append(chains, string(a.Chain))
			nodes = append(nodes, id)
			causes = append(causes,
				fmt.Sprintf("Chain %s left the overloaded %s, and %s became overloaded when it arrived.", a.Chain, a.From, id))
		}
	}
	if len(chains) == 0 {
		return
	}
	example := chains[0]
	chains = slices.Compact(slices.Sorted(slices.Values(chains))) // several copies of a chain may be suspects
	title := "An overload follows " + plural.Form(len(chains), "chain ", "chains ") + list(chains, "and") + "."
	f := r.add(api.SeverityWarning, "overload-follows-chain", title,
		causes[0]+" The rebalancer does not move the chain for that again.",
		"Make it need less, or move it to a larger node: holdfast chain move "+example+" --to NODE")
	f.Chain = api.NullString(example)
	f.Nodes = slices.Compact(nodes)
}

func (r *report) overCapacity() {
	all := r.Status.OverCapacity
	if len(all) == 0 {
		return
	}
	var ids, causes []string
	for i, o := range all {
		ids = append(ids, o.Node)
		amounts := fmt.Sprintf("%s of %s %s", Amount(o.Used), Amount(o.Capacity), o.Resource)
		if o.Resource == placement.ResourceBytes {
			amounts = fmt.Sprintf("%s of %s, %s too much", Bytes(int64(o.Used)), Bytes(int64(o.Capacity)), Bytes(int64(o.Used-o.Capacity)))
		}
		if i < NamesMax {
			causes = append(causes, o.Node+" holds "+amounts+".")
		}
	}
	ids = slices.Compact(ids)
	r.add(api.SeverityWarning, "over-capacity",
		list(ids, "and")+plural.Form(len(ids), " is over its capacity.", " are over their capacity."), join(causes...),
		join(Sentence(all[0].Advice), "To see what keeps the copies there: holdfast node explain "+ids[0])).Nodes = ids
}
