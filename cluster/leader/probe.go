package leader

import (
	"context"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times and limits of probes.
const (
	probeEvery   = time.Second
	probeTimeout = time.Second
	probesMax    = 128 // concurrent probes
	// behindMax is how many committed entries a server may lack when it is probed and
	// still count as caught up.
	behindMax = 256
)

// prober probes all members, each about once a second.
type prober struct {
	term     *leadership
	slots    chan struct{}
	inFlight sync.WaitGroup

	mu      sync.Mutex
	probing map[placement.NodeID]bool
}

// probe probes every member, including this node, until ctx ends.
func (t *leadership) probe(ctx context.Context) {
	p := &prober{term: t, slots: make(chan struct{}, probesMax), probing: map[placement.NodeID]bool{}}
	defer p.inFlight.Wait()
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
}

// start probes one node, unless a probe of it is in progress. It waits while too many
// others are.
func (p *prober) start(ctx context.Context, n *placement.Node) {
	p.mu.Lock()
	inProgress := p.probing[n.ID]
	p.probing[n.ID] = true
	p.mu.Unlock()
	if inProgress {
		return
	}
	select {
	case p.slots <- struct{}{}:
	case <-ctx.Done():
		return
	}
	p.inFlight.Go(func() {
		p.probeNode(ctx, n)
		<-p.slots
		p.mu.Lock()
		delete(p.probing, n.ID)
		p.mu.Unlock()
	})
}

// probeNode probes a node and records the result.
func (p *prober) probeNode(ctx context.Context, n *placement.Node) {
	t := p.term
	committed := t.term.CommitIndex()
	_, clamps := t.clock.readClamps()
	asking, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	index, err := t.Probe(asking, n)
	if ctx.Err() != nil {
		return // the term has ended
	}
	now, after := t.clock.readClamps()
	switch {
	case err == nil:
		t.health.succeeded(n.ID, n.Incarnation, after, index, index+behindMax < committed, time.Now())
		t.Metrics.Probe(true)
	case after != clamps:
		return // this process was paused during the probe, so the failure is no evidence
	default:
		t.health.failed(n.ID, n.Incarnation, now, after, err)
		t.Metrics.Probe(false)
	}
	select {
	case t.observationsChanged <- struct{}{}:
	default:
	}
}
