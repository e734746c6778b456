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

// contacts records when the probes of leaders arrive. An idle log does not show how long a leader led.
type contacts struct {
	mu      sync.Mutex
	term    uint64
	newest  time.Time // the last probe of any leader
	resumed time.Time // the first probe of term after a silence
	last    time.Time // the last probe of term that counts
	earlier time.Time // the same of the terms before
}

// add records a probe. After a silence, probes count only if they go on: a process that was suspended
// sends and receives some of a term that is over.
func (c *contacts) add(term uint64, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case term > c.term:
		c.term = term
		c.earlier = c.last
		c.resumed = time.Time{}
	case now.Sub(c.newest) > verdict.OutageMin:
		c.resumed = now
	}
	c.newest = now
	if term == c.term && now.Sub(c.resumed) >= verdict.OutageMin {
		c.last = now
	}
}

// before returns when a leader of an earlier term was last heard, or zero.
func (c *contacts) before(term uint64) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.term < term {
		return c.last
	}
	return c.earlier
}

// LastProbed returns when a leader last probed this node, or zero.
func (l *Loop) LastProbed() time.Time {
	l.contacts.mu.Lock()
	defer l.contacts.mu.Unlock()
	return l.contacts.newest
}

// AnswerContact tells a new leader when this node last heard an earlier one.
func (l *Loop) AnswerContact(
	_ context.Context, _ transport.Identity, asked rpc.ContactRequest,
) (rpc.ContactAnswer, error) {
	at := l.contacts.before(asked.Term)
	if at.IsZero() {
		return rpc.ContactAnswer{}, nil
	}
	return rpc.ContactAnswer{Heard: true, Ago: time.Since(at)}, nil
}

// recordOutage adds the time before this term to the history, if nobody led for long. heard is when this
// node last heard a leader. That alone proves no outage: it may have been stopped or cut off.
func (t *leadership) recordOutage(ctx context.Context, heard time.Time) {
	elected := t.term.Elected
	if elected.Sub(heard) >= verdict.OutageMin {
		heard = t.lastContact(ctx, heard)
	}
	if ops := verdict.Outage(t.Node, heard, elected, time.Now()); ops != nil {
		_, _ = t.propose(ctx, "time without a leader", consensus.Fence{}, ops...) // only the history would lack it
	}
}

// lastContact returns when any voter that answers last heard an earlier leader, or zero.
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
