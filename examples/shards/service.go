package main

import (
	"context"
	"log"
	"net"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/route"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
	"github.com/holdfast-cluster/holdfast/shard"
)

// service is the key-value service on one node. It gets its directory and its network from outside, so the same code
// runs on a real machine, and on a simulated one in the test.
type service struct {
	dir       string
	copies    int      // of each shard, if this node creates them
	format    int      // what this node sends to others
	secrets   []string // see shard.Config
	listener  net.Listener
	transport http.RoundTripper // to other nodes; nil = the default

	shards *shard.Set
}

// configure adds the service's parts to the configuration of its node.
func (s *service) configure(cfg *agent.Config) (err error) {
	s.shards, err = shard.New(shard.Config{
		Node:        cfg.Node,
		Dir:         s.dir,
		Address:     s.listener.Addr().String(),
		Open:        s.openFile,
		Relocatable: true,
		Secrets:     s.secrets,
		Transport:   s.transport,
	})
	cfg.Adapter = s.shards
	cfg.Scorer = scorer.With(&scheduler.Custom{Name: "disk-v1", Score: scoreDisk})
	return err
}

// serve answers requests until ctx ends. That must be after the node has stopped, because the node needs the server
// to hand its shards over.
func (s *service) serve(ctx context.Context, node *agent.Agent, cluster *client.Client) error {
	defer s.shards.Close()
	if err := s.createShards(ctx, node, cluster); err != nil {
		return err
	}
	primaries, err := route.Open(ctx, cluster, route.Options{Enter: s.shards.Enter, Base: s.transport})
	if err != nil {
		return err
	}
	defer primaries.Close()
	loads := &loads{requests: map[string]int{}}
	go loads.report(ctx, node)

	mux := http.NewServeMux()
	mux.Handle("GET /keys/{key}", primaries.Forward(shardOf, loads.count(get)))
	mux.Handle("PUT /keys/{key}", primaries.Forward(shardOf, loads.count(put)))
	mux.Handle("DELETE /keys/{key}", primaries.Forward(shardOf, loads.count(s.delete)))
	mux.Handle("GET /shards/{shard}", primaries.Forward(shardInPath, http.HandlerFunc(s.list)))
	mux.Handle(shard.Path, s.shards)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	defer server.Close()
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(s.listener) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	closing, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	_ = server.Shutdown(closing) // Close ends the requests that take longer
	return ctx.Err()
}

// createShards creates the shards that do not exist yet. One replica must confirm each write, if there is any.
func (s *service) createShards(ctx context.Context, node *agent.Agent, cluster *client.Client) error {
	select {
	case <-node.Ready():
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		err := slots.Create(ctx, cluster, api.Spec{Desired: &s.copies, Acks: new(min(s.copies-1, 1))})
		if err == nil {
			return nil
		}
		if sleep(ctx, time.Second) {
			log.Printf("trying again: %v", err)
		}
	}
	return ctx.Err()
}

// sleep reports whether d has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
