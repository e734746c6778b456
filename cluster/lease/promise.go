package lease

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Promise returns until when this process certainly owns a chain under a token, by
// Config.Awake, but not later than limit. It returns 0 if the process does not own it. The
// keeper keeps the promise: until then, no other node owns the chain, unless Own returns.
//
// A service in another process cannot be told that its context has ended. It gets promises
// instead, and stops when the last one is over.
func (k *Keeper) Promise(chain placement.ChainID, token placement.Token, limit time.Duration) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := k.calls[chain]
	if c == nil || !c.live || c.token != token {
		return 0
	}
	until := min(limit, k.end)
	if c.asked {
		until = min(until, c.deadline)
	}
	c.promised = max(c.promised, until)
	return until
}

// ask asks a call to yield. If it takes longer than timeout, its context ends, but not before
// the last promise is over.
func (k *Keeper) ask(c *call, timeout time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	deadline := max(k.cfg.Awake()+timeout, c.promised)
	if c.asked {
		c.deadline = min(c.deadline, deadline) // a node that stops has less time
		return
	}
	c.asked, c.deadline = true, deadline
	close(c.yield)
	k.yielding[c] = true
}

// checkYields gives up the chains whose service takes too long to yield, and returns their number. A
// service that fails its health check has only stopTimeout. Once it has missed that, it has no time for
// further chains: the leader asks for a few hundred at a time.
func (k *Keeper) checkYields(now time.Duration) (late int) {
	fails := false
	if k.seen != nil {
		n := k.seen.Node(k.cfg.Node)
		fails = n != nil && n.Condition(placement.ConditionService) != nil
	}
	for c := range k.yielding {
		if fails && k.hangs {
			k.ask(c, 0)
		} else if fails {
			k.ask(c, stopTimeout)
		}
		if now >= c.deadline {
			late += k.giveUp(c)
			delete(k.yielding, c)
		}
	}
	k.hangs = fails && (k.hangs || late > 0)
	return late
}
