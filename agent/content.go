package agent

import (
	"net/http"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/holder/filestore"
)

// sharedFileLevel is the feature level from which small contents share a file. An older build would
// miss these copies, but cannot run in the cluster any more.
const sharedFileLevel = 5

// openStore opens the content directory. By default it is inside the data directory,
// which only package datadir may create. The data directory also provides the cluster ids
// before the node runs.
func (r *running) openStore() (*filestore.Store, error) {
	a, node := r.agent, r.node
	data, err := datadir.Open(a.cfg.DataDir, datadir.Options{Gate: a.cfg.Testing.Gate})
	if err != nil {
		return nil, err
	}
	dir, stored := a.cfg.ContentDir, data.Cluster().IDs()
	if dir == "" {
		dir, err = data.Sub(contentDir)
	}
	if closed := data.Close(); err == nil {
		err = closed
	}
	if err != nil {
		return nil, err
	}
	return filestore.Open(dir, filestore.Config{
		Cluster: func() []string {
			if now := node.ClusterIDs(); len(now) > 0 {
				return now
			}
			return stored
		},
		ShareSmall: func() bool { return node.View().FeatureLevel >= sharedFileLevel },
		Lost:       a.store.NoteLoss,
		Fetch:      filestore.Client{HTTP: &http.Client{Transport: node.PullTransport()}},
		Accept:     r.content.Accept,
		Reserve:    a.cfg.DiskReserve, Volume: a.cfg.Testing.Volume,
		Logger: a.log.With("logger", "content"),
	})
}
