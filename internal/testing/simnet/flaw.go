package simnet

import "time"

// Flaw is a defect of a host's link, as streams feel it. The zero value is a sound link.
type Flaw struct {
	Loss float64 // probability that a write must be sent again, up to 0.9
	MTU  int     // a longer write does not arrive, nor does anything after it; 0 = no limit
}

const (
	retransmission = 200 * time.Millisecond
	never          = 1000 * time.Hour
)

// SetFlaw replaces the flaw of a host's link, in both directions. Writes that were too long arrive then.
func (n *Net) SetFlaw(name string, flaw Flaw) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h, now := n.named(name), time.Now()
	h.flaw = flaw
	for _, c := range n.conns {
		for i := range c.in {
			if (c.host == h || c.peer.host == h) && c.in[i].at.Sub(now) > never/2 {
				c.in[i].at = now
				c.sig.wake()
			}
		}
	}
}

// flawDelay returns how much later a write arrives because of flaws.
func (n *Net) flawDelay(from, to *host, size int) (delay time.Duration) {
	if from == to {
		return 0
	}
	for _, f := range []Flaw{from.flaw, to.flaw} {
		if f.MTU > 0 && size > f.MTU {
			return never
		}
		for wait := retransmission; f.Loss > 0 && wait < time.Minute && n.rng.Float64() < f.Loss; wait *= 2 {
			delay += wait
		}
	}
	return delay
}
