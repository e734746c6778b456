package bench

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

const (
	meanwhileBytes = 3000
	meanwhileGap   = 200 * time.Millisecond // between two uploads
	meanwhileLimit = 200 * time.Millisecond // for one
)

// uploadDuring runs work. Until that returns, it uploads contents to new chains, at least one, and
// then reports how long each took.
func (p *processes) uploadDuring(ctx context.Context, copies int, r *Report, work func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	worked := make(chan error, 1)
	go func() { worked <- work(ctx) }()
	var seconds []float64
	for n := 0; n == 0 || len(worked) == 0; n++ {
		took, err := timed(func() error { return p.all[n%len(p.all)].putNew(ctx, fmt.Sprintf("u%d", n), copies) })
		if err == nil {
			err = sleep.For(ctx, meanwhileGap)
		}
		if err != nil {
			cancel()
			return cmp.Or(err, <-worked)
		}
		seconds = append(seconds, took.Seconds())
	}
	if err := <-worked; err != nil {
		return err
	}
	r.add(
		Figure{
			Key: "meanwhile_median_seconds", What: fmt.Sprintf("an upload to a new chain, median of %d", len(seconds)),
			Value: median(seconds), Unit: Seconds, Goal: AtMost, Limit: meanwhileLimit.Seconds(),
		},
		Figure{Key: "meanwhile_max_seconds", What: "the slowest of them", Value: slices.Max(seconds), Unit: Seconds},
	)
	return nil
}

// putNew creates a chain and stores a small content in it.
func (one *process) putNew(ctx context.Context, chain string, copies int) error {
	if _, err := one.patient.PutChain(ctx, chain, api.Spec{Desired: &copies}); err != nil {
		return err
	}
	return one.put(ctx, chain, make([]byte, meanwhileBytes))
}
