package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// Times of a bare cluster.
const (
	bareTimeout = 10 * time.Second
	barePoll    = 10 * time.Millisecond
)

// bare is a cluster of hashicorp/raft on raft-boltdb without a state machine, the baseline for
// commits.
type bare struct {
	nodes  []*raft.Raft
	stores []*raftboltdb.BoltStore
	trans  []*raft.NetworkTransport
	leader atomic.Pointer[raft.Raft] // when last elected
}

// ignore is the state machine of a bare cluster.
type ignore struct{}

func (ignore) Apply(*raft.Log) any { return nil }
func (ignore) Snapshot() (raft.FSMSnapshot, error) {
	return nil, errors.New("a bare cluster has no state")
}
func (ignore) Restore(from io.ReadCloser) error { return from.Close() }

// newBare starts a cluster on loopback, each server with its own log directory, and waits for
// a leader.
func newBare(ctx context.Context, dir string, servers int) (*bare, error) {
	b := new(bare)
	var err error
	var all raft.Configuration
	for i := range servers {
		var t *raft.NetworkTransport
		if t, err = raft.NewTCPTransportWithLogger("127.0.0.1:0", nil, 3, bareTimeout, hclog.NewNullLogger()); err != nil {
			return nil, errors.Join(err, b.close())
		}
		b.trans = append(b.trans, t)
		all.Servers = append(all.Servers, raft.Server{ID: bareID(i), Address: t.LocalAddr()})
	}
	for i := range servers {
		if err := b.start(i, filepath.Join(dir, fmt.Sprintf("bare-%d-%d.db", servers, i)), all); err != nil {
			return nil, errors.Join(err, b.close())
		}
	}
	if err := b.elect(ctx); err != nil {
		return nil, errors.Join(err, b.close())
	}
	return b, nil
}

// elect waits for a leader.
func (b *bare) elect(ctx context.Context) error {
	return until(ctx, "a bare raft cluster elects a leader", func() bool {
		i := slices.IndexFunc(b.nodes, func(r *raft.Raft) bool { return r.State() == raft.Leader })
		if i >= 0 {
			b.leader.Store(b.nodes[i])
		}
		return i >= 0
	})
}

func bareID(i int) raft.ServerID { return raft.ServerID(fmt.Sprintf("bare-%d", i)) }

func (b *bare) start(i int, path string, all raft.Configuration) error {
	store, err := raftboltdb.New(raftboltdb.Options{Path: path, MsgpackUseNewTimeFormat: true})
	if err != nil {
		return err
	}
	b.stores = append(b.stores, store)
	c := raft.DefaultConfig()
	c.LocalID, c.Logger, c.NoLegacyTelemetry = bareID(i), hclog.NewNullLogger(), true
	snapshots := raft.NewInmemSnapshotStore()
	if err := raft.BootstrapCluster(c, store, store, snapshots, b.trans[i], all); err != nil {
		return err
	}
	r, err := raft.NewRaft(c, ignore{}, store, store, snapshots, b.trans[i])
	if err == nil {
		b.nodes = append(b.nodes, r)
	}
	return err
}

// propose commits one entry. If the leader changes meanwhile, as it may on a busy machine,
// the next one gets the entry.
func (b *bare) propose(ctx context.Context, data []byte) error {
	for began := time.Now(); ; {
		err := b.leader.Load().Apply(data, bareTimeout).Error()
		if err == nil || ctx.Err() != nil || time.Since(began) > patience {
			return err
		}
		if elected := b.elect(ctx); elected != nil {
			return errors.Join(err, elected)
		}
	}
}

// close stops all servers and waits until they have ended.
func (b *bare) close() error {
	var errs []error
	for _, r := range b.nodes {
		errs = append(errs, r.Shutdown().Error())
	}
	for _, t := range b.trans {
		t.CloseStreams()
		errs = append(errs, t.Close())
	}
	for _, s := range b.stores {
		errs = append(errs, s.Close())
	}
	return errors.Join(errs...)
}

// patience is the longest time to wait before a measurement can begin.
const patience = time.Minute

// until waits until ok returns true.
func until(ctx context.Context, what string, ok func() bool) error {
	return poll(ctx, what, barePoll, patience, ok)
}

// poll calls ok at an interval until it returns true, and fails after limit.
func poll(ctx context.Context, what string, interval, limit time.Duration, ok func() bool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("not within %v: %s", limit, what))
	defer cancel()
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for !ok() {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
		}
	}
	return nil
}
