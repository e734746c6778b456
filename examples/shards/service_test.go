package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/testcluster"
)

var (
	firstSeed = flag.Int64("seed", 0, "the first seed")
	seeds     = flag.Int64("seeds", 2, "how many seeds to try")
)

// While nodes fail and shards move, no acknowledged key is lost, and reads, overwrites and deletes are linearizable.
func TestNoWriteIsLost(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			var h history
			synctest.Test(t, func(t *testing.T) { writeDuringFaults(t, seed, &h) })
			h.check(t)
		})
	}
}

// simulated takes the place of main.
func simulated(ctx context.Context, h *testcluster.Host) error {
	listener, err := h.Listen("tcp", h.IP+":80")
	if err != nil {
		return err
	}
	s := &service{
		dir: h.Dir, copies: 3, format: formatFiles, secrets: []string{"secret"},
		listener: listener, transport: &http.Transport{DialContext: h.Dial},
	}
	if err := s.configure(&h.Config); err != nil {
		return err
	}
	return s.serve(ctx, h.Start(), h.Client())
}

// asker sends a request for a key. The status is 0 if there is no answer.
type asker func(method, key, body string) (status int, value string)

func askAnyNode(c *testcluster.Cluster) asker {
	web := &http.Client{Transport: &http.Transport{DialContext: c.Dial}, Timeout: 2 * time.Second}
	return func(method, key, body string) (status int, value string) {
		node := 1 + rand.IntN(c.Len())
		req, _ := http.NewRequest(method, fmt.Sprintf("http://n%d/keys/%s", node, key), strings.NewReader(body))
		resp, err := web.Do(req)
		if err != nil {
			return 0, err.Error()
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			return 0, err.Error()
		}
		return resp.StatusCode, string(text)
	}
}

func writeDuringFaults(t *testing.T, seed int64, h *history) {
	c := testcluster.Start(t, testcluster.Options{Nodes: 4, Seed: seed, Service: simulated})
	ask := askAnyNode(c)
	var writers sync.WaitGroup
	var acknowledged sync.Map
	write := func(key string) {
		if status, _ := ask("PUT", key, key); status == http.StatusOK {
			acknowledged.Store(key, true)
			if status, _ := ask("GET", key, ""); status == http.StatusNotFound {
				t.Errorf("a node does not find the acknowledged key %s", key)
			}
		}
	}
	writing, stop := context.WithCancel(t.Context())
	writers.Go(func() {
		for n := 0; sleep(writing, 100*time.Millisecond); n++ {
			writers.Go(func() { write(strconv.Itoa(n)) })
			// The key changes, because many writes with unknown outcomes would make its history too hard to check.
			method := []string{"GET", "GET", "PUT", "PUT", "DELETE"}[rand.IntN(5)]
			key := fmt.Sprint("shared", n/15+rand.IntN(12))
			writers.Go(func() { h.record(ask, method, key, strconv.Itoa(n)) })
		}
	})
	evict := func(node int) (end func()) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		for _, shard := range slots.Chains() {
			c.Client().Move(ctx, shard, string(c.ID(node)), "", "test") // it may have no copy, or no leader
		}
		return cancel
	}
	for _, shard := range slots.Chains()[:2] { // a primary that is cut off must confirm nothing
		c.Partition([]int{c.WaitOwner(shard)})
		c.Advance(10 * time.Second)
	}
	c.Heal()
	c.RandomFaults(testcluster.Faults{Custom: map[string]func(int) func(){"evict": evict}, Ended: stop})
	writers.Wait()
	h.readAll(t, ask)
	for key := range acknowledged.Range {
		if status, value := ask("GET", key.(string), ""); value != key {
			t.Fatalf("the acknowledged key %s is lost: %d %s", key, status, value)
		}
	}
	if status, text := ask("PUT", "last", ""); status != http.StatusOK {
		t.Errorf("the service takes no writes: %s", text)
	}
}
