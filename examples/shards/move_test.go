package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/shard"
)

var mebibytes = flag.Int64("mib", 32, "size of the shard's file in BenchmarkMove")

// BenchmarkMove moves the primary's copy of a shard with random keys while four clients write, and compares that with
// a synced local copy of its file. A move ends when the new copy is a member and another node serves. The nodes have
// real sockets and files, and share this process, so the heap is that of all of them.
func BenchmarkMove(b *testing.B) {
	m := startMovers(b)
	for m.grow() < *mebibytes<<20 {
	}
	var moving, copying time.Duration
	var heapMax uint64
	for b.Loop() {
		before := m.settle()
		from := before.Owner.Node
		local := m.copyLocally(from)
		runtime.GC()
		stop := m.write()
		began := time.Now()
		_, err := m.cluster.Move(b.Context(), "kv-0", from, "", "benchmark")
		must(b, err)
		arrived := func(c api.CopyStand) bool {
			return c.Member && !slices.ContainsFunc(before.Holders, func(h api.Holder) bool { return h.Node == c.Node })
		}
		var heap uint64
		m.await(func(c *api.Chain) bool {
			var stats runtime.MemStats
			runtime.ReadMemStats(&stats)
			heap = max(heap, stats.HeapInuse)
			return c.Owner.Node != from && slices.ContainsFunc(c.Replication.Copies, arrived)
		})
		took := time.Since(began)
		b.Logf("move %v, local copy %v, heap %d MiB, %s", took, local, heap>>20, stop())
		moving += took
		copying += local
		heapMax = max(heapMax, heap)
	}
	b.ReportMetric(float64(moving)/float64(b.N), "ns/op")
	b.ReportMetric(float64(moving)/float64(copying), "local-copies")
	b.ReportMetric(float64(heapMax>>20), "heap-MiB")
}

// movers is a cluster with one node more than a shard has copies.
type movers struct {
	b        *testing.B
	cluster  *client.Client
	services map[string]*service
}

func startMovers(b *testing.B) *movers {
	local := func(offset int) string { return fmt.Sprint("127.0.0.1:", *port+offset) }
	cluster, err := client.New([]string{local(1)})
	must(b, err)
	m := &movers{b: b, cluster: cluster, services: map[string]*service{}}
	dir := b.TempDir()
	var all sync.WaitGroup
	b.Cleanup(all.Wait)
	for i := range max(*copies+1, founders) {
		name := fmt.Sprint("n", i+1)
		cfg := agent.Config{
			Node: name, DataDir: filepath.Join(dir, name), Listen: local(2 * i), HTTP: local(2*i + 1),
			Join: []string{local(0), local(2), local(4)},
		}
		if i < founders {
			cfg.BootstrapExpect = founders
		}
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		must(b, err)
		s := &service{dir: cfg.DataDir + "-shards", copies: *copies, format: formatFiles, listener: listener}
		m.services[name] = s
		must(b, s.configure(&cfg))
		node, err := agent.New(cfg)
		must(b, err)
		running, stopped := context.WithCancelCause(context.Background())
		all.Go(func() { stopped(node.Run(b.Context())) })
		all.Go(func() { s.serve(running, node, cluster) })
	}
	m.settle()
	_, err = cluster.PatchConfig(b.Context(), map[string]any{"drop_grace": "1s"})
	must(b, err)
	return m
}

// await waits until kv-0 serves, and a condition holds.
func (m *movers) await(holds func(*api.Chain) bool) *api.Chain {
	ctx, cancel := context.WithTimeout(m.b.Context(), 5*time.Minute)
	defer cancel()
	for sleep(ctx, 20*time.Millisecond) {
		c, err := m.cluster.Chain(ctx, "kv-0")
		if err == nil && c.Owner != nil && c.Replication.Serving != nil && *c.Replication.Serving && holds(c) {
			return c
		}
	}
	m.b.Fatal("waited in vain for kv-0")
	return nil
}

func (m *movers) settle() *api.Chain {
	lags := func(c api.CopyStand) bool { return c.Role != "primary" && (c.Lag == nil || *c.Lag > 0) }
	return m.await(func(c *api.Chain) bool {
		files, _ := filepath.Glob(filepath.Join(m.services["n1"].dir, "..", "*", "kv-0@*"))
		return len(files) == *copies && len(c.Holders) == *copies && !slices.ContainsFunc(c.Replication.Copies, lags)
	})
}

func (m *movers) fileOf(node string) string {
	paths, _ := filepath.Glob(filepath.Join(m.services[node].dir, "kv-0@*", "data", dbFile))
	return paths[0]
}

// grow adds values of 1,000 bytes, and returns the size of the file, or 0 if the primary has changed.
func (m *movers) grow() int64 {
	node := m.await(func(*api.Chain) bool { return true }).Owner.Node
	ctx, leave, ok := m.services[node].shards.Enter(m.b.Context(), "kv-0")
	if !ok {
		return 0
	}
	defer leave()
	add := func(s *store) error { return fill(s, batchChangesMax-1, 1000) }
	if shard.Use(ctx, func(f *file) error { return f.write(add) }) != nil {
		return 0
	}
	info, err := os.Stat(m.fileOf(node))
	must(m.b, err)
	return info.Size()
}

func (m *movers) copyLocally(node string) time.Duration {
	f, err := os.Open(m.fileOf(node))
	must(m.b, err)
	defer f.Close()
	path := filepath.Join(m.b.TempDir(), "copy")
	defer os.Remove(path)
	began := time.Now()
	must(m.b, writeFile(path, f))
	return time.Since(began)
}

// write starts the clients. stop checks that all their writes can be read.
func (m *movers) write() (stop func() (summary string)) {
	web := remote{url: "http://" + m.services["n1"].listener.Addr().String()}
	ctx, cancel := context.WithCancel(m.b.Context())
	var writers sync.WaitGroup
	var keys [4][]string
	var slowest [4]time.Duration
	for i := range keys {
		writers.Go(func() {
			for sleep(ctx, 20*time.Millisecond) {
				key := rand.Text()
				for slots.Chain(key) != "kv-0" {
					key = rand.Text()
				}
				began := time.Now()
				req, _ := http.NewRequest(http.MethodPut, web.url+"/keys/"+key, strings.NewReader(key))
				resp, err := http.DefaultClient.Do(req)
				if err != nil || resp.StatusCode != http.StatusOK {
					m.b.Errorf("a write has failed: %v, %v", resp, err)
					return
				}
				resp.Body.Close()
				keys[i] = append(keys[i], key)
				slowest[i] = max(slowest[i], time.Since(began))
			}
		})
	}
	return func() string {
		cancel()
		writers.Wait()
		written := slices.Concat(keys[:]...)
		for _, key := range written {
			_, err := web.ask(m.b.Context(), http.MethodGet, "/keys/"+key, nil)
			must(m.b, err)
		}
		return fmt.Sprintf("%d writes, the slowest took %v", len(written), slices.Max(slowest[:]))
	}
}
