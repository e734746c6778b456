package testcluster_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/shard"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// The tests of this file replace the files of a shard while its nodes are off (docs/internals/rules.md#r12).

// textData is the content of a textStore.
type textData struct {
	placement.Position
	Text string
}

// textStore is a [shard.Store] with one text in one file.
type textStore struct {
	path       string
	tokenBytes uint64 // by which Lead raises the offset
}

func (s textStore) load() (d textData) {
	data, _ := os.ReadFile(s.path)
	json.Unmarshal(data, &d)
	return d
}

func (s textStore) save(d textData) error {
	data, _ := json.Marshal(d)
	os.WriteFile(s.path+".new", data, 0o600)
	return os.Rename(s.path+".new", s.path)
}

func (s textStore) Position() (placement.Position, error) { return s.load().Position, nil }
func (s textStore) Send(w io.Writer, _ uint64) error      { return json.NewEncoder(w).Encode(s.load()) }
func (s textStore) Close() error                          { return nil }

func (s textStore) Lead(token placement.Token) error {
	d := s.load()
	d.Token = token
	d.Offset += s.tokenBytes
	return s.save(d)
}

func (s textStore) Receive(r io.Reader, _ uint64) error {
	var d textData
	if err := json.NewDecoder(r).Decode(&d); err != nil {
		return err
	}
	return s.save(d)
}

type textLayout struct {
	nodes, copies, acks int
	tokenBytes          uint64
}

// textShard is a cluster with the shard "s".
type textShard struct {
	*testcluster.Cluster
	textLayout
	t          *testing.T
	sets, dirs sync.Map // by node
	on         []int    // the first primary, and then its replicas
}

func (s *textShard) serve(ctx context.Context, h *testcluster.Host) error {
	set, err := shard.New(shard.Config{
		Node: h.Config.Node, Dir: h.Dir, Address: h.IP + ":80", Transport: &http.Transport{DialContext: h.Dial},
		Open: func(dir string) (shard.Store, error) { return textStore{filepath.Join(dir, "text"), s.tokenBytes}, nil },
	})
	if err != nil {
		return err
	}
	defer set.Close()
	listener, err := h.Listen("tcp", h.IP+":80")
	if err != nil {
		return err
	}
	s.sets.Store(placement.NodeID(h.Config.Node), set)
	s.dirs.Store(placement.NodeID(h.Config.Node), h.Dir)
	h.Config.Adapter = set
	h.Start()
	server := &http.Server{Handler: set}
	go server.Serve(listener)
	<-ctx.Done()
	return server.Close()
}

func (l textLayout) run(t *testing.T, name string, test func(*textShard)) {
	t.Run(fmt.Sprint(name, l), func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &textShard{textLayout: l, t: t}
			s.Cluster = testcluster.Start(t, testcluster.Options{Nodes: l.nodes, Service: s.serve})
			if _, err := s.Client().PutChain(t.Context(), "s", api.Spec{Desired: &l.copies, Acks: &l.acks}); err != nil {
				t.Fatal(err)
			}
			s.Settle()
			s.on = []int{s.WaitOwner("s")}
			for _, m := range s.View(s.on[0]).Replication("s").Members {
				if i := s.Number(m.Node); i != s.on[0] {
					s.on = append(s.on, i)
				}
			}
			test(s)
		})
	})
}

// store returns the copy on a node whose ID matches a pattern. Its path is "" if there is none.
func (s *textShard) store(node int, id string) textStore {
	dir, _ := s.dirs.Load(s.ID(node))
	paths, _ := filepath.Glob(filepath.Join(dir.(string), "s@"+id, "data", "text"))
	if len(paths) == 0 {
		return textStore{}
	}
	return textStore{path: paths[0]}
}

// add makes a confirmed write, and returns the whole text.
func (s *textShard) add(text string) string {
	s.t.Helper()
	s.Advance(time.Second)
	set, _ := s.sets.Load(s.ID(s.WaitOwner("s")))
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
	defer cancel()
	ctx, leave, ok := set.(*shard.Set).Enter(ctx, "s")
	if !ok {
		s.t.Fatal("the primary does not serve")
	}
	defer leave()
	var d textData
	err := shard.Use(ctx, func(store textStore) error {
		d = store.load()
		d.Text += text
		d.Offset += uint64(len(text))
		return store.save(d)
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.Advance(time.Second / 10)
	return d.Text
}

// replace kills all nodes with a copy, and gives some of them other data.
func (s *textShard) replace(d textData, nodes ...int) {
	for _, i := range s.on {
		if s.Running(i) {
			s.Kill(i)
		}
	}
	for _, i := range nodes {
		s.store(i, "*").save(d)
	}
}

// goBack writes "ab", and takes "b" away from the primary during an outage.
func (s *textShard) goBack() {
	s.add("a")
	old := s.store(s.on[0], "*").load()
	s.add("b")
	s.replace(old, s.on[0])
}

func (s *textShard) start(nodes ...int) {
	for _, i := range nodes {
		s.Restart(i)
	}
	s.Advance(12 * time.Second)
}

func (s *textShard) serves(want string) {
	s.t.Helper()
	if got := s.add(""); got != want {
		s.t.Errorf("the shard has %q, want %q", got, want)
	}
}

// keeps checks what a node has set aside, and that the status says so. "" is nothing.
func (s *textShard) keeps(node int, want string) {
	s.t.Helper()
	status, err := s.Client().Status(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	warns := slices.ContainsFunc(status.Findings, func(f api.Finding) bool { return f.Kind == "copies-left-behind" })
	if got := s.store(node, "aside-*").load().Text; got != want || warns != (want != "") {
		s.t.Errorf("node %d keeps %q, want %q; findings: %+v", node, got, want, status.Findings)
	}
}

// A replica wins over a primary that went back in time and returned first, if no client has written since.
func TestWentBackReplicaWins(t *testing.T) {
	for _, l := range []textLayout{{5, 3, 1, 9}, {5, 3, 2, 1}, {3, 2, 1, 1}, {3, 2, 0, 9}, {3, 3, 1, 1}} {
		l.run(t, "in turn", func(s *textShard) {
			s.goBack()
			for _, i := range s.on {
				s.start(i)
			}
			s.serves("ab")
		})
	}
	textLayout{3, 2, 1, 1}.run(t, "before its token, and another leader", func(s *textShard) {
		old := s.store(s.on[1], "*").load()
		s.add("a")
		s.Client().HandOver(s.t.Context(), "s", string(s.ID(s.on[1])), "test")
		s.add("b")
		s.replace(old, s.on[1])
		s.start(s.on[1])
		running := slices.DeleteFunc(s.Nodes(), func(i int) bool { return !s.Running(i) })
		for _, i := range running {
			s.Kill(i)
		}
		s.start(running...)
		s.start(s.on[0])
		s.serves("ab")
	})
}

// The best replica returns after the shard has gone on without it. It wins, or is kept if clients have written.
func TestWentBackLateReplica(t *testing.T) {
	for _, since := range []string{"", "n"} {
		check := func(s *textShard, late int) {
			s.add(since)
			s.start(late)
			if since == "" {
				s.serves("ab")
				return
			}
			s.serves("an")
			s.keeps(late, "ab")
		}
		for _, nodes := range []int{3, 5} { // among five, the old primary leads before a replica returns
			textLayout{nodes, 3, 1, 1}.run(t, "a lagging replica leads "+since, func(s *textShard) {
				old := s.store(s.on[0], "*").load()
				s.add("a")
				s.Kill(s.on[1])
				s.add("b")
				s.replace(old, s.on[0])
				s.start(s.on[0])
				s.start(s.on[1])
				check(s, s.on[2])
			})
		}
		textLayout{3, 2, 1, 1}.run(t, "it was replaced "+since, func(s *textShard) {
			s.goBack()
			s.start(s.on[0])
			s.WaitFor("another member", time.Hour, func() bool {
				return s.View(s.on[0]).Replication("s").Member(s.ID(s.on[1])) == nil
			})
			check(s, s.on[1])
		})
	}
}

// A killed primary returns with writes that nobody has confirmed. It gives them up without an alarm.
func TestWentBackIsNotUnconfirmed(t *testing.T) {
	textLayout{3, 3, 1, 1}.run(t, "killed", func(s *textShard) {
		s.add("a")
		more := s.store(s.on[0], "*").load()
		more.Text += "u"
		more.Offset++
		s.replace(more, s.on[0])
		s.start(s.on[1:]...)
		s.Client().HandOver(s.t.Context(), "s", "", "test")
		s.start(s.on[0])
		s.serves("a")
		s.keeps(s.on[0], "")
	})
}

// A file of another cluster can be loaded, and never erases what clients have written in this one.
func TestFileOfAnotherCluster(t *testing.T) {
	three := textLayout{3, 3, 1, 1}
	for _, token := range []placement.Token{2, 5000} {
		file := textData{placement.Position{Token: token, Offset: 70}, "f"}
		three.run(t, fmt.Sprint("everywhere ", token), func(s *textShard) {
			s.replace(file, s.on...)
			s.start(s.on[:2]...)
			s.add("n")
			s.replace(file)
			s.start(s.on...)
			s.serves("fn")
			s.keeps(s.on[2], "")
		})
	}
	file := textData{placement.Position{Token: 5000, Offset: 70}, "f"}
	three.run(t, "on one node of an empty shard", func(s *textShard) {
		s.replace(file, s.on[1])
		s.start(s.on...)
		s.serves("f")
	})
	textLayout{3, 2, 1, 1}.run(t, "on a primary that returns alone", func(s *textShard) {
		s.add("a")
		s.replace(file, s.on[0])
		s.start(s.on[0])
		s.start(s.on[1])
		s.keeps(s.on[1], "a")
	})
	textLayout{3, 2, 1, 1}.run(t, "the same with a low token", func(s *textShard) {
		s.add("a")
		s.replace(textData{placement.Position{Token: 2, Offset: 70}, "f"}, s.on[0])
		s.start(s.on[0])
		s.start(s.on[1])
		s.serves("a")
		s.keeps(s.on[0], "f")
	})
	three.run(t, "on one node of a used shard", func(s *textShard) {
		s.add("a")
		s.replace(file, s.on[0])
		s.start(s.on...)
		s.serves("a")
		s.keeps(s.on[0], "f")
	})
}
