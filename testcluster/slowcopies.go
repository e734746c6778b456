package testcluster

import (
	"context"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// slowRunner wraps a Runner so that new copies take longer; see [Options].CopyTime. It implements all optional
// interfaces of a Runner. Where the wrapped Runner lacks one, it falls back as holder.Loop would.
type slowRunner struct {
	holder.Runner
	pullDelay time.Duration
}

// Pull implements [holder.Runner]. It reports progress, so that the move does not count as stuck.
func (r slowRunner) Pull(ctx context.Context, a holder.Assignment) error {
	held, err := r.HeldOf(ctx, a.Chain)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(held, func(c holder.Copy) bool { return c.SHA256 == a.SHA256() }) {
		return r.Runner.Pull(ctx, a)
	}
	for waited := time.Duration(0); waited < r.pullDelay; waited += time.Second {
		if a.Progress != nil {
			a.Progress(waited.Milliseconds(), r.pullDelay.Milliseconds())
		}
		if err := sleep.For(ctx, min(time.Second, r.pullDelay-waited)); err != nil {
			return err
		}
	}
	return r.Runner.Pull(ctx, a)
}

// HeldOf implements [holder.Lister].
func (r slowRunner) HeldOf(ctx context.Context, chain placement.ChainID) ([]holder.Copy, error) {
	if lister, ok := r.Runner.(holder.Lister); ok {
		return lister.HeldOf(ctx, chain)
	}
	all, err := r.Held(ctx)
	return slices.DeleteFunc(slices.Clone(all), func(c holder.Copy) bool { return c.Chain != chain }), err
}

// Lost implements [holder.Watcher].
func (r slowRunner) Lost() <-chan struct{} {
	if watcher, ok := r.Runner.(holder.Watcher); ok {
		return watcher.Lost()
	}
	return nil
}

// Prove implements [holder.Prover].
func (r slowRunner) Prove(ctx context.Context, c holder.Copy, successor placement.Source) error {
	if prover, ok := r.Runner.(holder.Prover); ok {
		return prover.Prove(ctx, c, successor)
	}
	return nil
}
