package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// PreferenceCharge is the penalty for a node or worker that satisfies none of a chain's Spec.Prefer, in
// multiples of the mean utilization. It is 2 so that preferences still win if all chains prefer the same
// half of the nodes, which then carry twice the mean.
const PreferenceCharge = 2

const oldLeasesMessage = "the state was restored, and the leases of earlier workers may still run"

// MayGrant checks whether the replicated state allows a worker to become the owner of the chain. It does not
// check the worker's lease, which only the leader knows. w is nil if the worker's session has ended.
func (v *View) MayGrant(c *Chain, w *Worker) Verdict {
	switch {
	case w == nil:
		return Refuse(UnknownSession, "the session of the worker has ended")
	case w.Pool != c.Spec.Pool:
		return Refuse(IneligibleTarget, "chain %s does not belong to pool %s", c.ID, w.Pool)
	case w.Stopping:
		return Refuse(IneligibleTarget, "worker %s is stopping", w.Node())
	case v.PoolsHeld:
		return Refuse(RestoreGuard, oldLeasesMessage)
	case c.Quarantined(v.Now):
		return Refuse(Cooling, "%s", whyQuarantined(c))
	}
	p := v.Pool(w.Pool)
	if why := p.WhyStarting(v.MembersOf(p.ID).Workers.Len()); why != "" {
		return Refuse(NoWorker, "%s", why)
	}
	owns := v.ChainsOf(w)
	if p.Brake.Engaged(v.Now) && owns >= p.Brake.ChainsMax {
		return Refuse(OverCapacity, "worker %s owns %d chains, and the brake of its pool allows %d",
			w.Node(), owns, p.Brake.ChainsMax)
	}
	if b := w.grantBlocker(p, c, owns); b.code != Accepted {
		return Refuse(b.code, "worker %s %s", w.Node(), b)
	}
	return Verdict{}
}

// ChainsOf returns how many chains a worker owns, also those that it is giving back.
func (v *View) ChainsOf(w *Worker) int {
	if v.Leases == nil {
		return 0
	}
	lease, _ := v.Leases.Get(w.ID)
	return lease.Chains
}

// OpenWorkers counts a pool's workers, leaving out those that a hold or a condition bars from getting
// chains (see [Worker.Open]).
func (v *View) OpenWorkers(pool PoolID) int {
	members := v.MembersOf(pool)
	open := members.Workers.Len()
	members.Troubled.Ascend(0, func(id Incarnation, _ struct{}) bool {
		if !v.Worker(id).Open() {
			open--
		}
		return true
	})
	return open
}

// Open reports whether the worker may get chains at all. It does not check the worker's limit of chains.
func (w *Worker) Open() bool { return w.anyChainBlocker().code == Accepted }

func (w *Worker) anyChainBlocker() blocker {
	switch {
	case w.Stopping:
		return blocker{IneligibleTarget, "is stopping", ""}
	case w.Eligibility != "":
		return blocker{IneligibleTarget, "is %s", string(w.Eligibility)}
	case w.Condition(WorkerNotReady) != nil:
		return blocker{IneligibleTarget, "is not ready", ""}
	}
	return blocker{}
}

// grantBlocker returns why the worker may not get the chain. owns is the number of chains that the worker has now.
func (w *Worker) grantBlocker(p *Pool, c *Chain, owns int) blocker {
	if b := w.anyChainBlocker(); b.code != Accepted {
		return b
	}
	if expr := w.Unmet(c.Spec.Require); expr != "" {
		return blocker{IneligibleTarget, "does not satisfy %q", expr}
	}
	if limit := p.ChainsMaxOf(w); limit > 0 && owns >= limit {
		return blocker{OverCapacity, "has its maximum of chains", ""}
	}
	return blocker{}
}

// ChainsMaxOf returns how many chains a worker of the pool may own; 0 = no limit.
func (p *Pool) ChainsMaxOf(w *Worker) int {
	if w.ChainsMax > 0 || p.Settings == nil {
		return w.ChainsMax
	}
	return p.Settings.WorkerChainsMax
}

// WhyStarting returns a message if the pool still waits for its minimum number of workers before it assigns
// chains. Otherwise it returns "".
func (p *Pool) WhyStarting(workers int) string {
	if !p.Starting || workers >= p.Policy().WorkersMin {
		return ""
	}
	return fmt.Sprintf("pool %s waits until %d workers can take chains, and has %d",
		p.ID, p.Policy().WorkersMin, workers)
}

func whyQuarantined(c *Chain) string {
	return fmt.Sprintf("chain %s is quarantined: %s", c.ID, c.Quarantine.Error)
}

// mayOwnInPool is [View.MayOwn] for a chain of a pool.
func (v *View) mayOwnInPool(c *Chain, node NodeID) Verdict {
	w := v.WorkerAt(node)
	if w == nil {
		return Refuse(UnknownNode, "%.80s is no worker of pool %s; to list them: holdfast pool show %[2]s", node, c.Spec.Pool)
	}
	return v.MayGrant(c, w)
}

// whyVacantInPool is [View.WhyVacant] for a chain of a pool.
func (v *View) whyVacantInPool(c *Chain) string {
	p := v.Pool(c.Spec.Pool)
	workers := v.MembersOf(c.Spec.Pool).Workers.Len()
	switch {
	case v.PoolsHeld:
		return oldLeasesMessage
	case c.Quarantined(v.Now):
		return "it is quarantined: " + c.Quarantine.Error
	case workers == 0:
		return fmt.Sprintf("pool %s has no worker", c.Spec.Pool)
	case p.Brake.Engaged(v.Now):
		return fmt.Sprintf("many workers of pool %s fell silent, so its brake allows each of the others %d chains",
			p.ID, p.Brake.ChainsMax)
	}
	if p.Starting {
		workers = v.OpenWorkers(p.ID)
	}
	return cmp.Or(p.WhyStarting(workers), v.WhyNoWorker(c), "a new owner is being chosen")
}

// workersExaminedMax limits how many workers WhyNoWorker examines, because a listing may call it for every chain.
const workersExaminedMax = 500

// WhyNoWorker returns why no worker of the pool, other than the present owner, can get the chain. It returns
// "" if some worker can, or if the pool has no other worker. The chain need not exist yet.
func (v *View) WhyNoWorker(c *Chain) string {
	p, o := v.Pool(c.Spec.Pool), v.Owner(c.ID)
	var blockers []blocker
	var counts []int
	examined, gaveUp, fits := 0, "", false
	v.MembersOf(c.Spec.Pool).Workers.Ascend(0, func(id Incarnation, _ struct{}) bool {
		if !o.Vacant() && o.Incarnation == id {
			return true
		}
		w := v.Worker(id)
		if b := w.grantBlocker(p, c, v.ChainsOf(w)); b.code != Accepted {
			if !slices.Contains(blockers, b) {
				blockers = append(blockers, b)
				counts = append(counts, 0)
			}
			counts[slices.Index(blockers, b)]++
		} else if backoff := o.BackedOff(w.Node(), v.Now); backoff != nil {
			gaveUp = fmt.Sprintf("worker %s gave it up %s", backoff.Node, formatRepeatCount(backoff.Failures))
		} else {
			fits = true
		}
		examined++
		return !fits && examined < workersExaminedMax
	})
	switch {
	case fits:
		return ""
	case gaveUp != "" || len(blockers) == 0:
		return gaveUp
	case len(blockers) == 1 && blockers[0].format == "is stopping":
		return fmt.Sprintf("all workers of pool %s are stopping", p.ID)
	}
	parts := make([]string, len(blockers))
	for i, b := range blockers {
		parts[i] = fmt.Sprintf("each of %d %s", counts[i], b)
		switch counts[i] {
		case 1:
			parts[i] = "one " + b.String()
		case examined:
			parts[i] = "each " + b.String()
		}
	}
	if examined == workersExaminedMax {
		return fmt.Sprintf("it fits on none of the %d oldest workers: %s", examined, strings.Join(parts, "; "))
	}
	return "it fits on no worker: " + strings.Join(parts, "; ")
}
