package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// etcdOpening is how many clients of etcd register at the same time. It refuses writes when too many wait.
const etcdOpening = 128

// etcdWorkers measures what etcd uses for as many clients as there were workers. It returns the version
// "" if etcd is not installed.
func etcdWorkers(ctx context.Context, cfg WorkersConfig) (_ workersCost, version string, err error) {
	dir, remove, err := cfg.directory()
	if err != nil {
		return workersCost{}, "", err
	}
	defer remove()
	e, err := startEtcd(ctx, cfg.Setup, dir, 0)
	if e == nil {
		return workersCost{}, "", err
	}
	defer e.close()
	var addresses []string
	for _, m := range e.members {
		addresses = append(addresses, m.address)
	}
	var cost workersCost
	if cost.before, err = measureUsage(ctx, addresses, cfg.baseline()); err != nil {
		return cost, "", err
	}
	cfg.progress("%s: %d clients take a lease and watch", e.version, cfg.Workers)
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var ready atomic.Int64
	turns := make(chan struct{}, etcdOpening)
	for i := range cfg.Workers {
		turns <- struct{}{}
		clients.Go(func() {
			conn, opened := e.members[i%len(e.members)].connect(), sync.OnceFunc(func() { <-turns })
			defer conn.web.CloseIdleConnections()
			defer opened()
			stop(conn.hold(ctx, int64(i+1), cfg.Lease, func() { ready.Add(1); opened() }))
		})
	}
	err = until(ctx, "all clients of etcd have a lease", func() bool { return ready.Load() == int64(cfg.Workers) })
	if err == nil {
		err = sleep.For(ctx, cfg.Lease/2)
	}
	if err == nil {
		cost.with, err = measureUsage(ctx, addresses, cfg.Length)
	}
	if ctx.Err() != nil {
		err = fmt.Errorf("%s: %w", e.version, context.Cause(ctx))
	}
	return cost, e.version, err
}

// hold does the least that a worker on etcd needs: it takes a lease, puts a key under it, watches a key
// for its assignments, and renews three times in a lease, as etcd's client does. It returns an error when
// ctx ends.
func (c etcdConn) hold(ctx context.Context, id int64, lease time.Duration, ready func()) error {
	const ttlField, createdField = 3, 3
	if err := c.call(ctx, "Lease/LeaseGrant", slices.Concat(protobufNumber(1, int64(lease/time.Second)), protobufNumber(2, id))); err != nil {
		return err
	}
	put := slices.Concat(protobufBytes(1, fmt.Sprint("workers/", id)), protobufBytes(2, "10.0.0.7:8080"), protobufNumber(3, id))
	if err := c.call(ctx, "KV/Put", put); err != nil {
		return err
	}
	watch, err := c.stream(ctx, "Watch/Watch", protobufBytes(1, string(protobufBytes(1, fmt.Sprint("assigned/", id)))))
	if err != nil {
		return err
	}
	defer watch.in.Close()
	if created, err := watch.receive(createdField); created == 0 {
		return errors.Join(errors.New("a watch was not created"), err)
	}
	renewal := protobufNumber(1, id)
	alive, err := c.stream(ctx, "Lease/LeaseKeepAlive", renewal)
	if err != nil {
		return err
	}
	defer alive.in.Close()
	for ready(); err == nil; {
		if ttl, err := alive.receive(ttlField); ttl == 0 {
			return errors.Join(errors.New("a lease was lost"), err)
		}
		if err = sleep.For(ctx, lease/3); err == nil {
			err = alive.send(renewal)
		}
	}
	return err
}
