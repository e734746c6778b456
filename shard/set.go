package shard

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/volume"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Config describes a [Set]. Node, Dir, Address and Open are required.
type Config struct {
	// Node is the id of this node, as in agent.Config.
	Node string
	// Dir has a directory for each copy. It is created if it does not exist.
	Dir string
	// Address is the host:port at which other nodes and clients reach your HTTP server.
	Address string
	// Open opens the store in a directory, or creates one if the directory is empty.
	Open func(dir string) (Store, error)
	// Transport sends the requests of replicas to http://ADDRESS and [Path]. Each replica keeps one request open.
	// Use it to add TLS or credentials, or to dial in a test. Default: plain HTTP.
	Transport http.RoundTripper
	// Secrets authenticate replicas. This node sends the first, and answers replicas that send any of them. Without
	// secrets, it answers everyone.
	//
	// To introduce a secret node by node, first give all nodes {secret, ""}, which also accepts replicas without
	// one, and then {secret}. To replace one, use {old, new}, {new, old} and {new}.
	Secrets []string
	// Relocatable says that a store keeps all its data in its directory, records no path, and can be open beside
	// another store of its shard. Set it if your store passes shardtest.TestStore. A full copy is then built in a new
	// store and swapped in, so it needs neither a spool file nor one large transaction; see [Store].Receive.
	Relocatable bool
}

// Set has the copies on one node. Create it with [New].
type Set struct {
	cfg   Config
	gate  holder.Gate
	steps sync.WaitGroup

	disk         disk
	freeBytes    func() int64 // on the volume; the largest number if that is unknown
	small, large refillQueue

	mu     sync.Mutex
	copies map[holder.Replica]*localCopy // nil after Close
}

// New returns the set of the copies in a directory. It starts nothing.
func New(cfg Config) (*Set, error) {
	host, port, _ := net.SplitHostPort(cfg.Address)
	switch {
	case cfg.Node == "" || cfg.Dir == "" || cfg.Open == nil:
		return nil, errors.New("shard: Node, Dir and Open are required")
	case host == "" || net.ParseIP(host).IsUnspecified() || port == "" || port == "0":
		return nil, fmt.Errorf("shard: Address: %q is not a host:port that other nodes can dial", cfg.Address)
	case len(cfg.Secrets) > 0 && cfg.Secrets[0] == "":
		return nil, errors.New("shard: Secrets: the first one is empty: give a secret, or leave the field out")
	}
	if err := makeDir(cfg.Dir); err != nil {
		return nil, fmt.Errorf("shard: Dir: %w", err)
	}
	if cfg.Transport == nil {
		cfg.Transport = &http.Transport{MaxIdleConnsPerHost: 1024, IdleConnTimeout: time.Minute}
	}
	return &Set{
		cfg:       cfg,
		disk:      disk{write: func() error { return writeProbe(cfg.Dir) }},
		freeBytes: func() int64 { return freeBytesOf(cfg.Dir) },
		small:     refillQueue{turns: make(chan struct{}, refillsMax)},
		large:     refillQueue{turns: make(chan struct{}, refillsMax)},
		copies:    map[holder.Replica]*localCopy{},
	}, nil
}

// Enter lets a request in if this node has the primary of its shard; see [holder.Gate.Enter]. At a hand-over,
// open requests have about a second to finish.
func (s *Set) Enter(ctx context.Context, chain placement.ChainID) (inside context.Context, leave func(), ok bool) {
	return s.gate.Enter(ctx, chain)
}

// Held implements [holder.Adapter].
func (s *Set) Held(context.Context) ([]holder.Replica, error) { return listCopies(s.cfg.Dir) }

// Features implements [holder.FeaturedAdapter].
func (s *Set) Features() holder.Features { return holder.Features{Stop: true, SetAside: true} }

// FreeBytes returns the free space on the volume of the copies; see [holder.Adapter].
func (s *Set) FreeBytes() (bytes uint64, known bool) {
	free, _, err := volume.Size(s.cfg.Dir)
	return uint64(free), err == nil
}

// Do implements [holder.Adapter].
func (s *Set) Do(ctx context.Context, step holder.Step) (holder.CopyState, error) {
	c, err := s.begin(step.Replica)
	if err != nil {
		return holder.CopyState{}, err
	}
	defer s.steps.Done()
	if step.Role != holder.RoleStopped && step.Role != holder.RoleDropped {
		return c.do(ctx, step)
	}
	if err := c.close(ctx); err != nil {
		return holder.CopyState{}, err
	}
	s.mu.Lock()
	delete(s.copies, step.Replica)
	s.mu.Unlock()
	if step.Role == holder.RoleDropped {
		err = dropCopy(s.cfg.Dir, step.Replica, step.Aside)
	}
	return holder.CopyState{Role: step.Role}, err
}

// begin counts a step, and returns its copy.
func (s *Set) begin(name holder.Replica) (*localCopy, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.copies == nil {
		return nil, fmt.Errorf("the set of shards: %w", os.ErrClosed)
	}
	if s.copies[name] == nil {
		s.copies[name] = &localCopy{Replica: name, set: s, dir: dirOf(s.cfg.Dir, name), storeLock: make(chan struct{}, 1)}
	}
	s.steps.Add(1)
	return s.copies[name], nil
}

// Close closes all stores. Call it after the node has stopped, because the node hands its shards over first.
func (s *Set) Close() error {
	s.mu.Lock()
	copies := s.copies
	s.copies = nil
	s.mu.Unlock()
	s.steps.Wait()
	defer s.disk.probes.Wait()
	var err error
	for _, c := range copies {
		err = errors.Join(err, c.close(context.Background()))
	}
	return err
}
