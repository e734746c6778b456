package bench

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/internal/sys/volume"
)

// PlaceConfig configures [Place] and [Repair].
type PlaceConfig struct {
	Setup

	Chains int
	Copies int   // of each chain
	Nodes  int   // number of processes
	Size   int64 // bytes of each content; 0 = the chains stay empty
	Loses  bool  // a node is lost, as in Repair

	Meanwhile bool // another client uploads to new chains while the others are placed
}

// Limits at the default sizes.
const (
	placeLimit  = 2 * time.Second  // 10,000 empty chains of two copies
	repairLimit = 10 * time.Second // 10,000 copies of 4 KiB
)

// Times and sizes of placing.
const (
	placeBatch    = 1000 // chains per request
	placeCallers  = 64   // clients that upload at the same time
	placePoll     = 20 * time.Millisecond
	placePatience = 30 * time.Minute
	placeWithin   = time.Minute     // for a content to find its holders
	repairDelay   = 5 * time.Second // if shorter, nodes that answer late on a busy machine lose their copies too
	rawLength     = time.Second     // of the disk measurement
)

// DefaultPlace returns the sizes to which the limits apply.
func DefaultPlace() PlaceConfig { return PlaceConfig{Chains: 10_000, Copies: 2, Nodes: 5} }

// Validate returns an error for the first field that is out of range. It begins with the name
// of the command-line flag.
func (c PlaceConfig) Validate() error {
	switch {
	case c.Chains < 1 || c.Chains > ChainsMax:
		return fmt.Errorf("chains: %d is not within 1..%d", c.Chains, ChainsMax)
	case c.Nodes < FailoverNodesMin || c.Nodes > FailoverNodesMax:
		return fmt.Errorf("nodes: %d is not within %d..%d", c.Nodes, FailoverNodesMin, FailoverNodesMax)
	case c.Loses && c.Copies < 2:
		return errors.New("copies: a lost copy can only be made again from another one: use at least 2")
	case c.Copies < 1:
		return fmt.Errorf("copies: %d is less than 1", c.Copies)
	case c.Copies >= c.Nodes:
		return fmt.Errorf("copies: %d copies need more than %d nodes: raise --nodes", c.Copies, c.Nodes)
	case c.Size < 0 || c.Size > SizeMax:
		return fmt.Errorf("size: must be within 0..%d GiB", SizeMax>>30)
	}
	return nil
}

// Place measures the time from the creation of chains until all of them are healthy.
func Place(ctx context.Context, cfg PlaceConfig) (*Report, error) {
	p, err := cfg.start(ctx)
	if err != nil {
		return nil, err
	}
	defer p.close()
	r := new(Report)
	return r, p.fill(ctx, cfg, r)
}

func (c PlaceConfig) start(ctx context.Context) (*processes, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	c.warnOfRoom()
	return startProcesses(ctx, FailoverConfig{Setup: c.Setup, Nodes: c.Nodes, Profile: string(cluster.ProfileAuto)})
}

// warnOfRoom warns if the contents alone are larger than the free space. It refuses nothing, because the contents
// are mostly zeros, and a file system may compress them.
func (c PlaceConfig) warnOfRoom() {
	dir := cmp.Or(c.Dir, os.TempDir())
	needed := float64(c.Chains) * float64(c.Copies) * float64(c.Size) // may be too large for an int64
	free, total, err := volume.Size(dir)
	known := err == nil && total > 0 // some file systems report no size
	if known && needed > float64(free) {
		c.progress("warning: the copies take %s, but only %s are free in %s",
			Bytes.format(needed), Bytes.format(float64(free)), dir)
		c.progress("the run may fill the disk: use fewer --chains, a smaller --size, or another --dir")
	}
}

// fill creates the chains, uploads their contents and waits until all are healthy.
func (p *processes) fill(ctx context.Context, cfg PlaceConfig, r *Report) error {
	raw, err := openDisk(p.dir)
	if err != nil {
		return err
	}
	defer raw.close()
	if err := raw.measure(ctx, rawLength); err != nil {
		return err
	}
	if cfg.Meanwhile {
		err = p.uploadDuring(ctx, cfg.Copies, r, func(ctx context.Context) error { return p.place(ctx, cfg, r) })
	} else {
		err = p.place(ctx, cfg, r)
	}
	if err != nil {
		return err
	}
	p.synced = raw.rate()
	r.add(Figure{Key: "synced_writes_per_second", What: "synced writes to the same disk, one by one", Value: p.synced, Unit: PerSecond})
	if cfg.Size > 0 {
		if err := p.upload(ctx, cfg, r); err != nil {
			return err
		}
	}
	largest := 0.0
	for _, one := range p.all {
		largest = math.Max(largest, one.scrape(ctx).value("process_resident_memory_bytes"))
	}
	r.add(Figure{Key: "resident_bytes", What: "memory of the largest process", Value: largest, Unit: Bytes})
	return nil
}

// place creates the chains and waits until all are healthy.
func (p *processes) place(ctx context.Context, cfg PlaceConfig, r *Report) error {
	leader, err := p.whole(ctx)
	if err != nil {
		return err
	}
	cfg.progress("creating %d chains", cfg.Chains)
	began := time.Now()
	for from := 0; from < cfg.Chains; from += placeBatch {
		items := make([]api.BatchItem, min(placeBatch, cfg.Chains-from))
		for i := range items {
			items[i] = api.BatchItem{ID: placeChain(from + i), Spec: api.Spec{Desired: &cfg.Copies}}
		}
		if _, err := leader.patient.PutChains(ctx, items); err != nil {
			return err
		}
	}
	created := time.Since(began)
	if err := p.untilHealthy(ctx, cfg.Chains); err != nil {
		return err
	}
	healthy := time.Since(began)
	r.add(
		Figure{Key: "chains", What: fmt.Sprintf("chains of %d copies on %d nodes", cfg.Copies, cfg.Nodes), Value: float64(cfg.Chains)},
		Figure{Key: "created_seconds", What: "created", Value: created.Seconds(), Unit: Seconds},
		Figure{
			Key: "healthy_seconds", What: "all healthy", Value: healthy.Seconds(), Unit: Seconds,
			Goal: AtMost, Limit: placeLimit.Seconds() * max(float64(cfg.Chains*cfg.Copies)/20_000, 0.1),
		},
		Figure{Key: "copies_per_second", What: "copies placed", Value: float64(cfg.Chains*cfg.Copies) / healthy.Seconds(), Unit: PerSecond},
	)
	return nil
}

func placeChain(i int) string { return fmt.Sprintf("c%d", i) }

// upload stores a different content in each chain.
func (p *processes) upload(ctx context.Context, cfg PlaceConfig, r *Report) error {
	cfg.progress("putting %d contents of %s", cfg.Chains, Bytes.format(float64(cfg.Size)))
	var next atomic.Int64
	var callers sync.WaitGroup
	errs := make([]error, min(placeCallers, cfg.Chains))
	cpu, began := p.cpuSeconds(ctx, nil), time.Now()
	for caller := range errs {
		callers.Go(func() {
			content := make([]byte, cfg.Size)
			for i := int(next.Add(1)) - 1; i < cfg.Chains && errs[caller] == nil; i = int(next.Add(1)) - 1 {
				copy(content, binary.BigEndian.AppendUint64(nil, uint64(i)))
				errs[caller] = p.all[i%len(p.all)].put(ctx, placeChain(i), content)
			}
		})
	}
	callers.Wait()
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	stored := time.Since(began)
	if err := p.untilHealthy(ctx, cfg.Chains); err != nil {
		return err
	}
	rate, healthy := float64(cfg.Chains)/stored.Seconds(), time.Since(began)
	r.add(
		Figure{Key: "uploads_per_second", What: fmt.Sprintf("contents put by %d clients", len(errs)), Value: rate, Unit: PerSecond, Limit: p.synced, Against: "synced writes"},
		Figure{Key: "uploaded_seconds", What: "all put and healthy", Value: healthy.Seconds(), Unit: Seconds},
		processorsBusy("upload_processors", "these uploads", p.cpuSeconds(ctx, nil)-cpu, healthy),
	)
	return nil
}

// cpuSeconds returns the processor time that all nodes but one have used so far.
func (p *processes) cpuSeconds(ctx context.Context, except *process) (sum float64) {
	for _, one := range p.all {
		if one != except {
			sum += one.scrape(ctx).value("process_cpu_seconds_total")
		}
	}
	return sum
}

// processorsBusy shows whether the processors were the limit: they are if its ratio is near 1.
func processorsBusy(key, what string, cpuSeconds float64, took time.Duration) Figure {
	return Figure{Key: key, What: "processors busy with " + what, Value: cpuSeconds / took.Seconds(), Limit: float64(runtime.NumCPU()), Against: "processors"}
}

// put stores content in a chain. On a busy machine, too few nodes may take it at first.
func (one *process) put(ctx context.Context, chain string, content []byte) error {
	for began := time.Now(); ; {
		_, err := one.patient.PutContent(ctx, chain, bytes.NewReader(content), int64(len(content)), client.Within(placeWithin))
		problem, _ := errors.AsType[*api.Problem](err)
		if problem == nil || problem.Code != api.TooFewHolders || time.Since(began) > failoverPatience {
			return err
		}
	}
}

// untilHealthy waits until there are at least that many chains, and all are healthy.
func (p *processes) untilHealthy(ctx context.Context, want int) error {
	ctx, cancel := context.WithTimeoutCause(ctx, placePatience, fmt.Errorf("%d chains are not healthy within %v", want, placePatience))
	defer cancel()
	for {
		if leader := p.leaderAmong(ctx, p.all); leader != nil {
			status, err := leader.calls.Status(ctx)
			if err == nil && status.RepairPause == nil && status.Chains.Healthy >= max(want, status.Chains.Total) {
				return nil
			}
			if err == nil && status.Nodes.Full > 0 && status.Chains.Unplaceable > 0 {
				return fmt.Errorf("the nodes have reached their disk reserve in %s: use fewer --chains, a smaller --size, or another --dir", p.dir)
			}
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(placePoll):
		}
	}
}
