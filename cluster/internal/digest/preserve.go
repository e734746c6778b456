package digest

import (
	"context"
)

// Preserve makes the majority's state outlast its log, until ctx ends. A fault that makes replicas
// differ may also have overwritten entries that the majority had applied. Its servers would then
// change sides at a restart, and a server that rejoins would replay the wrong entries. So each of
// them compacts its log once for each finding.
func (c *Comparer) Preserve(ctx context.Context) error {
	preserved := ""
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.told:
		}
		switch r := c.Result(); {
		case len(r.Differ) == 0:
			preserved = ""
		case r.finding() == preserved || !c.inMajority(&r):
		default:
			if err := c.cfg.Consensus.Compact(ctx); err != nil {
				c.cfg.Logger.Warn("cannot preserve the majority's state yet", "error", err)
				continue
			}
			preserved = r.finding()
			c.cfg.Logger.Info("preserved the majority's state in a snapshot")
		}
	}
}

// inMajority reports whether this node took part in the round of a result, and is no suspect.
func (c *Comparer) inMajority(r *Result) bool {
	return c.summed.Load() == r.Index && !has(Server{Instance: c.cfg.Consensus.Instance()})(r.Suspects())
}
