package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster"
)

// What is measured of single writes.
const (
	writeServers    = 3
	ownChains       = 8   // of each client
	writeEntryBytes = 256 // about those of a write
)

// write is a client's write number n, which returns when it is committed.
type write func(ctx context.Context, n int) error

// Write measures single writes: clients that change chains one after another, each with a
// connection of its own. If etcd is installed, as many clients write to it in the same way. The
// limit is raft alone, with as many callers.
func Write(ctx context.Context, cfg Config) (_ *Report, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	p, err := startProcesses(ctx, FailoverConfig{Setup: cfg.Setup, Nodes: writeServers, Profile: string(cluster.ProfileLAN)})
	if err != nil {
		return nil, err
	}
	defer p.close()
	rival, err := startEtcd(ctx, cfg.Setup, p.dir, 0)
	if err != nil {
		return nil, err
	}
	if rival != nil {
		defer rival.close()
	}
	d, err := openDisk(p.dir)
	if err != nil {
		return nil, err
	}
	defer d.close()
	b, err := newBare(ctx, p.dir, writeServers)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	leader, err := p.whole(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := leader.calls.Freeze(ctx, 0, "only writes are measured"); err != nil {
		return nil, err
	}
	direct := newClients(ctx, cfg.Clients, func(i int) write { return leader.writer(fmt.Sprintf("d%d", i)) })
	spread := newClients(ctx, cfg.Clients, func(i int) write { return p.all[i%len(p.all)].writer(fmt.Sprintf("s%d", i)) })
	entry := make([]byte, writeEntryBytes)
	raw := &crowd{size: cfg.Clients, do: func(int) (int, error) { return 1, b.propose(ctx, entry) }}
	all := []*crowd{direct, spread, raw}
	if rival != nil {
		leader, err := rival.leader(ctx)
		if err != nil {
			return nil, err
		}
		other := newClients(ctx, cfg.Clients, func(i int) write { return leader.writer(fmt.Sprintf("d%d", i)) })
		all = append(all, other)
	}
	cfg.progress("%d clients write", cfg.Clients)
	measures := []func(context.Context, time.Duration) error{func(ctx context.Context, length time.Duration) error {
		return d.measure(ctx, min(length, time.Second/2))
	}}
	for _, c := range all { // create the chains and open the connections
		if err := c.measure(ctx, min(cfg.Length, time.Second/2)); err != nil {
			return nil, err
		}
		c.count, c.spent = 0, 0
		measures = append(measures, c.measure)
	}
	if err := inTurn(ctx, cfg.Length, measures...); err != nil {
		return nil, err
	}
	return writeReport(cfg, rival, d, all), nil
}

// writeReport reports the rates of clients that ask the leader, all nodes, bare raft, and etcd.
func writeReport(cfg Config, rival *etcd, d *disk, all []*crowd) *Report {
	writes := Figure{Key: "writes_per_second", What: "writes, clients ask the leader", Value: all[0].rate(), Unit: PerSecond}
	r := new(Report)
	if rival != nil {
		writes.Limit, writes.Against = all[3].rate(), rival.version
	} else {
		r.note("etcd is not installed, so there is nothing to compare with.")
	}
	r.add(
		Figure{Key: "clients", What: "clients", Value: float64(cfg.Clients)},
		Figure{Key: "servers", What: "servers", Value: writeServers},
		writes,
		Figure{
			Key: "spread_writes_per_second", What: "writes, clients ask all nodes", Value: all[1].rate(), Unit: PerSecond,
			Limit: all[0].rate(), Against: "asking the leader",
		},
		Figure{
			Key: "writes_of_bare_raft", What: "writes to the leader, beside raft alone", Value: all[0].rate(), Unit: PerSecond,
			Limit: all[2].rate(), Against: "bare raft",
		},
		Figure{Key: "fsyncs_per_second", What: "synced writes to the same disk, one by one", Value: d.rate(), Unit: PerSecond},
	)
	r.note("A write changes a label of a chain. The cluster is frozen, so that nothing else happens.")
	return r
}

// newClients returns clients that write at the same time. They repeat a write that fails,
// because the leader may change on a busy machine.
func newClients(ctx context.Context, count int, open func(i int) write) *crowd {
	writes, next := make([]write, count), make([]int, count)
	for i := range writes {
		writes[i] = open(i)
	}
	return &crowd{size: count, do: func(i int) (int, error) {
		next[i]++
		for began := time.Now(); ; {
			if err := writes[i](ctx, next[i]); err == nil || ctx.Err() != nil || time.Since(began) > patience {
				return 1, err
			}
		}
	}}
}
