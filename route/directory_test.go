package route_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/route"
)

// A directory must know the owner and the live copies of the chains with its prefix, and follow them.
func TestDirectory(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.own("t-1", "s1")
		w.own("other", "s1")
		dir := w.open(route.Options{Prefix: "t-", Zone: "z"})
		want := route.Target{Node: "s1", Address: address("s1"), Zone: "x", Token: 1}
		if owner, ok := dir.Owner("t-1"); !ok || owner != want {
			t.Errorf("the owner is %+v, want %+v", owner, want)
		}
		copies := dir.Holders("t-1")
		if len(copies) != 3 || copies[0].Node != "s3" || !slices.Contains(copies, want) {
			t.Errorf("the copies are %+v; the one in zone z must be first", copies)
		}
		if owner, ok := dir.Owner("other"); ok {
			t.Errorf("a chain without the prefix has the owner %+v", owner)
		}
		w.own("t-1", "s2")
		if owner, _ := dir.Owner("t-1"); owner.Node != "s2" || owner.Token != 3 {
			t.Errorf("after a change, the owner is %+v", owner)
		}
		w.state.put(api.Chain{ID: "t-1", Holders: []api.Holder{{Node: "s1", Live: false}}}, func(*api.Chain) {})
		w.pass(time.Second)
		if _, ok := dir.Owner("t-1"); ok || len(dir.Holders("t-1")) > 0 {
			t.Error("a vacant chain has an owner, or a dead copy is listed")
		}
		w.own("t-1", "s2")
		w.state.remove("t-1")
		w.pass(time.Second)
		if _, ok := dir.Owner("t-1"); ok {
			t.Error("a deleted chain has an owner")
		}
	})
}

// The owner and the copies of a chain with acks must have the addresses of its members, not of their nodes.
func TestAddressesOfMembers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := api.Chain{ID: "db", Replication: &api.Replication{}, Owner: &api.Owner{Node: "s1", Token: 7}}
		for _, node := range []string{"s1", "s2"} {
			c.Holders = append(c.Holders, api.Holder{Node: node, Address: node + ":6379", Phase: "ready"})
		}
		w.state.put(c, func(*api.Chain) {})
		dir := w.open(route.Options{Zone: "x"})
		want := []route.Target{{Node: "s1", Address: "s1:6379", Zone: "x", Token: 7}, {Node: "s2", Address: "s2:6379", Zone: "y"}}
		if owner, _ := dir.Owner("db"); owner != want[0] || !slices.Equal(dir.Holders("db"), want) {
			t.Errorf("the owner is %+v and the copies are %+v, want %+v", owner, dir.Holders("db"), want)
		}
	})
}

// When a node fails or returns, its copies must disappear or appear, although no chain has changed. Its
// chains keep their owner until the cluster chooses another one.
func TestNodeFails(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.own("a", "s2")
		dir := w.open(route.Options{})
		for _, dead := range []map[string]bool{{"s2": true}, nil} {
			w.state.mu.Lock()
			w.state.dead = dead
			w.state.tell()
			w.state.mu.Unlock()
			w.pass(5 * time.Second) // until the next heartbeat
			var nodes []string
			for _, c := range dir.Holders("a") {
				nodes = append(nodes, c.Node)
			}
			if owner, ok := dir.Owner("a"); !ok || owner.Node != "s2" || len(nodes) != 3-len(dead) || slices.Contains(nodes, "s2") != (dead == nil) {
				t.Errorf("dead: %v; the owner is %+v, the copies are on %v", dead, owner, nodes)
			}
		}
	})
}

// Copies in the same zone must be used evenly.
func TestHoldersSpread(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		first := map[string]int{}
		for i := range 100 {
			w.own("c"+strings.Repeat("x", i), "")
		}
		dir := w.open(route.Options{Zone: "elsewhere"})
		for i := range 100 {
			first[dir.Holders("c" + strings.Repeat("x", i))[0].Node]++
		}
		if len(first) != 3 || first["s1"] > 60 {
			t.Errorf("the first copies are on %v", first)
		}
	})
}

// If a node of the cluster falls silent, the directory must hear of changes from another one within ten
// seconds. If all do, it must keep its map, tell its age, and continue when one is back.
func TestSilentCluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.service("s1", nil)
		w.own("a", "s2")
		dir := w.open(route.Options{})
		w.pass(time.Hour)
		if age := dir.Age(); age > 4*time.Second {
			t.Errorf("the map is %v old although nothing has failed", age)
		}
		w.net.Cut("caller", "a1")
		w.own("a", "s1")
		w.pass(10 * time.Second)
		if owner, _ := dir.Owner("a"); owner.Node != "s1" {
			t.Errorf("10 s after a node fell silent, the owner is %+v", owner)
		}
		w.net.Cut("caller", "a2")
		w.pass(time.Hour)
		wantText(t, "without the cluster", send(caller(dir), time.Second, "POST", "http://a/", "x"), "s1")
		if age := dir.Age(); age < time.Hour || age > time.Hour+4*time.Second {
			t.Errorf("after an hour without the cluster, the map is %v old", age)
		}
		w.net.Heal()
		w.pass(10 * time.Second)
		if age := dir.Age(); age > 4*time.Second {
			t.Errorf("10 s after the cluster is back, the map is %v old", age)
		}
	})
}

// If the owner and the cluster's nodes are gone for a caller, it must learn the new owner from the other
// copies' nodes.
func TestLostCluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.service("s1", nil)
		s2 := w.service("s2", func(w http.ResponseWriter, _ *http.Request) { api.WriteNotOwner(w, address("s3"), 100) })
		s3 := w.service("s3", nil)
		w.own("a", "s1")
		dir := w.open(route.Options{})
		for _, host := range []string{"a1", "a2", "s1"} {
			w.net.Cut("caller", host)
		}
		w.pass(10 * time.Second)
		wantText(t, "a POST", send(caller(dir), 10*time.Second, "POST", "http://a/", "x"), "s3")
		if len(s2.requests()) > 1 || len(s3.requests()) != 1 {
			t.Errorf("s2 got %q, s3 got %q", s2.requests(), s3.requests())
		}
	})
}

// A cluster that refuses the watch must not stop a directory for ever.
func TestRefusedWatch(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.own("a", "s1")
		dir := w.open(route.Options{})
		w.state.setFail(http.StatusForbidden)
		w.pass(time.Minute)
		if owner, _ := dir.Owner("a"); owner.Node != "s1" {
			t.Errorf("the owner is %+v", owner)
		}
		w.state.setFail(0)
		w.own("a", "s2")
		w.pass(6 * time.Second)
		if owner, _ := dir.Owner("a"); owner.Node != "s2" {
			t.Errorf("after the cluster answers again, the owner is %+v", owner)
		}
		dir.Close()
		wantText(t, "the log", w.logs.String(), "the last map stays in use")
	})
}

// Open must fail with the reason if the cluster refuses, or does not answer in time.
func TestOpenFails(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		open := func(host string) string {
			c, err := client.New([]string{host}, client.WithHTTPClient(&http.Client{Transport: w.web}))
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			dir, err := route.Open(ctx, c, route.Options{})
			if err == nil {
				dir.Close()
				return ""
			}
			return err.Error()
		}
		wantText(t, "no such node", open("10.0.1.7"), "no route to host")
		w.state.setFail(http.StatusForbidden)
		wantText(t, "a refusal", open(address("a1")), "broken")
	})
}
