package leader

import (
	"context"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/internal/verdict"
)

// RaiseLevel raises the feature level to what every server supports (docs/internals/rules.md#s19). It does
// nothing if the given term has ended. The caller must hold the term's lock, so that no server with an older
// build can join concurrently.
func (l *Loop) RaiseLevel(ctx context.Context, locked *consensus.Term) {
	if t := l.currentTerm.Load(); t != nil && t.term == locked {
		t.raiseFeatureLevel(ctx)
	}
}

func (t *leadership) raiseFeatureLevel(ctx context.Context) {
	view := t.Consensus.View()
	raise := verdict.RaiseLevel(view, t.servers())
	if raise == nil {
		return
	}
	t.Logger.Info("every server supports a higher feature level: raising it",
		"from", view.FeatureLevel, "to", raise.Level)
	results, err := t.propose(ctx, "feature level", t.term.Fence(view), t.newOp("every server supports it", raise))
	if err == nil && !results[0].OK() {
		t.Logger.Info("cannot raise the feature level", "results", results)
	}
}
