package pledge

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Intervals and timeouts of the protocol.
const (
	roundEvery         = 500 * time.Millisecond // between two rounds of requests
	joinIntervalMax    = 2 * time.Second        // the longest such interval for a node that only joins
	statusAnswerTTL    = 5 * time.Second        // how long the answer to a status request is used
	withdrawAfter      = 10 * time.Second       // a proposal that still lacks pledges is withdrawn; plus jitter
	withdrawJitter     = 5 * time.Second        // upper limit of the jitter
	proposalBackoffMax = time.Minute            // between two proposals of one node
)

// withdrawnKeptMax limits how many numbers of withdrawn proposals are kept. A node withdraws at most one
// proposal in ten seconds, so nobody still asks about a number that is dropped.
const withdrawnKeptMax = 1024

// Store stores a node's pledge, and the numbers of the proposals that it has withdrawn. A nil error means
// that the change is durable. *datadir.Dir implements it.
type Store interface {
	Pledge() (record json.RawMessage, ok bool, err error)
	SetPledge(record json.RawMessage) error
	ClearPledge() error
	Withdrawn() ([]string, error)
	SetWithdrawn(numbers []string) error
}

// Config configures a Machine.
type Config struct {
	Self      Server
	Cluster   string        // name of the cluster
	ClusterID string        // set if the node is already a member
	Expect    int           // servers to bootstrap with: 1, 3 or 5; 0 = join only
	Heartbeat time.Duration // the shortest heartbeat timeout that this node can sustain
	// NewID returns a globally unique id.
	NewID func() string
	// Jitter returns a random duration in [0, limit).
	Jitter func(limit time.Duration) time.Duration
}

// View is this node's knowledge of the other servers.
type View struct {
	Servers []Server // discovered live servers; may include this one
	Seeds   []string // addresses of all seeds, including unresolved names
}

// storedPledge is the stored form of a pledge.
type storedPledge struct {
	Proposal Proposal `json:"proposal"`
	Decided  bool     `json:"decided,omitempty"` // all servers have pledged to this node's own proposal
}

type timedAnswer struct {
	answer     Answer
	receivedAt time.Time
}

// Machine is one node's part in the agreement on the first configuration.
type Machine struct {
	cfg              Config
	store            Store
	pledge           *storedPledge // nil = not pledged
	withdrawnNumbers []string      // numbers of the proposals that this instance withdrew, oldest first
	clusterID        string
	storeErr         error // first error of the store, which ends the Machine

	roundsSent       int       // rounds of requests sent so far
	nextRoundAt      time.Time // when the next round is due
	withdrawAt       time.Time // when this node withdraws its proposal; zero = not set yet
	noProposalBefore time.Time // no new proposal before this time
	failedProposals  int       // consecutive proposals that missed their deadline
	pledgedNodes     map[string]bool
	answers          map[string]timedAnswer // by node id
	seedAnswered     map[string]bool        // by address; false = asked in vain, absent = not asked yet
	outbox           []Send
	memberAnswer     Answer // last answer of a member of the cluster
	waiting          string
}

// New returns a Machine that continues from the stored state.
func New(cfg Config, store Store) (*Machine, error) {
	m := &Machine{
		cfg: cfg, store: store, clusterID: cfg.ClusterID,
		pledgedNodes: map[string]bool{}, answers: map[string]timedAnswer{}, seedAnswered: map[string]bool{},
		waiting: "starting",
	}
	var err error
	if m.withdrawnNumbers, err = store.Withdrawn(); err != nil {
		return nil, fmt.Errorf("bootstrap: %w", err)
	}
	raw, ok, err := store.Pledge()
	if err != nil {
		return nil, fmt.Errorf("bootstrap: %w", err)
	}
	if !ok {
		return m, nil
	}
	m.pledge = &storedPledge{}
	if err := json.Unmarshal(raw, m.pledge); err != nil || !m.pledge.Proposal.isValid() {
		return nil, errors.New("bootstrap: the file \"pledge\" is invalid: if this node was never part of a cluster, delete the file and start again")
	}
	switch {
	case m.clusterID != "", m.isProposer() && slices.Contains(m.withdrawnNumbers, m.pledge.Proposal.Number):
		err = m.releasePledge() // a crash came before the pledge was cleared
	case m.isProposer() && !m.pledge.Decided && !m.pledge.Proposal.hasServer(cfg.Self):
		err = m.withdraw() // this node's address has changed
	}
	return m, err
}

// Decided returns this node's proposal once all its servers have pledged. The caller must then bootstrap
// raft, store the cluster id and call Joined.
func (m *Machine) Decided() (Proposal, bool) {
	if m.pledge == nil || !m.pledge.Decided {
		return Proposal{}, false
	}
	return m.pledge.Proposal, true
}

// Pledge returns the proposal that the node has pledged to.
func (m *Machine) Pledge() (Proposal, bool) {
	if m.pledge == nil {
		return Proposal{}, false
	}
	return m.pledge.Proposal, true
}

// Member returns the last answer of a member of the cluster, if there is one. A node without a pledge
// should join through that member.
func (m *Machine) Member() (Answer, bool) { return m.memberAnswer, m.memberAnswer.ClusterID != "" }

// Waiting returns one line that describes what the node is waiting for.
func (m *Machine) Waiting() string { return m.waiting }

// Joined must be called when the node has become a member of the cluster and this is on
// disk. From then on, the Machine only answers requests.
func (m *Machine) Joined(clusterID string) error {
	if m.storeErr != nil {
		return m.storeErr
	}
	if m.pledge != nil && m.pledge.Proposal.ClusterID != clusterID {
		return fmt.Errorf("node %s has pledged to form cluster %s and cannot join cluster %s", m.cfg.Self.NodeID, m.pledge.Proposal.ClusterID, clusterID)
	}
	m.clusterID = clusterID
	m.waiting = "member"
	if m.pledge == nil {
		return nil
	}
	return m.releasePledge()
}

// Tick returns the requests to send now. It must be called a few times a second.
func (m *Machine) Tick(now time.Time, view View) ([]Send, error) {
	if m.storeErr != nil || m.clusterID != "" {
		return nil, m.storeErr
	}
	if m.hasPendingProposal() && m.withdrawAt.IsZero() {
		m.withdrawAt = now.Add(withdrawAfter + m.cfg.Jitter(withdrawJitter))
	}
	_, exists := m.Member()
	if m.hasPendingProposal() && (exists || !now.Before(m.withdrawAt)) {
		m.failedProposals++
		m.noProposalBefore = now.Add(m.backoff())
		if err := m.withdraw(); err != nil {
			return nil, err
		}
	}
	sends := m.outbox
	m.outbox = nil
	if now.Before(m.nextRoundAt) {
		return sends, nil
	}
	m.nextRoundAt = now.Add(m.roundInterval())
	m.roundsSent++
	if m.pledge == nil {
		if err := m.propose(now, view); err != nil {
			return nil, err
		}
	}
	return append(sends, m.roundRequests(view)...), nil
}

// roundInterval returns the time until the next round. Many nodes may wait for one cluster, so
// those that only join ask less and less often.
func (m *Machine) roundInterval() time.Duration {
	if m.cfg.Expect > 0 {
		return roundEvery
	}
	return min(roundEvery<<min(m.roundsSent/2, 10), joinIntervalMax)
}

// backoff returns the pause after a withdrawal: 1 s, doubled after each further one, plus
// jitter.
func (m *Machine) backoff() time.Duration {
	pause := min(time.Second<<min(m.failedProposals-1, 10), proposalBackoffMax)
	return pause + m.cfg.Jitter(pause)
}

// roundRequests returns the requests of one round.
func (m *Machine) roundRequests(view View) []Send {
	switch {
	case m.pledge == nil:
		return m.statusRequests(view)
	case m.pledge.Decided:
		return nil
	case m.isProposer():
		return m.pledgeRequests()
	}
	p := m.pledge.Proposal
	m.waiting = fmt.Sprintf("pledged to the proposal of %s; if that node's data directory is lost, stop this node and delete its file \"pledge\"", p.Proposer.NodeID)
	query := m.newRequest(KindQuery)
	query.Number = p.Number
	return []Send{{To: p.Proposer.Address, Instance: p.Proposer.Instance, Request: query}}
}

func (m *Machine) statusRequests(view View) []Send {
	addresses := slices.Clone(view.Seeds)
	for _, s := range view.Servers {
		addresses = append(addresses, s.Address)
	}
	slices.Sort(addresses)
	var sends []Send
	for _, address := range slices.Compact(addresses) {
		if address != m.cfg.Self.Address {
			sends = append(sends, Send{To: address, Request: m.newRequest(KindStatus)})
		}
	}
	return sends
}

func (m *Machine) pledgeRequests() []Send {
	p := m.pledge.Proposal
	var sends []Send
	var missing []string
	for _, s := range p.Servers {
		if s != m.cfg.Self && !m.pledgedNodes[s.NodeID] {
			ask := m.newRequest(KindAsk)
			ask.Proposal = &p
			sends = append(sends, Send{To: s.Address, Instance: s.Instance, Request: ask})
			missing = append(missing, s.NodeID)
		}
	}
	m.waiting = "waiting for the pledges of " + strings.Join(missing, ", ")
	return sends
}

func (m *Machine) newRequest(kind Kind) Request {
	return Request{Kind: kind, From: m.cfg.Self, Cluster: m.cfg.Cluster, Expect: m.cfg.Expect}
}

// isProposer reports whether this instance made the proposal that it pledged to.
func (m *Machine) isProposer() bool {
	return m.pledge != nil && m.pledge.Proposal.Proposer.Instance == m.cfg.Self.Instance
}

// hasPendingProposal reports whether this instance has an undecided proposal.
func (m *Machine) hasPendingProposal() bool { return m.isProposer() && !m.pledge.Decided }

func (m *Machine) savePledge(r storedPledge) error {
	raw, err := json.Marshal(r)
	if err == nil {
		err = m.store.SetPledge(raw)
	}
	if err != nil {
		return m.fail(err)
	}
	m.pledge = &r
	return nil
}

func (m *Machine) releasePledge() error {
	if err := m.store.ClearPledge(); err != nil {
		return m.fail(err)
	}
	m.pledge = nil
	m.pledgedNodes = map[string]bool{}
	m.withdrawAt = time.Time{}
	return nil
}

// withdraw records that this node's proposal will never bootstrap, and then releases the
// pledges to it, starting with its own.
func (m *Machine) withdraw() error {
	p := m.pledge.Proposal
	numbers := append(slices.Clone(m.withdrawnNumbers), p.Number)
	if len(numbers) > withdrawnKeptMax {
		numbers = numbers[len(numbers)-withdrawnKeptMax:]
	}
	if err := m.store.SetWithdrawn(numbers); err != nil {
		return m.fail(err)
	}
	m.withdrawnNumbers = numbers
	for _, s := range p.Servers {
		if s.Instance != m.cfg.Self.Instance {
			release := m.newRequest(KindRelease)
			release.Number = p.Number
			m.outbox = append(m.outbox, Send{To: s.Address, Instance: s.Instance, Request: release})
		}
	}
	return m.releasePledge()
}

// fail records an error of the store, which ends the Machine.
func (m *Machine) fail(err error) error {
	m.storeErr = fmt.Errorf("bootstrap: %w", err)
	return m.storeErr
}
