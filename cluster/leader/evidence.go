package leader

import (
	"errors"

	"github.com/holdfast-cluster/holdfast/cluster/internal/standings"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/internal/scoring/guard"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// nodeEvidence gives package reconcile what the leader observes outside the replicated state, such as gossip
// and telemetry. It implements [reconcile.Evidence].
type nodeEvidence struct{ *leadership }

func (e nodeEvidence) Facts() placement.Facts     { return e.Config.Facts() }
func (e nodeEvidence) CutOff(view *fsm.View) bool { return e.slowDetector.CutOff(view) }

func (e nodeEvidence) Gossiping() map[string]bool {
	alive := map[string]bool{}
	for _, m := range e.Gossip.Members() {
		if m.Alive {
			alive[m.Instance] = true
		}
	}
	return alive
}

func (e nodeEvidence) Standings(view *placement.View) placement.Standings {
	if e.replicaStatus.Empty() {
		return nil
	}
	return e.replicaStatus.In(view)
}

// Measured records the per-chain loads that a node has measured, and returns the leader's term.
func (l *Loop) Measured(node placement.NodeID, measured map[placement.ChainID]int64) (term uint64, err error) {
	t := l.currentTerm.Load()
	if t == nil {
		return 0, errors.New("this node does not lead")
	}
	view := t.Consensus.View()
	for id, load := range measured {
		t.reconciler.Loads.Record(view, node, id, load)
	}
	return t.term.Number, nil
}

// Hear stores the status reports ("standings") that a node sends about its database replicas, and wakes the
// leader's loop if they contain news.
func (l *Loop) Hear(r standings.Request) (standings.Answer, error) {
	t := l.currentTerm.Load()
	if t == nil {
		return standings.Answer{}, errors.New("this node does not lead")
	}
	answer, news, err := t.replicaStatus.Hear(&t.Consensus.View().View, t.clock.read(), r)
	if news {
		select {
		case t.replicaStatusChanged <- struct{}{}:
		default:
		}
	}
	return answer, err
}

// Standings returns the replicas' status reports that apply to the current state, or nil if this node does not lead.
func (l *Loop) Standings() placement.Standings {
	if t := l.currentTerm.Load(); t != nil {
		return t.replicaStatus.In(&t.Consensus.View().View)
	}
	return nil
}

// Input returns the scheduler's input for the given view, with the current telemetry, time and scorer. Any node
// can use it to compute what the leader would plan.
func (l *Loop) Input(view *fsm.View) scheduler.Input {
	install := l.cfg.Registry.Installs()
	in := scheduler.Input{
		View: &view.View, Facts: l.cfg.Facts(), Now: l.ClusterTime(view), Config: view.Config,
		Scorer: l.cfg.Registry.Current(),
		Down:   func(n *placement.Node) bool { return l.LastRenewal(n).Down },
	}
	if guard.Needed(in.Scorer) {
		in.Watch = &scoring.Watch{Install: install}
	}
	if t := l.currentTerm.Load(); t != nil {
		in.Now = max(t.clock.read(), view.Now)
		in.Lag = t.reconciler.Lag(view, in.Now)
		in.Unreplicated = t.reconciler.Unreplicated(view)
		in.Pools = t.poolManager.Facts
	}
	return in
}
