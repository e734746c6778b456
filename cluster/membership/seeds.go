package membership

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/internal/seeds"
	"github.com/holdfast-cluster/holdfast/cluster/pledge"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
)

const (
	checkSeedsAfter = 500 * time.Millisecond // most nodes have joined by then
	checkSeedsEvery = 2 * time.Second
	// queuedChecksSkipped is how many seed checks in a row a node skips while its join is queued at the
	// leader. When many nodes join at once, their checks would otherwise overload the seeds.
	queuedChecksSkipped = 4
)

// JoinStatus says why a node is not in a cluster yet.
type JoinStatus struct {
	Waiting string       // what the node waits for
	Seeds   []SeedStatus // sorted by seed and address
}

// SeedStatus is the last answer from one address of a seed. Its texts do not end with a period.
type SeedStatus struct {
	Seed    string // as configured
	Address string // a resolved address of Seed, or Seed itself if it does not resolve
	Code    string
	Answer  string
	Detail  string // may be ""
	Advice  string
}

// joinProgress is what a node has learned while it tries to enter a cluster.
type joinProgress struct {
	mu          sync.Mutex
	waitReason  string
	lastJoinErr error                              // nil until an attempt to join fails
	seedResults map[string]map[string]seeds.Result // by seed and address
}

func (p *joinProgress) setWaiting(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waitReason = text
}

func (p *joinProgress) setFailure(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastJoinErr = err
}

// setAddresses forgets the results of addresses that a seed no longer has.
func (p *joinProgress) setAddresses(seed string, addresses []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	kept := map[string]seeds.Result{}
	for _, address := range addresses {
		result, ok := p.seedResults[seed][address]
		if !ok {
			result.Code = seeds.Pending
		}
		kept[address] = result
	}
	if p.seedResults == nil {
		p.seedResults = map[string]map[string]seeds.Result{}
	}
	p.seedResults[seed] = kept
}

func (p *joinProgress) setResult(seed, address string, result seeds.Result) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seedResults[seed][address] = result
}

// isQueuedAtLeader reports whether this node seems only to be waiting for the leader to admit it: every
// address of the seed knows a leader, and no attempt to join has failed.
func (p *joinProgress) isQueuedAtLeader(seed string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, result := range p.seedResults[seed] {
		if result.Code != seeds.Joining {
			return false
		}
	}
	return p.lastJoinErr == nil
}

// lastAttempt explains the last attempt to join.
func (p *joinProgress) lastAttempt() seeds.Result {
	p.mu.Lock()
	defer p.mu.Unlock()
	result, refused := seeds.OfRefusal(p.lastJoinErr)
	switch {
	case p.lastJoinErr == nil:
		return seeds.Result{Code: seeds.Joining}
	case refused && result.Code == seeds.NotAdmitted:
		return result
	case refused && !result.Code.Transient(), errors.Is(p.lastJoinErr, errLevelTooLow):
		return seeds.Result{Code: seeds.NotAdmitted, Detail: p.lastJoinErr.Error()}
	case rpc.IsLeaderless(p.lastJoinErr):
		return seeds.Result{Code: seeds.NoLeader}
	}
	return seeds.Result{Code: seeds.Joining, Detail: p.lastJoinErr.Error()}
}

// JoinStatus returns why this node is not in a cluster yet, or nil if it is.
func (m *Member) JoinStatus() *JoinStatus {
	if m.ClusterID() != "" || m.Instance() == "" {
		return nil
	}
	p := &m.joinProgress
	p.mu.Lock()
	defer p.mu.Unlock()
	status := &JoinStatus{Waiting: p.waitReason}
	for _, seed := range slices.Sorted(maps.Keys(p.seedResults)) {
		for _, address := range slices.Sorted(maps.Keys(p.seedResults[seed])) {
			result := p.seedResults[seed][address]
			s := SeedStatus{Seed: seed, Address: address, Code: string(result.Code), Detail: result.Detail}
			s.Answer, s.Advice = result.Code.Words()
			status.Seeds = append(status.Seeds, s)
		}
	}
	return status
}

// watchSeeds records and logs what the seeds answer, until this node is a member or ctx ends. It calls each
// seed separately from the join itself, so that one hanging call does not delay the reports about other
// seeds.
func (m *Member) watchSeeds(ctx context.Context, status pledge.Request) {
	for _, seed := range m.cfg.Seeds {
		m.joinProgress.setAddresses(seed, []string{seed})
	}
	var watchers sync.WaitGroup
	for _, seed := range slices.Compact(slices.Sorted(slices.Values(m.cfg.Seeds))) {
		watchers.Go(func() {
			skipped := 0
			for pause := checkSeedsAfter; wait.Sleep(ctx, pause) && m.ClusterID() == ""; pause = checkSeedsEvery {
				if skipped < queuedChecksSkipped && m.joinProgress.isQueuedAtLeader(seed) {
					skipped++
					continue
				}
				skipped = 0
				m.checkSeed(ctx, seed, status)
			}
		})
	}
	watchers.Wait()
}

// checkSeed asks all addresses of a seed at once.
func (m *Member) checkSeed(ctx context.Context, seed string, status pledge.Request) {
	resolving, cancel := context.WithTimeout(ctx, pledgeTimeout)
	addresses, err := m.cfg.Network.Resolve(resolving, seed)
	cancel()
	if err != nil {
		m.joinProgress.setAddresses(seed, []string{seed})
		m.reportSeed(ctx, seed, seed, seeds.Result{Code: seeds.Unresolved, Detail: err.Error()})
		return
	}
	m.joinProgress.setAddresses(seed, addresses)
	var calls sync.WaitGroup
	for _, address := range addresses {
		calls.Go(func() { m.reportSeed(ctx, seed, address, m.askSeed(ctx, address, status)) })
	}
	calls.Wait()
}

func (m *Member) askSeed(ctx context.Context, address string, status pledge.Request) seeds.Result {
	calling, cancel := context.WithTimeout(ctx, pledgeTimeout)
	defer cancel()
	request := rpc.PledgeRequest{Request: status, Key: m.keyProof()}
	reply, err := rpc.Call[rpc.PledgeAnswer](calling, m.cfg.Port, address, rpc.MethodPledge, request)
	switch {
	case err != nil:
		return seeds.OfFailure(ctx, m.cfg.Network, address, m.cfg.TLS, err)
	case reply.Answer.From.Instance == m.Instance():
		return seeds.Result{Code: seeds.Self}
	case reply.KeyMismatch != "":
		return seeds.Result{Code: seeds.Code(reply.KeyMismatch)}
	case reply.Answer.ClusterID == "":
		return seeds.Result{Code: seeds.NoCluster}
	case reply.Leaderless:
		return seeds.Result{Code: seeds.NoLeader}
	}
	return m.joinProgress.lastAttempt()
}

// reportSeed records an answer. It logs each kind of answer from an address once a minute.
func (m *Member) reportSeed(ctx context.Context, seed, address string, result seeds.Result) {
	if ctx.Err() != nil || m.ClusterID() != "" {
		return
	}
	m.joinProgress.setResult(seed, address, result)
	if !m.cfg.LogNow("seed " + address + " " + string(result.Code)) {
		return
	}
	pairs := []any{"seed", seed, "code", string(result.Code)}
	if address != seed {
		pairs = append(pairs, "address", address)
	}
	if result.Detail != "" {
		pairs = append(pairs, "error", result.Detail)
	}
	log := m.log.Warn
	if result.Code.Transient() && m.Forming() {
		log = m.log.Info
	}
	answer, advice := result.Code.Words()
	log(answer+": "+advice, pairs...)
}
