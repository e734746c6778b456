package supervise

import (
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times at the end of a promise. An answer is valid until the margin begins. Then the program has
// most of the margin to confirm that it has stopped, and the supervisor has the rest to kill it.
const (
	marginParts = 8 // of a lease
	marginMax   = time.Second
	killParts   = 5           // of the margin
	pauseMin    = time.Second // between two checks, from which the agent counts as paused
)

// claim says that a process may be acting for a chain: an answer has allowed that, and the
// process has not confirmed since that it has stopped. It outlasts the call of Own.
type claim struct {
	by       *process
	until    time.Duration // when the promise is over
	unlisted uint64        // revision of a desk's first answer that no longer listed the chain; 0 = none
}

// claims has what is needed to kill a program in time, and to say why.
type claims struct {
	open  map[api.OwnedChain]*claim
	alarm func(at time.Duration) // sets when the program is killed, 0 = never; nil = none runs

	ticked  time.Duration // when the desk last checked
	resumed time.Duration // when it last did so after a pause
}

// tick records that the agent runs.
func (c *claims) tick(now time.Duration) {
	if c.ticked != 0 && now-c.ticked >= pauseMin {
		c.resumed = now
	}
	c.ticked = now
}

// first returns the claim whose promise ends first, or nil.
func (c *claims) first() (first *claim) {
	for _, one := range c.open {
		if first == nil || one.until < first.until {
			first = one
		}
	}
	return first
}

// Told reports whether the program has a valid answer that lists a chain with this token.
func (d *Desk) Told(chain placement.ChainID, token placement.Token) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.claims.open[api.OwnedChain{Chain: string(chain), Token: token}]
	return c != nil && c.by == d.asking && c.unlisted == 0 && d.cfg.Awake() < c.until-d.margin()
}

// validUntil returns when the process that asks needs another answer.
func (d *Desk) validUntil() time.Duration {
	until := d.asking.until
	for _, c := range d.claims.open {
		if c.by == d.asking {
			until = min(until, c.until)
		}
	}
	return until - d.margin()
}

// claim records an answer, before it is sent. If a chain is no longer listed, the answer gets a
// revision of its own, by which the next question shows that it has arrived.
func (d *Desk) claim(listed []api.Owned, until time.Duration) {
	still := make(map[*claim]bool, len(listed))
	for _, o := range listed {
		key := api.OwnedChain{Chain: o.Chain, Token: o.Token}
		c := d.claims.open[key]
		if c == nil {
			c = &claim{by: d.asking}
			d.claims.open[key] = c
		}
		c.until, c.unlisted, still[c] = max(c.until, until), 0, true
	}
	before := d.revision
	for _, c := range d.claims.open {
		if c.by == d.asking && !still[c] && c.unlisted == 0 {
			if d.revision == before {
				d.update(0)
			}
			c.unlisted = d.revision
		}
	}
	d.arm()
}

// confirm ends the claims of the process that asks for the chains that it has released, and for those
// that an answer which it has got no longer listed. A process without revisions has got every answer.
func (d *Desk) confirm(released []api.OwnedChain, since uint64) {
	for _, key := range released {
		if c := d.claims.open[key]; c != nil && c.by == d.asking {
			delete(d.claims.open, key)
		}
	}
	for key, c := range d.claims.open {
		if c.by == d.asking && c.unlisted != 0 && (since == 0 || since >= c.unlisted) {
			delete(d.claims.open, key)
		}
	}
	d.arm()
}

// overdue implements client.
func (d *Desk) overdue() (why string, chains int) {
	return d.blame(func(first *claim) string {
		if first.unlisted != 0 {
			return "it was told to stop acting for a chain, and has not asked again to confirm that"
		}
		return "it owns chains and has stopped asking for them"
	})
}
