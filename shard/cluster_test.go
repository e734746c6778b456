package shard_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/shard"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

const rowBytes = 16 << 10

// rows is a store in which each write is a row of rowBytes. It takes the end of its reader for that of the data.
type rows struct {
	machine *machine
	dir     string
	state   atomic.Pointer[rowState]
}

type rowState struct {
	At   placement.Position
	Rows uint64 // that it really has; equal to the offset, unless some were lost
	Dir  string // in which it was written
}

func (m *machine) open(dir string) (shard.Store, error) {
	var state rowState
	text, _ := os.ReadFile(filepath.Join(dir, "state"))
	json.Unmarshal(text, &state)
	if m.style == "absolute paths" && state.Dir != "" && state.Dir != dir {
		return nil, errors.New("no such directory: " + state.Dir)
	}
	s := &rows{machine: m, dir: dir}
	s.state.Store(&state)
	return s, nil
}

func (s *rows) grow(count uint64) {
	if s.machine.style == "memory" {
		return
	}
	file, _ := os.Create(filepath.Join(s.dir, "rows"))
	file.Truncate(int64(count * rowBytes))
	file.Close()
}

func (s *rows) save(at placement.Position, count uint64) error {
	if err := s.machine.sync(); err != nil {
		return err
	}
	state := &rowState{at, count, s.dir}
	defer s.state.Store(state)
	if s.machine.style == "memory" {
		return nil
	}
	s.grow(count)
	text, _ := json.Marshal(state)
	return os.WriteFile(filepath.Join(s.dir, "state"), text, 0o600)
}

func (s *rows) add(token placement.Token, count uint64) error {
	old := s.state.Load()
	return s.save(placement.Position{Token: max(token, old.At.Token), Offset: old.At.Offset + count}, old.Rows+count)
}

func (s *rows) Position() (placement.Position, error) { return s.state.Load().At, nil }
func (s *rows) Lead(token placement.Token) error      { return s.add(token, 1) }
func (s *rows) Close() error                          { return nil }

func (s *rows) Send(w io.Writer, since uint64) error {
	at := s.state.Load().At
	if s.machine.style == "short log" && since > 0 && at.Offset-since > 2 {
		return errors.New("the log is trimmed")
	}
	_, err := fmt.Fprintln(w, at.Token, at.Offset)
	for i := since; i < at.Offset && err == nil; i++ {
		_, err = w.Write(make([]byte, rowBytes))
	}
	return err
}

func (s *rows) Receive(r io.Reader, since uint64) error {
	m := s.machine
	count := s.state.Load().Rows
	if since == 0 {
		count = 0
		m.fullCopies.Add(1)
		m.filling.Add(1)
		defer m.filling.Add(-1)
	}
	in := bufio.NewReader(r)
	var at placement.Position
	if _, err := fmt.Fscanln(in, &at.Token, &at.Offset); err != nil {
		return err
	}
	time.Sleep(time.Duration(m.pause.Load()))
	for {
		if _, err := in.Discard(rowBytes); err != nil {
			return s.save(at, count)
		}
		count++
		s.grow(count)
		time.Sleep(time.Duration(m.perRow.Load()))
	}
}

// machine is what outlasts the restarts of a node.
type machine struct {
	style   string
	dir     string
	secrets []string
	set     atomic.Pointer[shard.Set]

	fault         atomic.Pointer[func() error] // of each write to its volume
	volumeBytes   atomic.Int64
	pause, perRow atomic.Int64 // times that Receive takes

	fullCopies, filling atomic.Int64
}

func (m *machine) sync() error {
	if fault := m.fault.Load(); fault != nil {
		return (*fault)()
	}
	return nil
}

// fleet is a cluster with the shard "s". Node 1 has its primary, and the other nodes have replicas.
type fleet struct {
	*testcluster.Cluster
	t  *testing.T
	on [4]machine // by the number of the node
}

func withFleet(t *testing.T, style string, test func(f *fleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{t: t}
		for i := range f.on {
			f.on[i].style = style
			f.on[i].dir = t.TempDir()
			f.on[i].volumeBytes.Store(1 << 40)
		}
		f.Cluster = testcluster.Start(t, testcluster.Options{Nodes: 3, Service: f.serve})
		f.create("s")
		f.Settle()
		f.handOver(1)
		for i := range f.on {
			f.on[i].fullCopies.Store(0)
		}
		test(f)
	})
}

func (f *fleet) serve(ctx context.Context, h *testcluster.Host) error {
	m := &f.on[h.Config.Node[1]-'0']
	listener, err := h.Listen("tcp", h.IP+":80")
	if err != nil {
		return err
	}
	set, err := shard.New(shard.Config{
		Node: h.Config.Node, Dir: m.dir, Address: h.IP + ":80", Open: m.open, Secrets: m.secrets,
		Relocatable: m.style == "" || m.style == "pauses",
		Transport:   &http.Transport{DialContext: h.Dial},
	})
	if err != nil {
		return err
	}
	defer set.Close()
	set.SetVolume(m.sync, func() int64 { return m.volumeBytes.Load() - shard.SizeOf(m.dir) })
	m.set.Store(set)
	h.Config.Adapter = set
	h.Start()
	server := &http.Server{Handler: set}
	go server.Serve(listener)
	<-ctx.Done()
	return server.Close()
}

func (f *fleet) must(_ any, err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) create(chain string) {
	f.t.Helper()
	f.must(f.Client().PutChain(f.t.Context(), chain, api.Spec{Desired: new(3), Acks: new(1)}))
}

func (f *fleet) handOver(to int) {
	f.t.Helper()
	if f.WaitOwner("s") != to {
		f.must(f.Client().HandOver(f.t.Context(), "s", string(f.ID(to)), "test"))
	}
	f.Advance(3 * time.Second)
}

// use is the request of a client that waits for 3 s.
func (f *fleet) use(chain string, do func(*rows) error) error {
	ctx, cancel := context.WithTimeout(f.t.Context(), 3*time.Second)
	defer cancel()
	result := make(chan error, 1)
	for i := 1; i < len(f.on); i++ {
		if inside, leave, ok := f.on[i].set.Load().Enter(ctx, placement.ChainID(chain)); ok {
			go func() {
				defer leave()
				result <- shard.Use(inside, do)
			}()
			break
		}
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (f *fleet) write(chain string, count uint64) error {
	return f.use(chain, func(s *rows) error { return s.add(0, count) })
}

// wantWhole makes a node the primary, and checks that it has every row, and at least count.
func (f *fleet) wantWhole(node int, count uint64) {
	f.t.Helper()
	f.handOver(node)
	f.must(nil, f.use("s", func(s *rows) error {
		if got := s.state.Load(); s.machine != &f.on[node] || got.Rows != got.At.Offset || got.Rows < count {
			return fmt.Errorf("the primary has %+v, want all of %d or more rows on node %d", got, count, node)
		}
		return nil
	}))
}

// outdate stops node 3, writes, and erases the history of tokens, so that the node needs a full copy.
func (f *fleet) outdate(count uint64) {
	f.t.Helper()
	f.Stop(3)
	f.must(nil, f.write("s", count))
	f.handOver(2)
	f.must(nil, os.Remove(f.files(1, "s@*/tokens")[0]))
	f.handOver(1)
}

// breakDisks gives the volumes of some nodes a fault, until mend is called.
func (f *fleet) breakDisks(kind string, nodes ...int) (mend func()) {
	mended := make(chan struct{})
	fault := func() error {
		switch kind {
		case "takes no writes":
			return syscall.EROFS
		case "lacks descriptors":
			return syscall.EMFILE
		case "is slow":
			time.Sleep(15 * time.Second)
		case "hangs":
			<-mended
		}
		return nil
	}
	for _, node := range nodes {
		f.on[node].fault.Store(&fault)
	}
	return func() {
		for _, node := range nodes {
			f.on[node].fault.Store(nil)
		}
		close(mended)
		f.Advance(20 * time.Second)
	}
}

func (f *fleet) files(node int, pattern string) []string {
	paths, _ := filepath.Glob(filepath.Join(f.on[node].dir, pattern))
	return paths
}

func (f *fleet) wantFinding(text string) {
	f.t.Helper()
	status, err := f.Client().Status(f.t.Context())
	f.must(nil, err)
	if all := fmt.Sprint(status.Findings); !strings.Contains(all, text) {
		f.t.Errorf("no finding says %q: %s", text, all)
	}
}
