package main

import (
	"bytes"
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/testcluster"
)

// startThree returns a cluster that serves, a client, and a function that finds a node's file of kv-0.
func startThree(t *testing.T) (*testcluster.Cluster, remote, func(node int) string) {
	var dirs sync.Map
	run := func(ctx context.Context, h *testcluster.Host) error {
		dirs.Store(h.Config.Node, h.Dir)
		return simulated(ctx, h)
	}
	c := testcluster.Start(t, testcluster.Options{Nodes: 3, Service: run})
	c.WaitOwner("kv-0")
	c.Advance(10 * time.Second)
	web := remote{url: "http://n1", secrets: []string{"secret"}, transport: &http.Transport{DialContext: c.Dial}}
	return c, web, func(node int) string {
		dir, _ := dirs.Load(string(c.ID(node)))
		paths, _ := filepath.Glob(filepath.Join(dir.(string), "kv-0@*", "data", dbFile))
		return paths[0]
	}
}

func putAll(t *testing.T, web remote, values map[string]string) {
	for key, value := range values {
		_, err := web.ask(t.Context(), "PUT", "/keys/"+key, []byte(value))
		must(t, err)
	}
}

func expectAll(t *testing.T, web remote, values map[string]string) {
	t.Helper()
	for key, want := range values {
		if got, err := web.ask(t.Context(), "GET", "/keys/"+key, nil); err != nil || string(got) != want {
			t.Fatalf("the key %s has %.20q, %v", key, got, err)
		}
	}
}

// A damaged copy is refilled although no other node could take it, and can then lead with all keys.
func TestDamagedCopyIsRefilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, web, fileOf := startThree(t)
		values := map[string]string{}
		for i := range 40 {
			values[strconv.Itoa(i)] = strings.Repeat("x", 500)
		}
		putAll(t, web, values)
		for _, victim := range []string{"primary", "replica", "stopped", "values of the primary"} {
			node := c.WaitOwner("kv-0")
			if victim == "replica" {
				node = node%3 + 1
			}
			switch victim {
			case "stopped":
				c.Stop(node)
				must(t, damages["garbage"](fileOf(node), 1))
				c.Restart(node)
				c.Advance(5 * time.Second)
			case "values of the primary": // only a request finds this
				content, err := os.ReadFile(fileOf(node))
				must(t, err)
				for page, size := 0, os.Getpagesize(); page < len(content)/size; page++ {
					if bytes.Contains(content[page*size:][:size], []byte("xxxx")) {
						must(t, damages["garbage"](fileOf(node), page))
					}
				}
			default:
				must(t, damages["cut"](fileOf(node), 2))
			}
			began := time.Now()
			expectAll(t, web, values)
			t.Logf("%s: all keys are read after %v", victim, time.Since(began))
			c.Advance(30 * time.Second)
			if c.Owner("kv-0") != node {
				_, err := c.Client().HandOver(t.Context(), "kv-0", string(c.ID(node)), "test")
				must(t, err)
			}
			c.WaitFor("the refilled copy leads", time.Minute, func() bool { return c.Owner("kv-0") == node })
			expectAll(t, web, values)
			c.Advance(5 * time.Second)
		}
	})
}

// Saved data arrives whole in a new cluster. Saving needs the secret, and a damaged file loads nothing.
func TestSaveAndLoad(t *testing.T) {
	path := filepath.Join(t.TempDir(), "saved")
	values := map[string]string{"empty": "", "%2E%2E": "dots", "a%2Fb%20%3F%FF%00": "\x00\xff"}
	for i := range 5 { // some shard needs a second page
		values[strconv.Itoa(i)] = strings.Repeat("x", pageBytes)
	}
	synctest.Test(t, func(t *testing.T) {
		c, web, _ := startThree(t)
		putAll(t, web, values)
		putAll(t, web, map[string]string{"deleted": "x"})
		askAnyNode(c)("DELETE", "deleted", "")
		must(t, web.save(t.Context(), path))
		web.secrets = nil
		if web.save(t.Context(), path) == nil {
			t.Error("a client without the secret has saved the data")
		}
	})
	synctest.Test(t, func(t *testing.T) {
		c, web, _ := startThree(t)
		content, _ := os.ReadFile(path)
		must(t, os.WriteFile(path+".cut", content[:len(content)-1], 0o600))
		err := web.load(t.Context(), path+".cut")
		if status, _ := askAnyNode(c)("GET", "empty", ""); err == nil || status != http.StatusNotFound {
			t.Errorf("a damaged file is loaded: status %d, %v", status, err)
		}
		must(t, web.load(t.Context(), path))
		expectAll(t, web, values)
		if status, _ := askAnyNode(c)("GET", "deleted", ""); status != http.StatusNotFound {
			t.Errorf("a deleted key has status %d", status)
		}
	})
}
