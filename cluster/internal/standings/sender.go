package standings

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Intervals and timeouts of a sender.
const (
	sendEvery      = 500 * time.Millisecond // between requests that carry progress, or are empty keep-alives
	sendTimeout    = 2 * time.Second
	sendRetryDelay = 50 * time.Millisecond // doubles up to sendEvery
)

// Config is what a [Sender] needs. All fields are required.
type Config struct {
	Node        placement.NodeID
	Incarnation func() placement.Incarnation // of this process
	Send        func(context.Context, Request) (Answer, error)
	// LeaderChanged returns a channel that is closed when the leader or the term may have changed.
	LeaderChanged func() <-chan struct{}
	Logger        hclog.Logger
}

// Sender sends the status reports of this node's replicas to the leader. Urgent changes, which may need the
// leader to act, are sent immediately. Other changes, such as a growing offset, are sent twice a second. A
// node without replicas sends nothing.
type Sender struct {
	cfg  Config
	wake chan struct{} // size 1: an urgent change is waiting

	mu      sync.Mutex
	reports map[placement.ChainID]*placement.Standing
	// The chains whose latest report is unsent. A chain is in at most one of the two sets.
	urgentChains, progressChains map[placement.ChainID]struct{}

	// Only the goroutine of Run uses the fields below.
	lastSent, lastAnswered uint64 // values of Request.Number
}

// NewSender returns a sender without reports. It starts nothing.
func NewSender(cfg Config) *Sender {
	return &Sender{
		cfg: cfg, wake: make(chan struct{}, 1), reports: map[placement.ChainID]*placement.Standing{},
		urgentChains: map[placement.ChainID]struct{}{}, progressChains: map[placement.ChainID]struct{}{},
	}
}

// Tell sets the status report of a copy; nil means that the copy is gone. It never blocks.
func (s *Sender) Tell(chain placement.ChainID, standing *placement.Standing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.reports[chain]
	if s.reports[chain] = standing; standing == nil {
		delete(s.reports, chain)
	}
	if _, urgent := s.urgentChains[chain]; isUrgentChange(old, standing) {
		s.markUrgent(chain)
		chans.Signal(s.wake)
	} else if !urgent && !isUnchanged(old, standing) {
		s.progressChains[chain] = struct{}{}
	}
}

// markUrgent makes a chain part of the next request. The caller holds the lock.
func (s *Sender) markUrgent(chain placement.ChainID) {
	s.urgentChains[chain] = struct{}{}
	delete(s.progressChains, chain)
}

// Run sends until ctx ends.
func (s *Sender) Run(ctx context.Context) error {
	tick := time.NewTicker(sendEvery)
	defer tick.Stop()
	for pause := sendRetryDelay; ctx.Err() == nil; {
		changed, wake, next := s.cfg.LeaderChanged(), s.wake, tick.C
		if s.isIdle() {
			changed, next = nil, nil
		} else if err := s.flush(ctx, changed); err != nil {
			s.cfg.Logger.Debug("cannot send standings to the leader yet", "error", err)
			wake, next, pause = nil, time.After(pause), min(2*pause, sendEvery)
		} else {
			pause = sendRetryDelay
		}
		select {
		case <-ctx.Done():
		case <-changed:
			pause = sendRetryDelay
		case <-wake:
		case <-next:
			s.markProgressUrgent()
		}
	}
	return nil
}

func (s *Sender) isIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.reports)+len(s.urgentChains) == 0
}

func (s *Sender) markProgressUrgent() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for chain := range s.progressChains {
		s.markUrgent(chain)
	}
}

// flush sends all urgent reports, in at least one request. It cancels the call if the leader changes.
func (s *Sender) flush(ctx context.Context, leaderChanged <-chan struct{}) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watching.Go(func() {
		select {
		case <-leaderChanged:
			cancel()
		case <-ctx.Done():
		}
	})
	for more := true; more; {
		s.lastSent++
		r := Request{Node: s.cfg.Node, Incarnation: s.cfg.Incarnation(), Number: s.lastSent, After: s.lastAnswered}
		r.Copies, more = s.takeUrgent(r.After == 0)
		asking, stop := context.WithTimeout(ctx, sendTimeout)
		answer, err := s.cfg.Send(asking, r)
		stop()
		switch {
		case err != nil:
			s.requeue(r.Copies)
			return err
		case answer.Missed:
			s.lastAnswered, more = 0, true
		default:
			s.lastAnswered = r.Number
		}
	}
	return nil
}

// takeUrgent dequeues the urgent reports for one request, and reports whether more are left. If all is set, it
// first marks every report as urgent.
func (s *Sender) takeUrgent(all bool) (list []record, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.wake:
	default:
	}
	if all {
		for chain := range s.reports {
			s.markUrgent(chain)
		}
	}
	bytes := 0
	for chain := range s.urgentChains {
		if bytes > requestBytesMax {
			break
		}
		r := recordOf(chain, s.reports[chain])
		list, bytes = append(list, r), bytes+r.encodedBytesMax()
		delete(s.urgentChains, chain)
	}
	return list, len(s.urgentChains) > 0
}

func (s *Sender) requeue(list []record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range list {
		s.markUrgent(list[i].Chain)
	}
}
