package digest

import (
	"context"
)

// Preserve snapshots this node's state and compacts its log whenever a comparison finds a new difference
// and this node is in the majority. It runs until ctx ends.
//
// The fault that made n3 differ from n1 and n2 may also have overwritten log entries that n1 and n2 had
// already applied. Without a snapshot, n1 and n2 would replay the wrong entries at their next restart, and
// so would a server that rejoins.
func (c *Comparer) Preserve(ctx context.Context) error {
	preserved := ""
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.newResult:
		}
		switch r := c.Result(); {
		case len(r.Differ) == 0:
			preserved = ""
		case r.describeDifferences() == preserved || !c.inMajority(&r):
		default:
			if err := c.cfg.Consensus.Compact(ctx); err != nil {
				c.cfg.Logger.Warn("cannot preserve the majority's state yet", "error", err)
				continue
			}
			preserved = r.describeDifferences()
			c.cfg.Logger.Info("preserved the majority's state in a snapshot")
		}
	}
}

// inMajority reports whether this node took part in the given comparison, and its state was not found to
// differ.
func (c *Comparer) inMajority(r *Result) bool {
	return c.lastDigestIndex.Load() == r.Index &&
		!containsServer(Server{Instance: c.cfg.Consensus.Instance()})(r.Suspects())
}
