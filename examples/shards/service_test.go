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

var seeds = flag.Int64("seeds", 2, "how many seeds to try")

// Every acknowledged write can be read through every node, at once and in the end, while nodes fail and shards move.
func TestNoWriteIsLost(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { writeDuringFaults(t, seed) })
		})
	}
}

// simulated takes the place of main.
func simulated(ctx context.Context, h *testcluster.Host) error {
	listener, err := h.Listen("tcp", h.IP+":80")
	if err != nil {
		return err
	}
	s := &service{dir: h.Dir, copies: 3, listener: listener, transport: &http.Transport{DialContext: h.Dial}}
	if err := s.configure(&h.Config); err != nil {
		return err
	}
	return s.serve(ctx, h.Start(), h.Client())
}

func writeDuringFaults(t *testing.T, seed int64) {
	c := testcluster.Start(t, testcluster.Options{Nodes: 4, Seed: seed, Service: simulated})
	web := &http.Client{Transport: &http.Transport{DialContext: c.Dial}, Timeout: 2 * time.Second}
	ask := func(method, key, body string) (status int, value string) {
		node := 1 + rand.IntN(c.Len())
		req, _ := http.NewRequest(method, fmt.Sprintf("http://n%d/keys/%s", node, key), strings.NewReader(body))
		resp, err := web.Do(req)
		if err != nil {
			return 0, err.Error()
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(text)
	}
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
	for key := range acknowledged.Range {
		if status, value := ask("GET", key.(string), ""); value != key {
			t.Fatalf("the acknowledged key %s is lost: %d %s", key, status, value)
		}
	}
	if status, text := ask("PUT", "last", ""); status != http.StatusOK {
		t.Errorf("the service takes no writes: %s", text)
	}
}
