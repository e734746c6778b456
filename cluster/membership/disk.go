package membership

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/logstore"
)

// timeLimitedDir is a data directory with a time limit for writes. Like in the raft log, a
// write that exceeds the limit ends the node. It belongs to the goroutine of
// bootstrapper.run.
type timeLimitedDir struct {
	*datadir.Dir
	heartbeat func() time.Duration
	fatalErr  error // set when a write has exceeded the limit
}

// SetPledge implements pledge.Store.
func (d *timeLimitedDir) SetPledge(record json.RawMessage) error {
	return d.withTimeLimit(func() error { return d.Dir.SetPledge(record) })
}

// ClearPledge implements pledge.Store.
func (d *timeLimitedDir) ClearPledge() error { return d.withTimeLimit(d.Dir.ClearPledge) }

// SetWithdrawn implements pledge.Store.
func (d *timeLimitedDir) SetWithdrawn(numbers []string) error {
	return d.withTimeLimit(func() error { return d.Dir.SetWithdrawn(numbers) })
}

// SetClusterID makes the directory part of a cluster.
func (d *timeLimitedDir) SetClusterID(id string) error {
	return d.withTimeLimit(func() error { return d.Dir.SetClusterID(id) })
}

// withTimeLimit calls write and waits up to the write limit.
func (d *timeLimitedDir) withTimeLimit(write func() error) error {
	limit := logstore.WriteLimit(d.heartbeat())
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	err := d.Volume().Do(ctx, write)
	if ctx.Err() != nil {
		err = fmt.Errorf("data directory %s: no answer from the disk for %v; stopping: check the disk, then restart the node", d.Path(), limit)
		d.fatalErr = err
	}
	return err
}
