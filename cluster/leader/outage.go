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

// stragglerWait is how long a leader waits for other voters once a majority has answered. The first term
// after an outage is often short.
const stragglerWait = 200 * time.Millisecond

// contacts records when this node was probed by leaders, so that a new leader can tell how long the cluster had
// none. The log cannot tell, because an idle leader writes nothing.
type contacts struct {
	mu                 sync.Mutex
	term               uint64
	lastProbe          time.Time // the last probe of any leader
	resumedAt          time.Time // when probes resumed after a silence in this term; zero = no silence
	last               time.Time // the last probe that proved that there was a leader; see add
	lastOfEarlierTerms time.Time // the value of last when this term's first probe arrived
}

// add records the arrival of a probe. After a silence, probes prove that there is a leader only if they continue
// for a while: a process that was suspended still sends and receives a few probes of a term that is over.
func (c *contacts) add(term uint64, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case term > c.term:
		c.term = term
		c.lastOfEarlierTerms = c.last
		c.resumedAt = time.Time{}
	case now.Sub(c.lastProbe) > verdict.OutageMin:
		c.resumedAt = now
	}
	c.lastProbe = now
	if term == c.term && now.Sub(c.resumedAt) >= verdict.OutageMin {
		c.last = now
	}
}

// lastBeforeTerm returns when a leader of an earlier term was last heard, or zero.
func (c *contacts) lastBeforeTerm(term uint64) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.term < term {
		return c.last
	}
	return c.lastOfEarlierTerms
}

// LastProbed returns when a leader last probed this node, or zero.
func (l *Loop) LastProbed() time.Time {
	l.contacts.mu.Lock()
	defer l.contacts.mu.Unlock()
	return l.contacts.lastProbe
}

// AnswerContact tells a new leader when this node last heard an earlier one.
func (l *Loop) AnswerContact(
	_ context.Context, _ transport.Identity, asked rpc.ContactRequest,
) (rpc.ContactAnswer, error) {
	at := l.contacts.lastBeforeTerm(asked.Term)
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
		heard = t.lastContact(ctx, heard)
	}
	if ops := verdict.Outage(t.Node, heard, elected, time.Now()); ops != nil {
		_, _ = t.propose(ctx, "time without a leader", consensus.Fence{}, ops...) // a failure affects only the history
	}
}

// lastContact asks the other voters when they last heard an earlier leader. It returns the latest of their times
// and this node's own, or zero if none has heard a leader.
func (t *leadership) lastContact(ctx context.Context, own time.Time) time.Time {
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
