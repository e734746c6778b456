package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/origin"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// quorum returns the voters that are down, and how many more may fail. That is negative if too few
// are left.
func (in *Input) quorum() (down []string, spare int) {
	voters := in.Status.Voters
	if g := in.Status.Gossip; g != nil {
		down = slices.Clone(g.Silent)
	} else {
		down = in.names(in.down)
	}
	down = slices.DeleteFunc(down, func(id string) bool { return !slices.Contains(voters, id) })
	return down, len(voters) - len(down) - (len(voters)/2 + 1)
}

// leader never advises a recovery: voters that one node does not hear may well be running.
func (r *report) leader() {
	s := r.Status
	if s.Leader != nil {
		return
	}
	if s.Join != nil {
		r.notJoined(s.Join)
		return
	}
	if len(s.Voters) == 0 {
		r.add(api.SeverityCritical, "not-joined", s.Node+" has not joined a cluster yet.",
			"It is starting, or it cannot reach the nodes of --join.", "Try again in a moment, see its log, or ask another node.")
		return
	}
	stale := "All else is the last state that " + s.Node + " knows."
	if s.Gossip != nil && s.Cluster.ID == "" && len(r.Nodes) == 1 { // its state is empty, so it lists only itself
		stale = s.Node + " is a member, and has had no leader since its start."
	}
	noRaft := func(c api.Condition) bool { return c.Kind == "raft" }
	deaf := r.names(func(n *Node) bool { return n.ID == s.Node && slices.ContainsFunc(n.Conditions, noRaft) })
	if len(deaf) > 0 {
		r.add(api.SeverityCritical, "no-leader", s.Node+" does not hear a leader.",
			"Raft messages do not reach it, so the cluster may well have one. "+stale,
			"To see the cluster, ask another node.").Nodes = deaf
		return
	}
	down, spare := r.quorum()
	if spare >= 0 {
		r.add(api.SeverityCritical, "no-leader", "Nobody leads.",
			fmt.Sprintf("%s knows no leader, although %d of %d voters seem to run. Nothing is written or moved. %s", s.Node, len(s.Voters)-len(down), len(s.Voters), stale),
			"An election takes seconds at most. If this lasts, see the logs of the voters.")
		return
	}
	advice := "Start the voters that are stopped. If they run, check the network, names and certificates."
	foreign := func(c api.Condition) bool { return c.Kind == origin.ForeignSeed }
	if len(r.names(func(n *Node) bool { return slices.ContainsFunc(n.Conditions, foreign) })) > 0 {
		advice = "Its cluster may be gone, because a seed is in another one. Otherwise start the voters."
	}
	who := list(down, "and")
	if -spare < len(down) {
		who = fmt.Sprintf("%d of %s", -spare, who)
	}
	r.add(api.SeverityCritical, "no-leader",
		fmt.Sprintf("Nobody leads: %d of %d voters %s not answer.", len(down), len(s.Voters),
			plural.Form(len(down), "does", "do")),
		fmt.Sprintf("Nothing is written, moved or deleted until %s %s back. %s", who, plural.Form(-spare, "is", "are"),
			stale),
		advice).Nodes = down
}

func (r *report) voters() {
	down, spare := r.quorum()
	behind := r.votersBehind(down)
	if r.Status.Leader != nil && len(down)+len(behind) > 0 && spare <= len(behind) {
		voters := len(r.Status.Voters)
		severity := api.SeverityNotice
		if slices.ContainsFunc(down, r.unplanned) {
			severity = api.SeverityWarning
		}
		cause := ""
		if len(down) > 0 {
			cause = list(down, "and") + plural.Form(len(down), " is", " are") + " down, "
		}
		if len(behind) > 0 {
			cause += list(behind, "and") + plural.Form(len(behind), " is", " are") + " far behind the leader, "
		}
		r.add(severity, "quorum-at-risk", "One more failure of a voter stops the cluster.",
			fmt.Sprintf("%sand %d of the %d voters are needed.", cause, voters/2+1, voters),
			"Stop no other voter. To see them: holdfast raft peers").Nodes = slices.Concat(down, behind)
	} else if r.Status.Leader != nil && len(r.Status.Voters) == 2 {
		r.add(api.SeverityNotice, "quorum-at-risk", "One failure of a voter stops the cluster.",
			"There are two voters, and both are needed.", "Add a third node, or drain and remove one of the two.")
	}
	if ids := r.names(func(n *Node) bool { return n.NonVoter && slices.Contains(r.Status.Voters, n.ID) }); len(ids) > 0 {
		r.add(api.SeverityNotice, "vote-kept",
			fmt.Sprintf("%s still %s, despite --voter=false.", list(ids, "and"),
				plural.Form(len(ids), "votes", "vote")),
			"A vote is only handed to a standby that may vote, and none has taken it yet.", "If this lasts, add a node without that flag.").Nodes = ids
	}
}

func (r *report) replicas() {
	s, c := r.Status, r.Status.Replicas
	if c == nil || c.Advice == "" {
		return
	}
	title, cause := "The state on "+list(c.Differ, "and")+" differs from the majority's.", "Answers from there may be wrong."
	if len(c.Undecided) > 0 {
		var groups []string
		for _, g := range c.Undecided {
			groups = append(groups, list(g, "and"))
		}
		title, cause = "The servers' states differ.", "There is one on "+strings.Join(groups, ", another on ")+", and no majority tells which is right."
	}
	advice := string(c.Advice)
	if s.Leader != nil && slices.Contains(c.Differ, s.Leader.Node) {
		if i := slices.IndexFunc(s.Voters, func(v string) bool { return v != "" && !slices.Contains(c.Differ, v) }); i >= 0 {
			advice = fmt.Sprintf("%s is the leader, so first run `holdfast raft transfer %s`. %s", s.Leader.Node, s.Voters[i], advice)
		}
	}
	f := r.add(api.SeverityCritical, "states-differ", title, cause, advice)
	f.Nodes = append(append(f.Nodes, c.Differ...), slices.Concat(c.Undecided...)...)
}

func (r *report) services() {
	if down := r.Status.Owned.Down; len(down) > 0 {
		r.add(api.SeverityWarning, "service-down", "The service on "+list(down, "and")+" is not running.",
			"It has ended, or does not ask its agent what it owns, so it gets no chains.", "See the agent's log there.").Nodes = down
	}
	if stuck := r.Status.Owned.Stuck; len(stuck) > 0 {
		r.add(api.SeverityWarning, "service-stuck", "The service on "+list(stuck, "and")+" is stuck.",
			"It still works for a chain that it has lost.", "Restart it.").Nodes = stuck
	}
}

// halts finds what keeps the whole cluster from moving copies.
func (r *report) halts() {
	if g := r.Status.RestoreGuard; g != nil {
		advice := "Start them, or remove those that are lost for good."
		if slices.ContainsFunc(r.Nodes, func(n Node) bool { return n.MustRejoin }) {
			advice = "Remove those that are lost for good. For each other one, " + rejoinSteps
		}
		f := r.add(api.SeverityWarning, "restore-guard", "Nothing is moved or deleted after the restore.",
			"The restore guard waits until these nodes have reported what they hold: "+strings.Join(g.Missing, ", ")+".",
			advice+" To go on without them: holdfast snapshot release")
		f.Nodes = append(f.Nodes, g.Missing...)
	}
	if p := r.Status.RepairPause; p != nil {
		f := r.add(api.SeverityWarning, "repair-paused", "Repair is paused, except for last copies.",
			r.whyPaused(p), "To go on now: holdfast repair resume")
		f.Nodes = append(f.Nodes, p.Nodes...)
	}
	if f := r.Status.Freeze; f != nil {
		cause := fmt.Sprintf("Nothing is moved or repaired, by order of %s: %s.", cmp.Or(f.Actor, "an operator"), quoted(f.Reason))
		if f.Until != 0 {
			cause += " That ends within " + span(r.left(f.Until)) + "."
		}
		r.add(api.SeverityNotice, "frozen", "The cluster is frozen.", cause, "To end it now: holdfast thaw")
	}
}

// whyPaused says what a repair pause waits for.
func (in *Input) whyPaused(p *api.RepairPause) string {
	away := slices.DeleteFunc(slices.Clone(p.Nodes), func(id string) bool {
		n := in.node(id)
		return len(in.Nodes) > 0 && (n == nil || n.State == api.NodeAlive)
	})
	needed := len(away) - len(p.Nodes)/2
	within := span(in.left(p.Until))
	if len(away) == len(p.Nodes) || needed <= 0 {
		return fmt.Sprintf("These nodes were lost at once: %s. It goes on when half of them are back, or within %s.",
			list(p.Nodes, "and"), within)
	}
	return fmt.Sprintf("These nodes were lost at once, and are still away: %s. It goes on when %s back, or within %s.",
		list(away, "and"), plural.Grouped(needed, "of them is", "of them are"), within)
}

// lease is a notice, because a profile may cause it. Without owned chains nobody has a lease, so then only
// a heartbeat that was measured is worth a word.
func (r *report) lease() {
	s := r.Status
	ttl := time.Duration(s.Owned.LeaseTTL)
	measured := r.Lease > r.LeaseTTL && s.Heartbeat != nil && !r.FixedHeartbeat
	if s.Owned.Total == 0 && !measured || r.LeaseTTL == 0 || ttl <= r.LeaseTTL {
		return
	}
	title := fmt.Sprintf("The lease is %s, longer than the configured %s.", span(ttl), span(r.LeaseTTL))
	const effect = "The chains of a lost machine wait that long for a new owner."
	if r.Stretched {
		r.add(api.SeverityNotice, "lease-long", title,
			"The servers are busy. If one failed, its workers would need longer to reach another. "+effect,
			"It shrinks half a minute after the load has fallen. If it stays, give the servers more processors, "+
				"or find a client that floods them.")
		return
	}
	if ttl > r.Lease || s.Heartbeat == nil {
		r.add(api.SeverityNotice, "lease-long", title, "It has been shortened, but leases from before may still run. "+effect, "")
		return
	}
	r.add(api.SeverityNotice, "lease-long", title,
		fmt.Sprintf("It must outlast an election, and the heartbeat timeout is %s (%s). %s", span(time.Duration(s.Heartbeat.Timeout)), s.Heartbeat.Reason, effect),
		"It shrinks with that timeout, unless --profile has set the timeout. "+
			"To accept it: holdfast config set lease_ttl="+r.Lease.String())
}

func (r *report) stuckMoves() {
	moves := r.Status.StuckMoves
	if len(moves) == 0 {
		return
	}
	var causes []string
	for i := range moves[:min(len(moves), reasonsMax)] {
		m := &moves[i]
		age := span(time.Duration(r.now() - m.Since))
		cause := fmt.Sprintf("%s to %s has been %s for %s without any.", m.Chain, m.To, m.Phase, age)
		if slices.Contains(r.Replacing, m.ID) {
			cause = fmt.Sprintf("%s has waited %s for %s to delete its old copy.", m.Chain, age, m.To)
		} else if slices.Contains(r.Listing, m.ID) {
			cause = fmt.Sprintf("%s has waited %s for an inventory from the runner of %s.", m.Chain, age, m.To)
		}
		causes = append(causes, cause)
	}
	f := r.add(api.SeverityWarning, "moves-stuck",
		plural.Grouped(len(moves), "move makes", "moves make")+" no progress.", join(causes...),
		fmt.Sprintf("See the log of %s. To call it off: holdfast chain cancel-move %s", moves[0].To, moves[0].Chain))
	f.Nodes, f.Chain = []string{moves[0].To}, api.NullString(moves[0].Chain)
}

func (r *report) leftovers() {
	s := r.Status
	if len(s.SpentBudgets) > 0 {
		r.add(api.SeverityNotice, "moves-limited", "Further moves have to wait.", "A limit is reached: "+strings.Join(s.SpentBudgets, "; ")+".", "")
	}
	r.unsaved()
	if n := s.Orphans - r.Unused.Copies - r.Unsaved.Copies; n > 0 {
		adopt := "To create chains for them: holdfast chain adopt --dry-run"
		if s.RestoreGuard != nil {
			adopt = "They can be adopted once the restore guard has ended."
		}
		r.add(api.SeverityNotice, "orphans", plural.Grouped(n, "copy belongs", "copies belong")+" to no chain.",
			"Nodes keep such orphans until you adopt or delete them.",
			"To list or delete them, run `holdfast node orphans NODE`. "+adopt)
	}
}
