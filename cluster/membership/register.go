package membership

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Intervals, timeouts and limits of registration.
const (
	viewCheckInterval = 100 * time.Millisecond // minimum between two checks of a changing view
	joinTimeout       = 5 * time.Second        // for one call
	joinAddressesMax  = 3                      // addresses tried in one attempt while no leader is known
)

// registration is what the leader has assigned to this process when it registered.
type registration struct {
	incarnation placement.Incarnation
	index       uint64 // views from this index on include the incarnation
}

// registrationState holds the latest registration of this process, and notifies waiters of changes.
type registrationState struct {
	changed wait.Notifier
	mu      sync.Mutex
	last    registration
}

func (e *registrationState) set(to registration) {
	e.mu.Lock()
	e.last = to
	e.mu.Unlock()
	e.changed.Notify()
}

func (e *registrationState) get() registration {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.last
}

// Incarnation returns the incarnation of this process, or 0 until it is known. The local
// view may learn it later.
func (m *Member) Incarnation() placement.Incarnation { return m.registration.get().incarnation }

// Enrolled returns a channel that is closed when the incarnation changes.
func (m *Member) Enrolled() <-chan struct{} { return m.registration.changed.Next() }

// joinRequest returns the join request of this process.
func (m *Member) joinRequest() rpc.JoinRequest {
	a := m.announcement()
	a.Instance = m.Instance()
	a.Process = m.processID
	a.Ended = m.cfg.Ended()
	a.FailedStop = m.failedStop.Load()
	a.SetAddresses(m.addresses())
	req := rpc.JoinRequest{Announce: a, ListedIn: m.listedLineage(), Key: m.keyProof(), ReadsLevel: true}
	if a.NeedsQuotaLevel() {
		req.Announce, req.Whole = *a.AtLevel(placement.QuotaLevel - 1), &a
	}
	return req
}

// isRegistered reports whether the view lists this process with its current addresses, and with as much of
// its description as the feature level can store. If the view is older than the leader's answer, the entry
// has not been applied here yet, and the process counts as registered.
func (m *Member) isRegistered(view *fsm.View) bool {
	own := m.registration.get()
	if own.incarnation == 0 {
		return false
	}
	if view.Index < own.index || m.hasLeft.Load() {
		return true
	}
	self := view.Node(m.cfg.Announce.Node)
	return self != nil && self.Instance == m.Instance() && self.Incarnation == own.incarnation && self.Addresses == m.addresses() &&
		m.isSizeRecorded(self, view.FeatureLevel) &&
		(view.FeatureLevel < placement.GoalsLevel || m.cfg.Announce.AtLevel(view.FeatureLevel).RecordedIn(self))
}

// Enrol registers this process with the leader, which commits the node's description and assigns an
// incarnation. Until ctx ends, Enrol registers again whenever the replicated state does not describe the
// process correctly, such as after a restore or a [Member.Resize].
func (m *Member) Enrol(ctx context.Context) error {
	select {
	case <-m.joined:
	case <-ctx.Done():
		return nil
	}
	var attempts joinAttempts
	failures := 0                                // failures since the leader last changed
	prefixed := m.cfg.Announce.HasPrefixedKeys() // cleared once the message below is logged
	for {
		view, leaders := m.cfg.Consensus.View(), m.cfg.Consensus.LeaderChanged()
		if m.isRegistered(view) {
			attempts.failures, failures = 0, 0
			if prefixed && view.Index >= m.registration.get().index && view.FeatureLevel < placement.QuotaLevel {
				m.log.Info("keys with a prefix wait for a higher feature level", "level", view.FeatureLevel, "needed", placement.QuotaLevel)
				prefixed = false
			}
			if m.awaitChange(ctx, view) {
				continue
			}
			if ctx.Err() != nil {
				return nil
			}
		}
		answer, err := m.askToJoin(ctx)
		if m.endIfRemoved(ctx, err) {
			<-ctx.Done()
			return nil
		}
		if err == nil {
			m.log.Info("enrolled", "incarnation", answer.Incarnation)
			m.cfg.Admitted(answer.Incarnation)
			m.registration.set(registration{answer.Incarnation, answer.Index})
			continue
		}
		attempts.recordFailure()
		m.logNotJoined(attempts, err)
		failures++
		timer := time.NewTimer(wait.Backoff(failures))
		select {
		case <-ctx.Done():
			timer.Stop()
			return nil
		case <-timer.C:
		case <-leaders:
			timer.Stop()
			failures = 0
			wait.Sleep(ctx, time.Duration(rand.Int64N(int64(20*time.Millisecond))))
		}
	}
}

// awaitChange waits for a newer view or a call of Resize. It returns false if ctx ends, or if this node is
// drained and knows no leader. A drained node may have been removed without hearing of it, so the caller
// must then ask whether it is still a member.
func (m *Member) awaitChange(ctx context.Context, view *fsm.View) bool {
	var check <-chan time.Time
	if self := view.Node(m.cfg.Announce.Node); self != nil && self.Process == m.processID {
		m.listedInLineage.Store(view.Lineage)
		if self.Eligibility == placement.Drained {
			check = time.After(removalCheckEvery)
		}
	}
	select {
	case <-ctx.Done():
		return false
	case <-m.resized:
		return true
	case <-check:
		return m.cfg.Consensus.Leader() != nil
	case <-view.Next():
		wait.Sleep(ctx, viewCheckInterval)
		return true
	}
}

// joinAttempts counts consecutive failures to join.
type joinAttempts struct {
	failures       int
	firstFailureAt time.Time // time of the first failure
}

func (a *joinAttempts) recordFailure() {
	if a.failures++; a.failures == 1 {
		a.firstFailureAt = time.Now()
	}
}

// logNotJoined logs a failure to join. A cluster that is forming or electing a leader
// admits nobody for a moment, so this becomes a warning only if it lasts. A refusal is a
// warning at once. Repeated warnings are throttled.
func (m *Member) logNotJoined(a joinAttempts, err error) {
	about := "enrolment"
	if refused, ok := errors.AsType[*rpc.RefusedError](err); ok {
		about = err.Error()
		if refused.Code == placement.Unsupported || refused.Code == rpc.CodeCopied { // permanent for this build or directory
			m.expel(m.explainLevelLimit(err, refused))
		}
	} else if time.Since(a.firstFailureAt) < FormingFor {
		m.log.Debug("not admitted yet", "attempts", a.failures, "error", err)
		return
	}
	if m.cfg.LogNow(about) {
		m.log.Warn("the cluster has not admitted this node yet", "attempts", a.failures, "error", err)
	}
}

// askToJoin asks the leader, or a node that may know it, to admit this process.
func (m *Member) askToJoin(ctx context.Context) (rpc.JoinAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	if m.cfg.Consensus.IsLeader() || m.cfg.Consensus.Leader() != nil {
		answer, err := rpc.AskLeader(ctx, m.cfg.Port, m.cfg.Consensus, rpc.MethodJoin, m.joinRequest(), m.admitSelf)
		return m.checkLevel(answer, err)
	}
	err := m.cfg.Consensus.NotLeader()
	for _, addr := range m.pickJoinAddresses(ctx) {
		if m.dialTimesOut(ctx, addr) {
			continue // waiting for this address would leave no time for the others
		}
		var answer rpc.JoinAnswer
		if answer, err = m.joinVia(ctx, addr); err == nil {
			return answer, nil
		}
	}
	return rpc.JoinAnswer{}, err
}

// dialTimesOut reports whether a connection to addr times out, as opposed to being refused.
func (m *Member) dialTimesOut(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, oldAddressTimeout)
	defer cancel()
	conn, err := m.cfg.Port.Dial(ctx, transport.KindRPC, addr)
	if err == nil {
		conn.Close()
	}
	return err != nil && ctx.Err() != nil
}

// joinVia sends the join request to addr. If the node there names another leader, joinVia follows that hint once.
func (m *Member) joinVia(ctx context.Context, addr string) (rpc.JoinAnswer, error) {
	method := m.joinMethod()
	answer, err := rpc.Call[rpc.JoinAnswer](ctx, m.cfg.Port, addr, method, m.joinRequest())
	if hint := rpc.LeaderHint(err); hint != "" && hint != addr {
		answer, err = rpc.Call[rpc.JoinAnswer](ctx, m.cfg.Port, hint, method, m.joinRequest())
		return m.checkLevel(answer, rpc.DecodeLeaderError(explainOlderBuild(method, err), hint))
	}
	return m.checkLevel(answer, rpc.DecodeError(explainOlderBuild(method, err)))
}

// pickJoinAddresses returns a few random addresses of other members.
func (m *Member) pickJoinAddresses(ctx context.Context) []string {
	all := m.seedAddresses(ctx)
	m.cfg.Consensus.View().Nodes.Ascend("", func(_ placement.NodeID, node *placement.Node) bool {
		all = append(all, node.Addresses.Node)
		return true
	})
	for _, g := range m.cfg.Gossiped() {
		all = append(all, g.Meta.Node)
	}
	own := m.cfg.Port.AdvertiseAddr()
	slices.Sort(all)
	all = slices.DeleteFunc(slices.Compact(all), func(a string) bool { return a == "" || a == own })
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:min(len(all), joinAddressesMax)]
}

// seedAddresses resolves the seeds. A name that does not resolve is returned as it is.
func (m *Member) seedAddresses(ctx context.Context) []string {
	var all []string
	for _, seed := range m.cfg.Seeds {
		addresses, err := m.cfg.Network.Resolve(ctx, seed)
		if err != nil || len(addresses) == 0 {
			addresses = []string{seed}
		}
		all = append(all, addresses...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}
