package ordinary

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/shard"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// shards is work for package shard. Each shard is a counter, which every use raises.
type shards struct {
	contents
	sets      [hostsMax + 1]atomic.Pointer[shard.Set]
	confirmed map[string]int // the highest count that a client was told, by chain
}

func (s *shards) prepare(d *day, options *testcluster.Options) {
	s.day = d
	s.confirmed = map[string]int{}
	s.spec.Acks = new(1)
	d.copies = 3
	d.tell("shards with 3 copies")
	options.Nodes = max(options.Nodes, d.copies)
	options.Service = s.serve
}

func (s *shards) serve(ctx context.Context, h *testcluster.Host) error {
	address := h.IP + ":80"
	listener, err := h.Listen("tcp", address)
	if err != nil {
		return err
	}
	set, err := shard.New(shard.Config{
		Node: h.Config.Node, Dir: h.Dir, Address: address, Open: openCounter,
		Transport: &http.Transport{DialContext: h.Dial},
	})
	if err != nil {
		return err
	}
	defer set.Close()
	s.sets[number(h)].Store(set)
	h.Config.Adapter = set
	h.Start()
	server := &http.Server{Handler: set}
	go server.Serve(listener)
	<-ctx.Done()
	return server.Close()
}

// survives requires a primary and the replica that confirms its writes.
func (s *shards) survives(lost []int) bool { return s.allKeep(2, lost) }

// use writes to a shard. It ends the test if the shard has lost a confirmed write.
func (s *shards) use(chain string) error {
	primary := s.cluster.Owner(chain)
	if primary == 0 {
		return errors.New("it has no primary")
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Second)
	defer cancel()
	ctx, leave, ok := s.sets[primary].Load().Enter(ctx, placement.ChainID(chain))
	if !ok {
		return errors.New("its primary lets no request in")
	}
	defer leave()
	var next counterState
	err := shard.Use(ctx, func(c *counter) error {
		next = *c.state.Load()
		next.Count++
		next.At.Offset++
		return c.save(next)
	})
	if err != nil {
		return err
	}
	if next.Count <= s.confirmed[chain] {
		s.fail(fmt.Errorf("writes: %s had confirmed %d, and has only %d", chain, s.confirmed[chain], next.Count-1))
	}
	s.confirmed[chain] = next.Count
	return nil
}

// counter implements shard.Store, for one writer at a time.
type counter struct {
	file  string
	state atomic.Pointer[counterState]
}

type counterState struct {
	At    placement.Position
	Count int
}

func openCounter(dir string) (shard.Store, error) {
	c := &counter{file: filepath.Join(dir, "counter")}
	c.state.Store(&counterState{})
	data, err := os.ReadFile(c.file)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return nil, err
	}
	return c, json.Unmarshal(data, c.state.Load())
}

func (c *counter) save(state counterState) error {
	data, err := json.Marshal(state)
	if err != nil {
		return err
	}
	if err := os.WriteFile(c.file+".new", data, 0o600); err != nil {
		return err
	}
	if err := os.Rename(c.file+".new", c.file); err != nil {
		return err
	}
	c.state.Store(&state)
	return nil
}

func (c *counter) Position() (placement.Position, error) { return c.state.Load().At, nil }

func (c *counter) Lead(token placement.Token) error {
	next := *c.state.Load()
	next.At.Token = token
	next.At.Offset++
	return c.save(next)
}

func (c *counter) Send(w io.Writer, _ uint64) error { return json.NewEncoder(w).Encode(c.state.Load()) }

func (c *counter) Receive(r io.Reader, _ uint64) error {
	var next counterState
	if err := json.NewDecoder(r).Decode(&next); err != nil {
		return err
	}
	return c.save(next)
}

func (c *counter) Close() error { return nil }
