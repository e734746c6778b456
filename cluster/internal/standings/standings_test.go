package standings

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/placement"
)

// stateOf returns a state in which node n1 has a process, and chains have data with an id.
func stateOf(process placement.Incarnation, id string, chains ...placement.ChainID) *placement.View {
	owners := map[placement.ChainID]*placement.Owner{}
	for _, chain := range chains {
		owners[chain] = &placement.Owner{Chain: chain, Replication: &placement.Replication{ID: id}}
	}
	nodes := map[placement.NodeID]*placement.Node{"n1": {ID: "n1", Incarnation: process}}
	return &placement.View{Nodes: placement.TableOf(nodes), Owners: placement.TableOf(owners)}
}

// link joins the sender of n1 to a leader's table, through JSON.
type link struct {
	*Sender
	t       *testing.T
	view    *placement.View
	changed wait.Notifier

	mu             sync.Mutex
	table          *Table
	fault          func(context.Context) error // replaces the leader's answer
	requests, news int
}

func withLink(t *testing.T, chains []placement.ChainID, test func(*link)) {
	synctest.Test(t, func(t *testing.T) {
		l := &link{t: t, view: stateOf(1, "id", chains...), table: &Table{}}
		l.Sender = NewSender(Config{
			Node: "n1", Incarnation: func() placement.Incarnation { return 1 }, Send: l.send,
			LeaderChanged: l.changed.Next, Logger: hclog.NewNullLogger(),
		})
		go l.Run(t.Context())
		test(l)
	})
}

func now() placement.Time { return placement.Time(time.Now().UnixNano()) }

func (l *link) send(ctx context.Context, sent Request) (Answer, error) {
	l.mu.Lock()
	table, fault := l.table, l.fault
	l.requests++
	l.mu.Unlock()
	if fault != nil {
		return Answer{}, fault(ctx)
	}
	var r Request
	data, err := json.Marshal(sent)
	if err = errors.Join(err, json.Unmarshal(data, &r)); err != nil || len(data) > rpc.CallBytesMax {
		l.t.Errorf("a request of %d bytes: %v", len(data), err)
	}
	answer, news, err := table.Hear(l.view, now(), r)
	if news {
		l.set(func() { l.news++ })
	}
	return answer, err
}

func (l *link) set(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

// counts returns the requests, and those with news, since the last call.
func (l *link) counts() (requests, news int) {
	synctest.Wait()
	l.set(func() { requests, news, l.requests, l.news = l.requests, l.news, 0, 0 })
	return requests, news
}

// expect checks that the leader has a status report, without any time passing.
func (l *link) expect(chain placement.ChainID, want *placement.Standing) {
	l.t.Helper()
	synctest.Wait()
	got := l.table.In(l.view)(chain, "n1")
	if got != nil {
		if !got.Fresh(now()) {
			l.t.Errorf("the standing of %s is not fresh", chain)
		}
		got.Heard = 0
	}
	if diff := cmp.Diff(want, got); diff != "" {
		l.t.Fatalf("the standing of %s (-want +got):\n%s", chain, diff)
	}
}

func at(token, offset uint64) *placement.Position {
	return &placement.Position{Token: token, Offset: offset}
}

// Each change on which the leader may act arrives at once, and wakes it.
func TestNewsGoAtOnce(t *testing.T) {
	withLink(t, []placement.ChainID{"c"}, func(l *link) {
		s := placement.Standing{}
		for i, change := range []func(){
			func() { s.ID = "id" },
			func() { s.Address = "a:1" },
			func() { s.Position = at(0, 0) },
			func() { s.Sealed = 5 },
			func() { s.Position = at(0, 1) },
			func() { s.Error = "it hangs" },
			func() { s.Error, s.Sealed = "", 0 },
			func() { s.Leads = 6 },
			func() { s.Position = at(6, 1) },
			func() { s.Lags = []placement.Lag{{Node: "n2", Offset: 3, Time: time.Second}} },
			func() { s.Serving = true },
			func() { s.Detached = []placement.NodeID{"n3"} },
			func() { s.DetachedAt = 9 },
			func() { s.Position = nil },
		} {
			change()
			l.Tell("c", new(s))
			l.expect("c", &s)
			if requests, news := l.counts(); requests != 1 || news != 1 {
				l.t.Errorf("change %d: %d requests, %d with news, want 1 and 1", i, requests, news)
			}
		}
	})
}

// Progress is sent twice a second, however often it is told, and does not wake the leader. Without any, a
// keep-alive keeps the reports fresh. A node without a copy sends nothing.
func TestProgressIsBatched(t *testing.T) {
	withLink(t, []placement.ChainID{"c"}, func(l *link) {
		expectRequests := func(want int) {
			l.t.Helper()
			if requests, news := l.counts(); requests != want || news != 0 {
				l.t.Errorf("%d requests, %d with news, want %d and 0", requests, news, want)
			}
		}
		time.Sleep(time.Minute + time.Millisecond)
		expectRequests(0)
		s := &placement.Standing{ID: "id", Position: at(6, 0)}
		l.Tell("c", s)
		l.counts()
		for i := range uint64(1000) {
			s = &placement.Standing{ID: "id", Position: at(6, i)}
			l.Tell("c", s)
			time.Sleep(10 * time.Millisecond)
		}
		expectRequests(20)
		time.Sleep(10 * time.Second)
		expectRequests(20)
		l.expect("c", s)
		l.Tell("c", nil)
		l.expect("c", nil)
		l.counts()
		time.Sleep(time.Minute)
		expectRequests(0)
	})
}

// A new leader gets everything at once, in requests that the node port accepts, although a request to the old
// one hangs. One that the node has not noticed gets it with the next sign of life.
func TestNewLeader(t *testing.T) {
	var chains []placement.ChainID
	for i := range 400 {
		chains = append(chains, placement.ChainID(fmt.Sprint("c", i)))
	}
	withLink(t, chains, func(l *link) {
		s := &placement.Standing{ID: "id", Sealed: 5, Error: strings.Repeat("<", errorMax)}
		for _, chain := range chains {
			l.Tell(chain, s)
		}
		synctest.Wait()
		l.set(func() { l.fault = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() } })
		time.Sleep(sendEvery + time.Millisecond)
		for _, notice := range []func(){l.changed.Notify, func() { time.Sleep(sendEvery) }} {
			l.set(func() { l.table, l.fault = &Table{}, nil })
			notice()
			for _, chain := range chains {
				l.expect(chain, s)
			}
		}
	})
}

// While the leader cannot be reached, what it knows becomes stale, and the node asks at most twice a second
// however much it is told. Nothing is lost.
func TestLeaderIsUnreachable(t *testing.T) {
	withLink(t, []placement.ChainID{"c", "gone"}, func(l *link) {
		s := &placement.Standing{ID: "id"}
		l.Tell("c", s)
		l.Tell("gone", s)
		l.counts()
		l.set(func() { l.fault = func(context.Context) error { return errors.New("connection refused") } })
		l.Tell("gone", nil)
		for i := range uint64(1000) {
			s = &placement.Standing{ID: "id", Sealed: i + 1}
			l.Tell("c", s)
			time.Sleep(10 * time.Millisecond)
		}
		if requests, _ := l.counts(); requests > 25 || l.table.In(l.view)("c", "n1").Fresh(now()) {
			l.t.Errorf("%d requests in 10 s, or the standing is still fresh", requests)
		}
		l.set(func() { l.fault = nil })
		time.Sleep(sendEvery)
		l.expect("c", s)
		l.expect("gone", nil)
	})
}

// A status report counts only for the process that sent it and the data that it is about. A request that
// was overtaken changes nothing, and one that follows a gap is refused.
func TestFences(t *testing.T) {
	table, v := &Table{}, stateOf(1, "id", "c")
	hear := func(number, after uint64) (Answer, error) {
		answer, _, err := table.Hear(v, 1, Request{
			Node: "n1", Incarnation: 1, Number: number, After: after, Copies: []record{{Chain: "c", ID: "id", Sealed: number}},
		})
		return answer, err
	}
	hear(1, 0)
	hear(3, 1)
	hear(2, 1)
	if answer, _ := hear(5, 4); !answer.Missed {
		t.Error("a request after a gap was stored")
	}
	if s := table.In(v)("c", "n1"); s == nil || s.Sealed != 3 {
		t.Errorf("the standing is %+v, want that of request 3", s)
	}
	if s := table.In(stateOf(1, "other", "c"))("c", "n1"); s != nil {
		t.Errorf("a later chain with the same name has the standing %+v", s)
	}
	v = stateOf(2, "id", "c")
	if _, err := hear(6, 3); err == nil || table.In(v)("c", "n1") != nil {
		t.Errorf("a process that was replaced still counts; its request got %v", err)
	}
}

// A long error is cut off, and an address that the log would refuse becomes an error.
func TestLimits(t *testing.T) {
	if r := recordOf("c", &placement.Standing{Error: strings.Repeat("€", 1000)}); r.Error != strings.Repeat("€", errorMax/3)+" …" {
		t.Errorf("the error is %q", r.Error)
	}
	if r := recordOf("c", &placement.Standing{Address: "a\n"}); r.Address != "" || !strings.HasPrefix(r.Error, "address: ") {
		t.Errorf("got %+v", r)
	}
}
