package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/holder/filestore"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// takeRole checks and records the node's role. It returns the built-in store, or nil in another role.
func (r *running) takeRole() (*filestore.Store, error) {
	a := r.agent
	data, err := datadir.Open(a.cfg.DataDir, datadir.Options{Gate: a.cfg.Testing.Gate})
	if err != nil {
		return nil, err
	}
	defer data.Close() // all its writes are synced
	last, err := readLastRun(data)
	if err != nil {
		return nil, err
	}
	changes, err := r.checkRole(last)
	if err != nil {
		return nil, err
	}
	if !a.cfg.filestore() {
		return nil, a.rememberRole(last)
	}
	store, err := r.openStore(last, changes)
	if err != nil {
		return nil, err
	}
	if err := a.rememberRole(last); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

// openStore opens the content directory, if it is that of the node. By default it is inside the
// data directory, which only package datadir may create.
func (r *running) openStore(last *lastRun, newRole bool) (*filestore.Store, error) {
	a := r.agent
	data := last.data
	label, err := a.checkContentDir(last, newRole)
	if err == nil && a.cfg.ContentDir == "" {
		_, err = data.Sub(contentDir)
	}
	if err != nil {
		return nil, err
	}
	store, err := filestore.Open(a.cfg.contentPath(), r.storeConfig(data.Cluster().IDs()))
	if err != nil {
		return nil, err
	}
	if err := a.rememberContentDir(data, store, label); err != nil { // a full volume must still be served
		a.log.Warn("cannot record which content directory the node uses; the next start tries again", "error", err)
	}
	return store, nil
}

// storeConfig returns the configuration of the filestore. stored are the cluster ids in the data
// directory, which count until the node runs.
func (r *running) storeConfig(stored []string) filestore.Config {
	a, node := r.agent, r.node
	return filestore.Config{
		Cluster: func() []string {
			if now := node.ClusterIDs(); len(now) > 0 {
				return node.View().Origins(now)
			}
			return stored
		},
		ShareSmall: func() bool { return node.View().FeatureLevel >= feature.SharedFile },
		Lost:       a.store.NoteLoss,
		Expendable: func(visit func(placement.Kept) bool) { node.View().Expendable(placement.NodeID(a.cfg.Node), visit) },
		Fetch:      filestore.Client{HTTP: &http.Client{Transport: node.PullTransport()}},
		Accept:     r.content.Accept,
		Reserve:    a.cfg.DiskReserve, ReserveOf: a.defaultReserve, Volume: a.cfg.Testing.Volume,
		Logger: a.log.With("logger", "content"),
	}
}

// startStore opens the content directory and starts its background work. The returned
// function stops that and closes the directory.
func (r *running) startStore() (stop func(), err error) {
	fs, err := r.takeRole()
	if err != nil {
		return nil, err
	}
	if fs == nil {
		return func() {}, nil
	}
	r.agent.store.SetOpen(fs)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	r.launch(func() error {
		defer close(done)
		if err := fs.Run(ctx); ctx.Err() == nil {
			return fmt.Errorf("the content directory: %w", err)
		}
		return nil
	})
	return func() {
		cancel()
		<-done
		r.content.Wait()
		if err := fs.Close(); err != nil {
			r.agent.log.Error("close the content directory", "error", err)
		}
	}, nil
}
