package bench

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"runtime"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// Work of the cluster during Load.
const (
	loadContents = 4                // chains that get new content repeatedly
	loadSize     = 8 << 20          // size of a content
	loadPause    = 2 * time.Second  // between two uploads
	loadSay      = 30 * time.Second // between two progress messages
)

// Load keeps all processors busy for cfg.Load while a cluster of processes serves writes and
// copies contents. It counts the elections. Since nothing fails, there should be none.
func Load(ctx context.Context, cfg FailoverConfig) (_ *Report, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	p, err := startProcesses(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer p.close()
	for n := range loadContents {
		if _, err := p.all[0].patient.PutChain(ctx, loadChain(n), api.Spec{}); err != nil {
			return nil, err
		}
	}
	writing := startPulse(ctx, writersOf(p.all))
	defer writing.stop()
	if err := writing.beats(ctx); err != nil {
		return nil, err
	}
	before := p.tally(ctx)
	loaded, stop := context.WithTimeout(ctx, cfg.Load)
	defer stop()
	var working sync.WaitGroup
	for range runtime.NumCPU() {
		working.Go(func() { keepBusy(loaded) })
	}
	puts := 0
	var refused error
	working.Go(func() { puts, refused = p.putContents(loaded) })
	worst := p.watch(loaded, before)
	writing.stop()
	stop()
	working.Wait()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if puts == 0 && refused != nil {
		return nil, fmt.Errorf("no content could be put meanwhile: %w", refused)
	}
	after := p.tally(ctx)
	return loadReport(cfg, before, after, max(worst, after.lag), len(writing.writes), puts), nil
}

func loadReport(cfg FailoverConfig, before, after tally, lag float64, writes, puts int) *Report {
	r := new(Report)
	elections, handed := after.elections-before.elections, after.handed-before.handed
	r.add(
		Figure{Key: "load_seconds", What: "all processors busy for", Value: cfg.Load.Seconds(), Unit: Seconds},
		Figure{Key: "false_elections", What: "elections that nobody asked for", Value: max(elections-handed, 0)},
		Figure{Key: "elections", What: "elections", Value: elections},
		Figure{Key: "hand_overs", What: "leadership handed over", Value: handed},
		Figure{Key: "terms", What: "terms that went by", Value: after.term - before.term},
		Figure{Key: "heartbeat_before_seconds", What: "heartbeat timeout at the start", Value: before.heartbeat, Unit: Seconds},
		Figure{Key: "heartbeat_seconds", What: "heartbeat timeout at the end", Value: after.heartbeat, Unit: Seconds},
		Figure{Key: "worst_lag_seconds", What: "latest that a timer fired", Value: lag, Unit: Seconds},
		Figure{Key: "worst_write_seconds", What: "longest stable write, lately", Value: after.write, Unit: Seconds},
		Figure{Key: "writes", What: "writes answered", Value: float64(writes)},
		Figure{Key: "contents", What: "contents put meanwhile", Value: float64(puts)},
		Figure{Key: "write_delay_seconds", What: "simulated length of a stable write", Value: cfg.WriteDelay.Seconds(), Unit: Seconds},
	)
	r.note("As many threads as there are processors spin at normal priority beside the agents. There should be no election that nobody asked for.")
	return r
}

// keepBusy keeps one thread busy until ctx ends.
func keepBusy(ctx context.Context) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for n := 0; ; n++ {
		if n%(1<<20) == 0 && ctx.Err() != nil {
			return
		}
	}
}

// tally sums up the metrics of all nodes.
type tally struct {
	elections, handed float64 // totals
	term              float64 // maximum
	heartbeat         float64 // maximum, in seconds
	lag, write        float64 // maxima, in seconds
}

func (p *processes) tally(ctx context.Context) tally {
	var t tally
	for _, one := range p.all {
		m := one.scrape(ctx)
		number := func(name string) float64 {
			if v := m.value("holdfast_" + name); !math.IsNaN(v) {
				return v
			}
			return 0
		}
		t.elections += number("elections_won_total")
		t.handed += number("hand_overs_total")
		t.term = max(t.term, number("raft_term"))
		t.heartbeat = max(t.heartbeat, number("heartbeat_seconds"))
		t.lag = max(t.lag, number("worst_lag_seconds"))
		t.write = max(t.write, number("worst_write_seconds"))
	}
	return t
}

// watch reports progress until ctx ends, and returns the worst lag.
func (p *processes) watch(ctx context.Context, before tally) (worst float64) {
	ticker := time.NewTicker(loadSay)
	defer ticker.Stop()
	for began := time.Now(); ; {
		select {
		case <-ctx.Done():
			return worst
		case <-ticker.C:
		}
		now := p.tally(ctx)
		if ctx.Err() != nil {
			return worst // the metrics are incomplete
		}
		worst = max(worst, now.lag)
		p.cfg.progress("after %v: %v elections, %v of them asked for, heartbeat timeout %v, worst lag %v", time.Since(began).Round(time.Second),
			now.elections-before.elections, now.handed-before.handed, Seconds.format(now.heartbeat), Seconds.format(worst))
	}
}

// putContents uploads one content after another until ctx ends, and takes a snapshot after
// each. It continues after errors, and returns the last one that the end of ctx did not cause.
func (p *processes) putContents(ctx context.Context) (puts int, refused error) {
	data := make([]byte, loadSize)
	for n := 0; ctx.Err() == nil; n++ {
		data[0], data[1] = byte(n), byte(n>>8)
		through := p.all[n%len(p.all)].calls
		_, err := through.PutContent(ctx, loadChain(n%loadContents), bytes.NewReader(data), loadSize, client.Because("benchmark"))
		switch {
		case err == nil:
			puts++
		case ctx.Err() == nil:
			refused = err
		}
		if saved, err := through.Snapshot(ctx); err == nil {
			_, _ = io.Copy(io.Discard, saved) // only the work matters
			saved.Close()
		}
		select {
		case <-ctx.Done():
		case <-time.After(loadPause):
		}
	}
	return puts, refused
}

func loadChain(n int) string { return fmt.Sprintf("load-%d", n) }
