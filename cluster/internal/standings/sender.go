package standings

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of a sender.
const (
	sendEvery   = 500 * time.Millisecond // progress, or else a sign of life
	sendTimeout = 2 * time.Second
	sendRetry   = 50 * time.Millisecond // doubles up to sendEvery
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

// Sender makes the leader know the standings of this node's copies. News go at once, and progress twice
// a second. Without a copy, it sends nothing.
type Sender struct {
	cfg   Config
	hurry chan struct{} // size 1: there are news

	mu     sync.Mutex
	copies map[placement.ChainID]*placement.Standing
	// The leader does not know the present standing of these chains. Each is in at most one of the two.
	urgent, progress map[placement.ChainID]struct{}

	// These belong to Run.
	number, answered uint64 // of the last request, and of the last one that the leader has stored
}

// NewSender returns a sender without standings. It starts nothing.
func NewSender(cfg Config) *Sender {
	return &Sender{
		cfg: cfg, hurry: make(chan struct{}, 1), copies: map[placement.ChainID]*placement.Standing{},
		urgent: map[placement.ChainID]struct{}{}, progress: map[placement.ChainID]struct{}{},
	}
}

// Tell sets the standing of a copy; nil = it is gone. It never blocks.
func (s *Sender) Tell(chain placement.ChainID, standing *placement.Standing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.copies[chain]
	if s.copies[chain] = standing; standing == nil {
		delete(s.copies, chain)
	}
	if _, urgent := s.urgent[chain]; news(old, standing) {
		s.hasten(chain)
		chans.Signal(s.hurry)
	} else if !urgent && !same(old, standing) {
		s.progress[chain] = struct{}{}
	}
}

// hasten makes a chain part of the next request. The caller holds the lock.
func (s *Sender) hasten(chain placement.ChainID) {
	s.urgent[chain] = struct{}{}
	delete(s.progress, chain)
}

// Run sends until ctx ends.
func (s *Sender) Run(ctx context.Context) error {
	tick := time.NewTicker(sendEvery)
	defer tick.Stop()
	for pause := sendRetry; ctx.Err() == nil; {
		changed, hurry, next := s.cfg.LeaderChanged(), s.hurry, tick.C
		if s.idle() {
			changed, next = nil, nil
		} else if err := s.flush(ctx, changed); err != nil {
			s.cfg.Logger.Debug("cannot send standings to the leader yet", "error", err)
			hurry, next, pause = nil, time.After(pause), min(2*pause, sendEvery)
		} else {
			pause = sendRetry
		}
		select {
		case <-ctx.Done():
		case <-changed:
			pause = sendRetry
		case <-hurry:
		case <-next:
			s.hastenProgress()
		}
	}
	return nil
}

func (s *Sender) idle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.copies)+len(s.urgent) == 0
}

func (s *Sender) hastenProgress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for chain := range s.progress {
		s.hasten(chain)
	}
}

// flush sends all that is urgent, in at least one request. It does not wait for a leader that has been replaced.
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
		s.number++
		r := Request{Node: s.cfg.Node, Incarnation: s.cfg.Incarnation(), Number: s.number, After: s.answered}
		r.Copies, more = s.take(r.After == 0)
		asking, stop := context.WithTimeout(ctx, sendTimeout)
		answer, err := s.cfg.Send(asking, r)
		stop()
		switch {
		case err != nil:
			s.putBack(r.Copies)
			return err
		case answer.Missed:
			s.answered, more = 0, true
		default:
			s.answered = r.Number
		}
	}
	return nil
}

// take returns urgent standings for one request, and whether some are left. With all, every standing is urgent.
func (s *Sender) take(all bool) (list []record, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.hurry:
	default:
	}
	if all {
		for chain := range s.copies {
			s.hasten(chain)
		}
	}
	bytes := 0
	for chain := range s.urgent {
		if bytes > requestBytes {
			break
		}
		r := recordOf(chain, s.copies[chain])
		list, bytes = append(list, r), bytes+r.bytes()
		delete(s.urgent, chain)
	}
	return list, len(s.urgent) > 0
}

func (s *Sender) putBack(list []record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range list {
		s.hasten(list[i].Chain)
	}
}
