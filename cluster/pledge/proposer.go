package pledge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
)

// propose makes a proposal if this node should be the proposer.
func (m *Machine) propose(now time.Time, view View) error {
	servers, waiting := m.candidates(now, view)
	if waiting == "" && now.Before(m.noProposalBefore) {
		waiting = "pausing after a withdrawn proposal"
	}
	m.waiting = waiting
	if waiting != "" {
		return nil
	}
	p := Proposal{
		Number: m.cfg.NewID(), ClusterID: m.cfg.NewID(), Cluster: m.cfg.Cluster,
		Expect: m.cfg.Expect, Proposer: m.cfg.Self, Servers: servers, Heartbeat: m.cfg.Heartbeat,
	}
	for _, s := range servers {
		p.Heartbeat = max(p.Heartbeat, m.answers[s.NodeID].answer.Heartbeat)
	}
	if p.Heartbeat > 0 {
		p.Heartbeat = tuning.Step(p.Heartbeat)
	}
	if err := m.savePledge(storedPledge{Proposal: p}); err != nil { // pledges to the own proposal
		return err
	}
	m.withdrawAt = now.Add(withdrawAfter + m.cfg.Jitter(withdrawJitter))
	return m.decideIfAllPledged()
}

// candidates returns the servers to propose, or what the node is waiting for.
func (m *Machine) candidates(now time.Time, view View) (servers []Server, waiting string) {
	if m.cfg.Expect == 0 {
		return nil, "waiting for a cluster to join"
	}
	if answer, ok := m.Member(); ok {
		return nil, fmt.Sprintf("waiting to join through %s", answer.From.NodeID)
	}
	if waiting := m.describePendingSeeds(view.Seeds); waiting != "" {
		return nil, waiting
	}
	servers, waiting = m.eligibleServers(now, view)
	if waiting != "" {
		return nil, waiting
	}
	if len(servers) < m.cfg.Expect {
		return nil, fmt.Sprintf("waiting for %d servers, found %d: %s", m.cfg.Expect, len(servers), joinNodeIDs(servers))
	}
	servers = servers[:m.cfg.Expect]
	if servers[0] != m.cfg.Self {
		return nil, fmt.Sprintf("waiting for the proposal of %s", servers[0].NodeID)
	}
	for _, s := range servers[1:] {
		answer, ok := m.recentAnswer(now, s)
		if !ok {
			return nil, fmt.Sprintf("waiting for an answer from %s", s.NodeID)
		}
		// A pledge to one of the proposed servers is no obstacle: that proposer withdraws when this node, which
		// has a lower id, asks for its pledge.
		if to := answer.PledgedTo; to != nil && !slices.Contains(servers, *to) {
			return nil, fmt.Sprintf("%s has pledged to the proposal of %s", s.NodeID, to.NodeID)
		}
	}
	return servers, ""
}

// describePendingSeeds returns a text with the seeds that have yet to answer, or "". All seeds must
// be asked before a proposal. To bootstrap alone, a node needs an answer from each,
// because no other server's pledge could prevent a second cluster.
func (m *Machine) describePendingSeeds(seeds []string) string {
	var left []string
	for _, address := range seeds {
		answered, asked := m.seedAnswered[address]
		if address != m.cfg.Self.Address && (!asked || m.cfg.Expect == 1 && !answered) {
			left = append(left, address)
		}
	}
	if len(left) == 0 {
		return ""
	}
	slices.Sort(left)
	return "waiting for an answer from the seeds " + strings.Join(left, ", ")
}

// eligibleServers returns this node and the discovered servers that may bootstrap, sorted, or a
// text that says what prevents a proposal.
func (m *Machine) eligibleServers(now time.Time, view View) (servers []Server, waiting string) {
	servers = []Server{m.cfg.Self}
	for _, s := range view.Servers {
		if s.Instance == m.cfg.Self.Instance {
			continue
		}
		if s.NodeID == m.cfg.Self.NodeID {
			return nil, fmt.Sprintf("the server at %s also has the node id %s: give each server its own id", s.Address, s.NodeID)
		}
		answer, ok := m.recentAnswer(now, s)
		switch {
		case ok && answer.Cluster != m.cfg.Cluster:
			return nil, fmt.Sprintf("%s belongs to cluster %q, not %q: check the seeds and --cluster", s.NodeID, answer.Cluster, m.cfg.Cluster)
		case ok && answer.Expect == 0:
			continue
		case ok && answer.Expect != m.cfg.Expect:
			return nil, fmt.Sprintf("%s has --bootstrap-expect %d, this node %d: use the same value on all servers", s.NodeID, answer.Expect, m.cfg.Expect)
		}
		servers = append(servers, s)
	}
	slices.SortFunc(servers, byNode)
	for i := range servers[1:] {
		if servers[i].NodeID == servers[i+1].NodeID {
			return nil, fmt.Sprintf("the servers at %s and %s have the same node id %s: give each server its own id", servers[i].Address, servers[i+1].Address, servers[i].NodeID)
		}
	}
	return servers, ""
}

// recentAnswer returns a server's last answer if it is recent.
func (m *Machine) recentAnswer(now time.Time, s Server) (Answer, bool) {
	h, ok := m.answers[s.NodeID]
	return h.answer, ok && h.answer.From == s && now.Sub(h.receivedAt) <= statusAnswerTTL
}

// Failed records that a request was not answered.
func (m *Machine) Failed(send Send) {
	if send.Request.Kind == KindStatus && !m.seedAnswered[send.To] {
		m.seedAnswered[send.To] = false
	}
}

// Answered handles the answer to a request that Tick returned.
func (m *Machine) Answered(now time.Time, send Send, answer Answer) error {
	if m.storeErr != nil || m.clusterID != "" {
		return m.storeErr
	}
	if send.Request.Kind == KindStatus {
		m.seedAnswered[send.To] = true
	}
	m.answers[answer.From.NodeID] = timedAnswer{answer: answer, receivedAt: now}
	if answer.Cluster == m.cfg.Cluster && (answer.ClusterID != "" || answer.From.NodeID == m.memberAnswer.From.NodeID) {
		m.memberAnswer = answer // this also forgets a node that is no longer a member
	}
	if m.pledge == nil || m.pledge.Decided {
		return nil
	}
	p := m.pledge.Proposal
	switch {
	case answer.Outcome == Pledged && send.Request.Proposal != nil && send.Request.Proposal.Number == p.Number:
		if m.isProposer() && p.hasServer(answer.From) {
			m.pledgedNodes[answer.From.NodeID] = true
			return m.decideIfAllPledged()
		}
	case answer.Outcome == Withdrawn && send.Request.Number == p.Number:
		if !m.isProposer() && answer.From.Instance == p.Proposer.Instance {
			return m.releasePledge()
		}
	}
	return nil
}

// decideIfAllPledged records that this node's proposal is decided, once all servers have pledged.
func (m *Machine) decideIfAllPledged() error {
	p := m.pledge.Proposal
	for _, s := range p.Servers {
		if s != m.cfg.Self && !m.pledgedNodes[s.NodeID] {
			return nil
		}
	}
	if slices.Contains(m.withdrawnNumbers, p.Number) {
		return m.fail(fmt.Errorf("proposal %s was withdrawn and cannot bootstrap: stop this node and delete its file \"pledge\"", p.Number))
	}
	if err := m.savePledge(storedPledge{Proposal: p, Decided: true}); err != nil {
		return err
	}
	m.failedProposals = 0
	m.waiting = "bootstrapping " + joinNodeIDs(p.Servers)
	return nil
}

func joinNodeIDs(servers []Server) string {
	var ids []string
	for _, s := range servers {
		ids = append(ids, s.NodeID)
	}
	return strings.Join(ids, ", ")
}
