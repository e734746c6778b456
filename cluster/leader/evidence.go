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

// evidence implements [reconcile.Evidence].
type evidence struct{ *leadership }

func (e evidence) Facts() placement.Facts     { return e.Config.Facts() }
func (e evidence) CutOff(view *fsm.View) bool { return e.slowDetector.CutOff(view) }

func (e evidence) Gossiping() map[string]bool {
	alive := map[string]bool{}
	for _, m := range e.Gossip.Members() {
		if m.Alive {
			alive[m.Instance] = true
		}
	}
	return alive
}

func (e evidence) Standings(view *placement.View) placement.Standings {
	if e.replicaStatus.Empty() {
		return nil
	}
	return e.replicaStatus.In(view)
}

// Measured stores the loads of chains on a node, and returns the leader's term.
func (l *Loop) Measured(node placement.NodeID, measured map[placement.ChainID]int64) (term uint64, err error) {
	t := l.current.Load()
	if t == nil {
		return 0, errors.New("this node does not lead")
	}
	view := t.Consensus.View()
	for id, load := range measured {
		t.leader.Loads.Record(view, node, id, load)
	}
	return t.term.Number, nil
}

// Hear stores the status reports ("standings") that a node sends about its database replicas, and wakes the
// leader's loop if they contain news.
func (l *Loop) Hear(r standings.Request) (standings.Answer, error) {
	t := l.current.Load()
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
	if t := l.current.Load(); t != nil {
		return t.replicaStatus.In(&t.Consensus.View().View)
	}
	return nil
}

// Input returns the current input of a scheduler pass over the view. Any node can use it
// to compute what the leader would plan.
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
	if t := l.current.Load(); t != nil {
		in.Now = max(t.clock.read(), view.Now)
		in.Lag = t.leader.Lag(view, in.Now)
		in.Unreplicated = t.leader.Unreplicated(view)
		in.Pools = t.poolManager.Facts
	}
	return in
}
