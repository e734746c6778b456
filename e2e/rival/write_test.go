package rival

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	etcd "go.etcd.io/etcd/client/v3"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// write stores a value under a key, and returns when it is committed.
type write func(ctx context.Context, key, value string) error

// connect returns the write of a new client, which is closed when the benchmark ends.
type connect func(b *testing.B) write

// BenchmarkWrite lets goroutines write to the leader of three servers: through one client that they share,
// and through a client each. Holdfast and etcd take turns, so that both meet the same machine.
func BenchmarkWrite(b *testing.B) {
	toOurs, toTheirs := startHoldfast(b), startEtcd(b)
	for _, c := range []struct{ goroutines, clients int }{{1, 1}, {64, 1}, {256, 1}, {64, 64}, {256, 256}} {
		goroutines := c.goroutines
		b.Run(fmt.Sprintf("goroutines=%d/clients=%d", goroutines, c.clients), func(b *testing.B) {
			var ours, theirs []write
			for range c.clients {
				ours = append(ours, toOurs(b))
				theirs = append(theirs, toTheirs(b))
			}
			rate(b, ours, goroutines) // creates the keys, and opens the connections
			rate(b, theirs, goroutines)
			var ourSum, theirSum float64
			for b.Loop() {
				ourSum += rate(b, ours, goroutines)
				theirSum += rate(b, theirs, goroutines)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(ourSum/float64(b.N), "holdfast-writes/s")
			b.ReportMetric(theirSum/float64(b.N), "etcd-writes/s")
			b.ReportMetric(ourSum/theirSum, "ratio")
		})
	}
}

// rate writes for a second, and returns the writes per second. Each goroutine has eight keys.
func rate(b *testing.B, clients []write, goroutines int) float64 {
	var count atomic.Int64
	var all sync.WaitGroup
	began := time.Now()
	for i := range goroutines {
		put := clients[i%len(clients)]
		all.Go(func() {
			for n := 0; time.Since(began) < time.Second; n++ {
				if err := put(b.Context(), fmt.Sprintf("k%d-%d", i, n%8), strconv.FormatInt(time.Now().UnixNano(), 10)); err != nil {
					b.Error(err)
					return
				}
				count.Add(1)
			}
		})
	}
	all.Wait()
	return float64(count.Load()) / time.Since(began).Seconds()
}

func startHoldfast(b *testing.B) connect {
	peers, apis := addresses(b)
	ids := []string{"n1", "n2", "n3"}
	for i, id := range ids {
		start(b, os.Getenv("HOLDFAST_BIN"), "agent", "--node-id", id, "--data-dir", b.TempDir(),
			"--listen", peers[i], "--http", apis[i], "--bootstrap-expect", "3", "--join", strings.Join(peers, ","))
	}
	open := func(b *testing.B, addrs ...string) *client.Client {
		c, err := client.New(addrs)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(c.Close)
		return c
	}
	anyNode := open(b, apis...)
	if _, err := anyNode.Freeze(b.Context(), 0, "only writes are measured"); err != nil {
		b.Fatal(err)
	}
	status, err := anyNode.Status(b.Context())
	if err != nil || status.Leader == nil {
		b.Fatalf("no leader: %v", err)
	}
	return func(b *testing.B) write {
		leader := open(b, apis[slices.Index(ids, status.Leader.Node)])
		return func(ctx context.Context, key, value string) error {
			_, err := leader.PutChain(ctx, key, api.Spec{Desired: new(1), Labels: map[string]string{"n": value}})
			return err
		}
	}
}

func startEtcd(b *testing.B) connect {
	peers, apis := addresses(b)
	members := fmt.Sprintf("e0=http://%s,e1=http://%s,e2=http://%s", peers[0], peers[1], peers[2])
	for i := range peers {
		peer, clients := "http://"+peers[i], "http://"+apis[i]
		start(b, "etcd", "--name", fmt.Sprintf("e%d", i), "--data-dir", b.TempDir(), "--initial-cluster", members,
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
			"--listen-client-urls", clients, "--advertise-client-urls", clients)
	}
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	open := func(b *testing.B, address string) *etcd.Client {
		c, err := etcd.New(etcd.Config{Endpoints: []string{address}})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { c.Close() })
		return c
	}
	for _, address := range apis {
		status, err := open(b, address).Status(ctx, address) // a member answers once the cluster has a leader
		if err != nil {
			b.Fatal(err)
		}
		if status.Leader != status.Header.MemberId {
			continue
		}
		return func(b *testing.B) write {
			c := open(b, address)
			return func(ctx context.Context, key, value string) error {
				_, err := c.Put(ctx, key, value)
				return err
			}
		}
	}
	b.Fatal("etcd has no leader")
	return nil
}

// start runs a program until the benchmark ends.
func start(b *testing.B, program string, args ...string) {
	procs.Start(b, procs.Spec{Cmd: exec.Command(program, args...)})
}

// addresses returns two free addresses on loopback for each of three servers.
func addresses(b *testing.B) (peers, apis []string) {
	var held []net.Listener
	for range 6 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			b.Fatal(err)
		}
		held = append(held, l)
	}
	var free []string
	for _, l := range held {
		free = append(free, l.Addr().String())
		l.Close()
	}
	return free[:3], free[3:]
}
