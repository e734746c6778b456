package testcluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/logstore"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// noticedWithin is the pause between comparisons, and the time that one takes.
const noticedWithin = 45 * time.Second

// replicas is a cluster in which the test can make a node's state differ.
type replicas struct {
	*testcluster.Cluster
	t       *testing.T
	dirs    map[int]string
	victims atomic.Int32 // a bit for each node that misreads entries
}

// startReplicas starts a cluster. With snapshots, a wrong state soon reaches the disk.
func startReplicas(t *testing.T, nodes int, snapshots bool) *replicas {
	t.Helper()
	r := &replicas{t: t, dirs: map[int]string{}}
	r.Cluster = testcluster.Start(t, testcluster.Options{Nodes: nodes, Config: func(i int, cfg *agent.Config) {
		r.dirs[i] = cfg.DataDir
		if snapshots {
			cfg.Testing.Snapshots = cluster.Snapshots{Entries: 1, Every: 5 * time.Second}
		}
		cfg.Testing.OnApply = func(_, _ uint64, data []byte) {
			if at := bytes.Index(data, []byte("blue")); at >= 0 && r.victims.Load()&(1<<i) != 0 {
				copy(data[at:], "grue")
			}
		}
	}})
	r.Allow("same-state")
	return r
}

func (r *replicas) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// spoil makes followers apply one entry with another label than the log has.
func (r *replicas) spoil(followers ...int) {
	r.t.Helper()
	for _, i := range followers {
		r.victims.Or(1 << i)
	}
	_, err := r.Client().PutChain(r.t.Context(), "spoiled", api.Spec{Labels: map[string]string{"team": "blue"}})
	r.must(err)
	for _, i := range followers {
		r.WaitFor("the victim has applied the entry", time.Minute, func() bool { return r.View(i).Chain("spoiled") != nil })
	}
	r.victims.Store(0)
}

// rejoin does what `raft recover --rejoin` and a restart do.
func (r *replicas) rejoin(i int) {
	r.t.Helper()
	r.Stop(i)
	dir, err := datadir.Open(r.dirs[i], datadir.Options{MustExist: true})
	r.must(err)
	_, err = dir.Reset()
	r.must(errors.Join(err, dir.Close()))
	r.Restart(i)
	r.Settle()
}

// follower returns a voter that does not lead, or a standby.
func (r *replicas) follower(voter bool) int {
	r.t.Helper()
	leader := r.WaitLeader()
	voters := r.Node(leader).Node().Status().Voters
	i := slices.IndexFunc(r.Nodes(), func(i int) bool { return i != leader && slices.Contains(voters, r.ID(i)) == voter })
	return r.Nodes()[i]
}

// says waits until the status of every running node names these nodes, and these groups.
func (r *replicas) says(differ []int, undecided ...[]int) {
	r.t.Helper()
	text := func(list []int) string { return strings.ReplaceAll(fmt.Sprint(list), " ", " n") }
	want := strings.Replace(text(differ), "[", "[n", min(len(differ), 1)) + " ["
	for i, group := range undecided {
		want += strings.Repeat(" ", min(i, 1)) + strings.Replace(text(group), "[", "[n", 1)
	}
	want += "]"
	got := ""
	for began := time.Now(); time.Since(began) < noticedWithin; time.Sleep(time.Second) {
		if !slices.ContainsFunc(r.Nodes(), func(i int) bool {
			if !r.Running(i) {
				return false
			}
			got = fmt.Sprintf("n%d knows of no comparison", i)
			if s, err := r.Client(i).Status(r.t.Context(), client.At(api.Stale)); err == nil && s.Replicas != nil {
				got = fmt.Sprint(s.Replicas.Differ, s.Replicas.Undecided)
			}
			return got != want
		}) {
			return
		}
	}
	r.t.Fatalf("after %v a status says %s, want %s", noticedWithin, got, want)
}

// keepWriting proposes entries at short intervals until stop is called.
func keepWriting(t *testing.T, c *testcluster.Cluster) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			if leader := c.Leader(); leader != 0 {
				op := fsm.Op{Actor: "test", Body: &fsm.SetFreeze{For: time.Duration(n + 1)}}
				_, _ = c.Node(leader).Node().Propose(ctx, op) // the leader may change
			}
			time.Sleep(40 * time.Millisecond)
		}
	})
	return func() { cancel(); writer.Wait() }
}

// A voter whose state differs in memory must be named by every node: in an idle cluster, when it
// leads, and while it is stopped. A restart repairs it.
//
//race:sample
func TestReplicaDiffers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startReplicas(t, 3, false)
		bad, good := r.follower(true), r.WaitLeader()
		r.spoil(bad)
		r.says([]int{bad})
		r.wantMetrics(bad, "holdfast_state_differs 1", "holdfast_replicas_differing 1")
		r.wantMetrics(good, "holdfast_state_differs 0", "holdfast_replicas_differing 1")

		before := r.Node(good).Node().Comparison().Index
		r.must(r.Node(good).Node().Transfer(t.Context(), r.ID(bad), "test"))
		r.says([]int{bad})
		r.WaitFor("the wrong leader has compared", noticedWithin, func() bool { return r.Node(good).Node().Comparison().Index > before })
		r.says([]int{bad})

		r.Stop(bad)
		r.Advance(noticedWithin)
		r.says([]int{bad})
		r.Restart(bad)
		r.says(nil)
		r.wantMetrics(good, "holdfast_replicas_differing 0")
	})
}

func (r *replicas) wantMetrics(i int, lines ...string) {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, "http://"+r.Node(i).HTTPAddr()+"/metrics", nil)
	r.must(err)
	resp, err := r.Transport().RoundTrip(req)
	r.must(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	r.must(err)
	for _, line := range lines {
		if !bytes.Contains(text, []byte("\n"+line+"\n")) {
			r.t.Errorf("the metrics of n%d lack %q", i, line)
		}
	}
}

// A wrong state that has reached a snapshot outlasts a restart. Rejoining, the second step of the
// advice, must repair it, and keep a content that only this node has.
func TestRejoinRepairsAReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startReplicas(t, 3, true)
		bad := r.follower(true)
		data, sum := content(1, 50_000)
		_, err := r.Client().PutChain(t.Context(), "only", api.Spec{Desired: new(1), Require: []string{"node=" + string(r.ID(bad))}})
		r.must(err)
		_, err = r.Client().PutContent(t.Context(), "only", bytes.NewReader(data), int64(len(data)))
		r.must(err)
		if h := r.View(r.WaitLeader()).Chain("only").Holders; len(h) != 1 || h[0].Node != r.ID(bad) {
			t.Fatalf("the holders are %+v, want n%d alone", h, bad)
		}
		r.spoil(bad)
		r.says([]int{bad})
		r.Stop(bad)
		r.Restart(bad)
		r.says([]int{bad})

		r.rejoin(bad)
		r.awaitComparison(3)
		r.says(nil)
		wantContent(t, r.Cluster, "only", data, sum)
	})
}

// Two leaders in one term can overwrite entries that a majority has applied. The majority must keep
// its state when it restarts, and a server that rejoins must get that state, not that of the log.
func TestMajorityOutlastsItsLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startReplicas(t, 3, false)
		alone := r.WaitLeader()
		majority := slices.DeleteFunc(r.Nodes(), func(i int) bool { return i == alone })
		r.spoil(majority...)
		r.says([]int{alone})
		for _, i := range majority {
			r.Stop(i)
			r.Restart(i)
			r.Settle()
		}
		r.rejoin(alone)
		r.awaitComparison(3)
		r.says(nil)
		if labels := r.View(alone).Chain("spoiled").Spec.Labels; labels[0].Value != "grue" {
			t.Errorf("the labels are %v, want those that the majority had", labels)
		}
	})
}

// A standby that differs must be noticed while entries are applied faster than calls travel.
func TestStandbyDiffersUnderWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startReplicas(t, 4, false)
		bad := r.follower(false)
		r.Delay(r.WaitLeader(), bad, 100*time.Millisecond)
		defer keepWriting(t, r.Cluster)()
		r.spoil(bad)
		r.says([]int{bad})
	})
}

// Two voters that differ while the third is down must both be named, until the third decides.
func TestNoMajorityTells(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startReplicas(t, 3, false)
		bad, good := r.follower(true), r.WaitLeader()
		third := 6 - bad - good
		r.Stop(third)
		r.spoil(bad)
		r.says(nil, []int{min(bad, good)}, []int{max(bad, good)})
		r.Restart(third)
		r.says([]int{bad})
	})
}

// A server that has applied entries which the cluster never had skips the real ones, and is never
// at the leader's index. It must be named all the same. The test moves its snapshot's state ahead.
func TestReplicaAheadOfTheLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startReplicas(t, 3, true)
		bad := r.follower(true)
		r.Advance(11 * time.Second)
		r.Stop(bad)
		snaps, err := logstore.OpenSnapshots(filepath.Join(r.dirs[bad], "raft"), nil, hclog.NewNullLogger())
		r.must(err)
		list, err := snaps.List()
		r.must(err)
		ahead, last := *r.View(bad), list[0]
		ahead.Index += 1_000_000
		_, names := raft.NewInmemTransport("")
		sink, err := snaps.Create(last.Version, last.Index, last.Term, last.Configuration, last.ConfigurationIndex, names)
		r.must(err)
		_, err = ahead.WriteTo(sink)
		r.must(errors.Join(err, sink.Close()))
		r.Delay(r.WaitLeader(), bad, 50*time.Millisecond) // it never sees its announcement, and repeats it
		r.Restart(bad)
		r.says([]int{bad})
	})
}

// Servers that lag, load a snapshot or have their state restored during a comparison must raise no
// alarm, which the cluster's checks would report, and must all be compared afterwards.
func TestNoFalseAlarm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 4, Config: func(_ int, cfg *agent.Config) {
			cfg.Testing.Snapshots = cluster.Snapshots{Entries: 5, Every: time.Second, Trailing: 1}
		}})
		r := &replicas{Cluster: c, t: t}
		s, err := c.Client().Snapshot(t.Context())
		r.must(err)
		saved, err := io.ReadAll(s)
		r.must(errors.Join(err, s.Close()))
		slow := r.follower(false)
		for _, during := range []func(){
			func() { // the standby stays behind the compared index, and later loads a snapshot
				c.StallDisk(slow)
				stop := keepWriting(t, c)
				c.Advance(time.Second)
				stop()
				c.Advance(8 * time.Second)
				c.MendDisk(slow)
			},
			func() { // the leader is replaced, and the others go on beyond its log before it asks them
				old := c.WaitLeader()
				r.must(c.Node(old).Node().Transfer(t.Context(), "", "test"))
				c.Advance(2 * time.Second)
				c.StallDisk(old)
				defer keepWriting(t, c)()
				c.Advance(2 * time.Second)
				c.MendDisk(old)
			},
			func() { // the state is replaced between the first call and the second
				c.Advance(2 * time.Second)
				_, err := c.Client().Restore(t.Context(), s.Cluster, bytes.NewReader(saved), int64(len(saved)), client.Because("test"))
				r.must(err)
			},
		} {
			r.awaitComparison(4)
			c.Advance(30*time.Second + 100*time.Millisecond) // the next one has begun
			during()
		}
		r.awaitComparison(4)
	})
}

// awaitComparison writes an entry, and waits for the end of a comparison of that many servers.
func (r *replicas) awaitComparison(servers int) {
	r.t.Helper()
	leader := r.Node(r.WaitLeader()).Node()
	_, err := leader.Propose(r.t.Context(), fsm.Op{Actor: "test", Body: &fsm.Thaw{}})
	r.must(err)
	index := leader.View().Index
	r.WaitFor("a comparison of all servers", 2*noticedWithin, func() bool {
		found := leader.Comparison()
		return found.Index >= index && found.Compared == servers
	})
}
