package testcluster_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/route"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// Each fault of a node hits its service, too: its files, its listener, and its calls to other nodes.
func TestServiceSharesTheFaultsOfItsNode(t *testing.T) {
	sweep.ChangesAddresses(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var hosts sync.Map
		c := testcluster.Start(t, testcluster.Options{Service: func(ctx context.Context, h *testcluster.Host) error {
			hosts.Store(h.Config.Node, h)
			file := filepath.Join(h.Dir, "lives")
			lives, _ := os.ReadFile(file)
			lives = append(lives, '(')
			os.WriteFile(file, lives, 0o600)
			defer os.WriteFile(file, []byte(string(lives)+")"), 0o600)
			listener, err := h.Listen("tcp", ":80") // it is never closed
			h.Start()
			go http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(lives) }))
			<-ctx.Done()
			return err
		}})
		host := func(id string) *testcluster.Host {
			h, _ := hosts.Load(id)
			return h.(*testcluster.Host)
		}
		outside := &http.Transport{DialContext: c.Dial, DisableKeepAlives: true}
		peer := &http.Transport{DialContext: host("n1").Dial, DisableKeepAlives: true}
		sees := func(from *http.Transport, want string) {
			t.Helper()
			var got []byte
			if resp, err := (&http.Client{Transport: from, Timeout: time.Second}).Get("http://n2/"); err == nil {
				got, _ = io.ReadAll(resp.Body)
				resp.Body.Close()
			}
			if string(got) != want {
				t.Errorf("n2 answers %q, want %q", got, want)
			}
		}
		c.Partition([]int{2})
		sees(peer, "")
		sees(outside, "(")
		c.Heal()
		c.Pause(2)
		sees(outside, "")
		c.Resume(2)
		c.Stop(2)
		sees(outside, "")
		c.RestartAt(2, 9)
		sees(peer, "()(")
		killed := host("n2")
		c.Kill(2)
		c.Restart(2)
		sees(outside, "()((")
		if info, err := os.Stat(filepath.Join(killed.Dir, "lives")); err != nil || info.Mode() != 0o600 {
			t.Errorf("after a kill, the file is %v: %v", info, err)
		}
		if _, err := killed.Dial(t.Context(), "tcp", "n1:80"); err == nil {
			t.Error("a killed service can dial")
		}
		c.Settle()
		c.Wipe(2)
		c.Restart(2)
		sees(outside, "(")
	})
}

// A killed node ends at once. It never begins an orderly stop, in which its service could save.
func TestKillAsksNobodyToYield(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 1, Config: func(_ int, cfg *agent.Config) {
			cfg.Own = func(ctx context.Context, o holder.Ownership) error {
				select {
				case <-o.Yield:
					t.Error("the service of a killed node was asked to yield")
				case <-ctx.Done():
				}
				return nil
			}
		}})
		c.Client().PutChain(t.Context(), "a", api.Spec{Desired: new(1), Owned: new(true)})
		for range 10 {
			c.Kill(c.WaitOwner("a"))
			c.Restart(1)
		}
		c.Kill(1)
	})
}

// gated is a service behind a gate. A request works for as long as its path says, and answers with its node.
func gated(ctx context.Context, h *testcluster.Host) error {
	var gate holder.Gate
	h.Config.Own = gate.Serve
	h.Config.ServiceAddr = h.IP + ":80"
	h.Start()
	peers := &http.Transport{DialContext: h.Dial}
	owners, err := route.Open(ctx, h.Client(), route.Options{Enter: gate.Enter, Base: peers})
	if err != nil {
		return err
	}
	defer owners.Close()
	listener, err := h.Listen("tcp", ":80")
	work := func(w http.ResponseWriter, r *http.Request) {
		takes, _ := time.ParseDuration(r.URL.Path[1:])
		io.Copy(io.Discard, r.Body)
		if r.URL.Path == "/stream" {
			<-holder.OwnershipOf(r.Context()).Yield
		}
		if sleep.For(r.Context(), takes) == nil {
			io.WriteString(w, h.Config.Node)
		}
	}
	go http.Serve(listener, owners.Forward(func(*http.Request) string { return "a" }, http.HandlerFunc(work)))
	<-ctx.Done()
	return err
}

// A hand-over waits for an open request, but not beyond handover_timeout. A request that loses its ownership is
// cancelled, and is no success. One that arrives meanwhile goes to the next owner.
func TestNoRequestOutlivesItsOwnership(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name, path string
		status     int
		within     time.Duration
	}{
		{"hand-over", "3s", http.StatusOK, 4 * time.Second},
		{"stream", "stream", http.StatusOK, time.Second},
		{"too slow", "1h", http.StatusBadGateway, 32 * time.Second},
		{"partition", "1h", http.StatusBadGateway, 15 * time.Second},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := testcluster.Start(t, testcluster.Options{Service: gated, StrictOwners: true})
				c.Client().PutChain(t.Context(), "a", api.Spec{Owned: new(true)})
				c.Settle()
				old := c.WaitOwner("a")
				web := http.Client{Transport: &http.Transport{DialContext: c.Dial}}
				post := func(node int, path string) (status int, body string) {
					resp, err := web.Post(fmt.Sprintf("http://n%d/%s", node, path), "", strings.NewReader("x"))
					if err != nil {
						return 0, err.Error()
					}
					defer resp.Body.Close()
					text, _ := io.ReadAll(resp.Body)
					return resp.StatusCode, string(text)
				}
				open := make(chan int, 1)
				go func() {
					status, _ := post(old, x.path)
					open <- status
				}()
				c.Advance(100 * time.Millisecond)
				began, through := time.Now(), old
				if x.name == "partition" {
					c.Partition([]int{old})
					through = old%3 + 1
				} else {
					c.Client().HandOver(t.Context(), "a", "", "test")
				}
				c.Advance(200 * time.Millisecond)
				status, by := post(through, "0s")
				if took := time.Since(began); status != http.StatusOK || by == string(c.ID(old)) || took > x.within {
					t.Errorf("the next request got %d %s after %v", status, by, took)
				}
				if ended, got := len(open) == 1, <-open; !ended || got != x.status {
					t.Errorf("the open request got %d; it ended before the next owner answered: %t", got, ended)
				}
			})
		})
	}
}

// A seed begins and ends the same faults in the same order, whichever node leads, and however long the faults take.
func TestSeedNamesItsFaults(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	run := func(seed int64, disturbed bool) (list []string) {
		synctest.Test(t, func(t *testing.T) {
			c := testcluster.Start(t, testcluster.Options{Seed: seed, Service: gated})
			faults := testcluster.Faults{Kinds: []string{"a", "b", "kill", "isolate"}, Custom: map[string]func(int) func(){}}
			for _, kind := range []string{"a", "b"} {
				faults.Custom[kind] = func(int) func() {
					if disturbed {
						c.Advance(3 * time.Second)
					}
					list = append(list, kind)
					return func() { list = append(list, "end of "+kind) }
				}
			}
			c.RandomFaults(faults)
		})
		return list
	}
	first := run(1, false)
	if again := run(1, true); len(first) < 4 || !slices.Equal(first, again) {
		t.Errorf("one seed has caused\n%v\nand\n%v", first, again)
	}
}
