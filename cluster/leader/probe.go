package leader

import (
	"context"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/internal/verdict"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times and limits of probes.
const (
	probeEvery   = time.Second
	probeTimeout = verdict.ProbeTimeout
	// caughtUpMaxLag is how many committed entries a server may lack when it is probed and still count as caught
	// up.
	caughtUpMaxLag = 256
)

// prober probes all members, each about once a second.
type prober struct {
	probe    func(context.Context, *placement.Node)
	inFlight sync.WaitGroup

	mu      sync.Mutex
	probing map[placement.NodeID]bool
}

// runProbes probes every member, including this node, until ctx ends.
func (t *leadership) runProbes(ctx context.Context) {
	p := &prober{probe: t.probeNode, probing: map[placement.NodeID]bool{}}
	for ctx.Err() == nil {
		began := time.Now()
		var due []*placement.Node
		t.Consensus.View().Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
			if n.State != placement.NodeLeft {
				due = append(due, n)
			}
			return true
		})
		for _, n := range due {
			p.start(ctx, n)
		}
		wait.Sleep(ctx, probeEvery-time.Since(began))
	}
	p.inFlight.Wait()
}

// start probes a node in the background, unless that node's last probe is still running. The number of concurrent
// probes has no limit: silent nodes would occupy all slots, and delay the probes of healthy nodes.
func (p *prober) start(ctx context.Context, n *placement.Node) {
	p.mu.Lock()
	inProgress := p.probing[n.ID]
	p.probing[n.ID] = true
	p.mu.Unlock()
	if inProgress {
		return
	}
	p.inFlight.Go(func() {
		p.probe(ctx, n)
		p.mu.Lock()
		delete(p.probing, n.ID)
		p.mu.Unlock()
	})
}

// probeNode probes a node and records the result.
func (t *leadership) probeNode(ctx context.Context, n *placement.Node) {
	committed := t.term.CommitIndex()
	began := t.clock.read()
	asking, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	index, err := t.Probe(asking, n)
	if ctx.Err() != nil {
		return // the term has ended
	}
	if err == nil {
		caughtUp := index+caughtUpMaxLag >= committed
		t.reconciler.Probes.Succeeded(n, reconcile.Progress{Index: index, Answered: time.Now(), CaughtUp: caughtUp})
	} else {
		why, replied := describeProbeFailure(t.Consensus.AddressOf(n.Instance), err)
		counts := t.reconciler.Probes.Failed(n, began, why, !replied)
		if !counts {
			return
		}
	}
	t.Metrics.Probe(err == nil)
	// A repeated success of a healthy node changes nothing, so do not wake the loop. The leader's probe of itself
	// does wake it, so that probing a healthy cluster causes one round instead of one per node.
	if n.ID != t.Node && n.State == placement.NodeAlive && t.reconciler.Probes.Of(n).Successes > 1 {
		return
	}
	select {
	case t.observationsChanged <- struct{}{}:
	default:
	}
}

// Progress returns the last log index that a node has reported to the leader, and how
// long ago. It is known only on the leader, once the node has answered a probe.
func (l *Loop) Progress(node *placement.Node) (index uint64, ago time.Duration, known bool) {
	t := l.currentTerm.Load()
	if t == nil {
		return 0, 0, false
	}
	seen := t.reconciler.Probes.Of(node)
	if seen.Answered.IsZero() {
		return 0, 0, false
	}
	return seen.Index, time.Since(seen.Answered), true
}
