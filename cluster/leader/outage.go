package leader

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/internal/verdict"
	"github.com/holdfast-cluster/holdfast/transport"
)

// stragglerWait is how long a leader waits for the remaining voters once a majority has answered. The wait is
// short, because the first term after an outage often ends soon, and the outage must be recorded before that.
const stragglerWait = 200 * time.Millisecond

// leaderContacts records when this node was probed by leaders, so that a new leader can tell how long the cluster had
// none. The log cannot tell, because an idle leader writes nothing.
type leaderContacts struct {
	mu                sync.Mutex
	term              uint64
	lastProbe         time.Time // the last probe of any leader
	resumedAt         time.Time // when probes resumed after a silence in this term; zero = no silence
	lastLeaderSeen    time.Time // the last probe that proved a leader alive; see recordProbe
	earlierLeaderSeen time.Time // lastLeaderSeen before this term's first probe
}

// recordProbe records the arrival of a probe. After a silence, probes prove that there is a leader only if they
// continue for a while: a process that was suspended still sends and receives a few probes of a term that is
// over.
func (c *leaderContacts) recordProbe(term uint64, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case term > c.term:
		c.term = term
		c.earlierLeaderSeen = c.lastLeaderSeen
		c.resumedAt = time.Time{}
	case now.Sub(c.lastProbe) > verdict.OutageMin:
		c.resumedAt = now
	}
	c.lastProbe = now
	if term == c.term && now.Sub(c.resumedAt) >= verdict.OutageMin {
		c.lastLeaderSeen = now
	}
}

// lastBeforeTerm returns when a leader of an earlier term was last heard, or zero.
func (c *leaderContacts) lastBeforeTerm(term uint64) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.term < term {
		return c.lastLeaderSeen
	}
	return c.earlierLeaderSeen
}

// LastProbed returns when a leader last probed this node, or zero.
func (l *Loop) LastProbed() time.Time {
	l.leaderContacts.mu.Lock()
	defer l.leaderContacts.mu.Unlock()
	return l.leaderContacts.lastProbe
}

// AnswerContact tells a new leader when this node last heard an earlier one.
func (l *Loop) AnswerContact(
	_ context.Context, _ transport.Identity, asked rpc.ContactRequest,
) (rpc.ContactAnswer, error) {
	at := l.leaderContacts.lastBeforeTerm(asked.Term)
	if at.IsZero() {
		return rpc.ContactAnswer{}, nil
	}
	return rpc.ContactAnswer{Heard: true, Ago: time.Since(at)}, nil
}

// recordOutage adds an outage to the history if the cluster had no leader for a while before this term. heard is
// when this node last heard a leader. The other voters are asked too, because this node alone may have been
// stopped or cut off.
func (t *leadership) recordOutage(ctx context.Context, heard time.Time) {
	elected := t.term.Elected
	if elected.Sub(heard) >= verdict.OutageMin {
		heard = t.lastLeaderContact(ctx, heard)
	}
	if ops := verdict.Outage(t.Node, heard, elected, time.Now()); ops != nil {
		// After a failure, the history lacks the outage, and a copy may be kept for longer than necessary.
		_, _ = t.propose(ctx, "time without a leader", consensus.Fence{}, ops...)
	}
}

// lastLeaderContact asks the other voters when they last heard an earlier leader. It returns the latest of
// their times and this node's own, or zero if none has heard a leader.
func (t *leadership) lastLeaderContact(ctx context.Context, own time.Time) time.Time {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	servers := t.voters()
	var answers atomic.Int64
	times := make([]time.Time, len(servers))
	var calls sync.WaitGroup
	for i, s := range servers {
		if string(s.ID) == t.Consensus.Instance() {
			continue
		}
		calls.Go(func() {
			answer, err := t.Contact(ctx, string(s.ID), rpc.ContactRequest{Term: t.term.Number})
			if err == nil && answer.Heard {
				times[i] = time.Now().Add(-answer.Ago)
			}
			if err == nil && int(answers.Add(1)) == len(servers)/2 { // a majority, with this node
				time.AfterFunc(stragglerWait, cancel)
			}
		})
	}
	calls.Wait()
	return slices.MaxFunc(append([]time.Time{own}, times...), time.Time.Compare)
}
