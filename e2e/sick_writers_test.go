//go:build e2e && linux

package e2e

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	sickPause  = 200 * time.Millisecond // between two writes of a client
	sickResend = time.Second            // without an answer; the earlier request goes on
	sickRetry  = 50 * time.Millisecond  // after an error
)

// sickWriter is a client that makes one write after the other, through the healthy machines in turn.
type sickWriter struct {
	name  string
	write func(ctx context.Context, through int) error
	next  int // counts the requests

	mu     sync.Mutex
	writes []timedWrite
}

// timedWrite lasts from the first request to the first acknowledgement.
type timedWrite struct{ began, ended time.Time } // ended is zero until then

// run writes until ctx ends.
func (w *sickWriter) run(ctx context.Context, nodes int) {
	for pause := sickPause * time.Duration(w.next) / sickTenants; ; pause = sickPause {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		w.mu.Lock()
		w.writes = append(w.writes, timedWrite{began: time.Now()})
		w.mu.Unlock()
		if !w.insist(ctx, nodes) {
			return
		}
		w.mu.Lock()
		w.writes[len(w.writes)-1].ended = time.Now()
		w.mu.Unlock()
	}
}

// insist sends requests until one is acknowledged, and returns false if ctx ends first.
func (w *sickWriter) insist(ctx context.Context, nodes int) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers, timer := make(chan error), time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			timer.Reset(sickResend)
			w.next++
			through := 2 + w.next%(nodes-1)
			go func() {
				select {
				case answers <- w.write(ctx, through):
				case <-ctx.Done():
				}
			}()
		case err := <-answers:
			if err == nil {
				return true
			}
			timer.Reset(sickRetry)
		case <-ctx.Done():
			return false
		}
	}
}

// writeTimes returns the sorted durations of the writes that were in progress in a period, and the
// longest time of one that had not ended by then.
func writeTimes(writers []*sickWriter, from, to time.Time) (all []time.Duration, open time.Duration) {
	for _, w := range writers {
		w.mu.Lock()
		for _, x := range w.writes {
			switch {
			case x.began.After(to):
			case x.ended.IsZero() || x.ended.After(to):
				all, open = append(all, to.Sub(x.began)), max(open, to.Sub(x.began))
			case x.ended.After(from):
				all = append(all, x.ended.Sub(x.began))
			}
		}
		w.mu.Unlock()
	}
	slices.Sort(all)
	return all, open
}

// longestWrite returns the longest time for which one of the writers could not write.
func longestWrite(writers []*sickWriter, from, to time.Time) string {
	all, open := writeTimes(writers, from, to)
	switch {
	case len(all) == 0:
		return "-"
	case open == all[len(all)-1]:
		return fmt.Sprintf("> %.1f s", open.Seconds())
	}
	return fmt.Sprintf("%.2f s", all[len(all)-1].Seconds())
}

// p90Of returns the time that nine of ten writes take at most.
func p90Of(writers []*sickWriter, from, to time.Time) string {
	all, _ := writeTimes(writers, from, to)
	if len(all) == 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f ms", all[len(all)*9/10].Seconds()*1000)
}
