package bench

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// regrantWorst limits the time until all chains of a process that is known to be gone have
// another owner.
const regrantWorst = 2 * time.Second

// succession says how long it took until all chains of a node had another owner, by the times in
// the log.
type succession struct {
	whole time.Duration // from the end of the node's process
	free  time.Duration // of that, the part after the entry that freed the last chain
}

// ownedBy returns the tokens of the chains that a node owns.
func (o *owners) ownedBy(node string) map[string]uint64 {
	owned := map[string]uint64{}
	for i := range o.chains {
		id := string(chainName(i))
		if at, ok := o.dir.Owner(id); ok && at.Node == node {
			owned[id] = at.Token
		}
	}
	return owned
}

// succession waits until every chain has a later owner than the one with the given token. struck is
// when the process of these owners was ended.
func (o *owners) succession(ctx context.Context, struck time.Time, tokens map[string]uint64) (s succession, err error) {
	last, newest := "", uint64(0)
	err = o.until(ctx, "all chains of the node have another owner", func() bool {
		for id, token := range tokens {
			now, ok := o.dir.Owner(id)
			if !ok || now.Token <= token {
				return false
			}
			if now.Token > newest {
				last, newest = id, now.Token
			}
		}
		return true
	})
	if err != nil {
		return s, err
	}
	list, err := o.cluster.Decisions(ctx, client.DecisionFilter{Chain: last, Limit: 100})
	if err != nil {
		return s, err
	}
	granted, freed, err := lastGrant(list.Decisions)
	return succession{whole: granted.Sub(struck), free: granted.Sub(freed)}, err
}

// lastGrant returns when a chain last got an owner, and when the one before had lost it. The list
// is in the order of the history, newest first.
func lastGrant(list []api.Decision) (granted, freed time.Time, err error) {
	i := slices.IndexFunc(list, func(d api.Decision) bool { return d.Kind == "grant" })
	if i >= 0 {
		for _, d := range list[i+1:] {
			if d.Kind == "expire" || d.Kind == "release" {
				return list[i].WallTime, d.WallTime, nil
			}
		}
	}
	return granted, freed, fmt.Errorf("the history does not say when a chain changed its owner: %d records", len(list))
}

// successionFigures returns the longest times until all chains of a node had another owner.
func (c cause) successionFigures(all []succession) []Figure {
	var worst succession
	for _, s := range all {
		worst.whole, worst.free = max(worst.whole, s.whole), max(worst.free, s.free)
	}
	whole := Figure{Key: c.key + "_all_seconds", What: "until all its chains have another owner, worst", Value: worst.whole.Seconds(), Unit: Seconds}
	free := Figure{Key: c.key + "_free_seconds", What: "of that, after its chains were free, worst", Value: worst.free.Seconds(), Unit: Seconds}
	switch c.key {
	case "crash":
		whole.Goal, whole.Limit = AtMost, regrantWorst.Seconds()
	case "lost":
		free.What = "of that, after its lease had expired, worst"
		free.Goal, free.Limit = AtMost, regrantWorst.Seconds()
	}
	return []Figure{whole, free}
}

// settled waits until nothing is left to do: all nodes are alive, and every chain has all copies
// and, if owned, an owner.
func (o *owners) settled(ctx context.Context, owned bool) error {
	if _, err := o.whole(ctx); err != nil {
		return err
	}
	return o.until(ctx, "every chain has its copies, and an owner if it needs one", func() bool {
		s, err := o.all[0].calls.Status(ctx)
		return err == nil && s.Chains.Healthy == s.Chains.Total && (!owned || s.Owned.Total == s.Chains.Total && s.Owned.Vacant == 0)
	})
}
