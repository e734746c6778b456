package pledge

import (
	"fmt"
	"slices"
)

// Handle answers a request. Changes are durable when it returns. If it returns an error,
// the caller must not answer.
func (m *Machine) Handle(request Request) (Answer, error) {
	if m.storeErr != nil {
		return Answer{}, m.storeErr
	}
	code, text := "", ""
	outcome := Outcome("")
	var err error
	switch {
	case request.Cluster != m.cfg.Cluster:
		code = CodeWrongCluster
		text = fmt.Sprintf("node %s belongs to cluster %q, not %q: check the seeds and --cluster", m.cfg.Self.NodeID, m.cfg.Cluster, request.Cluster)
	case request.Kind == KindStatus:
	case request.Kind == KindAsk && request.Proposal != nil:
		code, text, err = m.handleAsk(request.From, *request.Proposal)
		outcome = Pledged
	case request.Kind == KindRelease:
		code, text, err = m.handleRelease(request.From, request.Number)
		outcome = Released
	case request.Kind == KindQuery:
		outcome = m.handleQuery(request.Number)
	default:
		code, text = CodeInvalid, fmt.Sprintf("node %s does not know requests of kind %q", m.cfg.Self.NodeID, request.Kind)
	}
	if err != nil {
		return Answer{}, err
	}
	if code != "" {
		outcome = Refused
	}
	return m.newAnswer(outcome, code, text), nil
}

func (m *Machine) newAnswer(outcome Outcome, code, text string) Answer {
	a := Answer{
		From: m.cfg.Self, Cluster: m.cfg.Cluster, ClusterID: m.clusterID, Expect: m.cfg.Expect,
		Heartbeat: m.cfg.Heartbeat, Outcome: outcome, Code: code, Text: text,
	}
	if m.pledge != nil {
		to := m.pledge.Proposal.Proposer
		a.PledgedTo = &to
	}
	return a
}

// handleAsk pledges to p, or returns the reason for refusing.
func (m *Machine) handleAsk(from Server, p Proposal) (code, text string, err error) {
	self := m.cfg.Self
	switch {
	case m.clusterID != "":
		return CodeMember, fmt.Sprintf("node %s is a member of cluster id %s: join it", self.NodeID, m.clusterID), nil
	case !p.isValid() || p.Cluster != m.cfg.Cluster || p.Proposer != from || from.Instance == self.Instance:
		return CodeInvalid, "the proposal is invalid", nil
	case p.Expect != m.cfg.Expect:
		return CodeMixedExpect, fmt.Sprintf("node %s has --bootstrap-expect %d, not %d: use the same value on all servers", self.NodeID, m.cfg.Expect, p.Expect), nil
	case !p.hasServer(self):
		return CodeInvalid, fmt.Sprintf("the proposal does not contain node %s with its current instance and address", self.NodeID), nil
	}
	if m.hasPendingProposal() && from.NodeID < self.NodeID {
		if err := m.withdraw(); err != nil {
			return "", "", err
		}
	}
	if m.pledge == nil {
		return "", "", m.savePledge(storedPledge{Proposal: p})
	}
	if !m.pledge.Proposal.equal(p) {
		return CodePledged, fmt.Sprintf("node %s has pledged to the proposal of %s", self.NodeID, m.pledge.Proposal.Proposer.NodeID), nil
	}
	return "", "", nil
}

// handleRelease releases the pledge to a proposal that its proposer has withdrawn.
func (m *Machine) handleRelease(from Server, number string) (code, text string, err error) {
	if m.pledge == nil || m.pledge.Proposal.Number != number {
		return "", "", nil
	}
	if m.isProposer() || from.Instance != m.pledge.Proposal.Proposer.Instance {
		return CodeNotProposer, "only the instance that made a proposal can withdraw it", nil
	}
	return "", "", m.releasePledge()
}

// handleQuery returns the state of a proposal of this instance.
func (m *Machine) handleQuery(number string) Outcome {
	switch {
	case slices.Contains(m.withdrawnNumbers, number):
		return Withdrawn
	case !m.isProposer() || m.pledge.Proposal.Number != number:
		return Unknown
	case m.pledge.Decided:
		return Decided
	}
	return Pending
}
