package shard_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/shard"
)

// letters is a store with one letter for each write, and "." for each token.
type letters struct {
	file   string
	broken *atomic.Bool
	mu     sync.Mutex
}

type content struct {
	Token placement.Token
	Text  string
}

func (l *letters) edit(change func(*content)) (c content) {
	l.mu.Lock()
	defer l.mu.Unlock()
	data, _ := os.ReadFile(l.file)
	json.Unmarshal(data, &c)
	if change != nil {
		change(&c)
		data, _ = json.Marshal(c)
		os.WriteFile(l.file, data, 0o600)
	}
	return c
}

func (l *letters) Position() (placement.Position, error) {
	c := l.edit(nil)
	return placement.Position{Token: c.Token, Offset: uint64(len(c.Text))}, nil
}

func (l *letters) Lead(token placement.Token) error {
	l.edit(func(c *content) { *c = content{token, c.Text + "."} })
	return nil
}

func (l *letters) Send(w io.Writer, since uint64) error {
	c := l.edit(nil)
	json.NewEncoder(w).Encode(content{c.Token, c.Text[since:]})
	return l.Close()
}

func (l *letters) Receive(r io.Reader, since uint64) error {
	var more content
	if err := errors.Join(json.NewDecoder(r).Decode(&more), l.Close()); err != nil {
		return err
	}
	l.edit(func(c *content) { *c = content{more.Token, c.Text[:since] + more.Text} })
	return nil
}

func (l *letters) Close() error {
	if l.broken.Load() {
		return errors.New("bad disk")
	}
	return nil
}

var name = holder.Replica{Chain: "x", ID: "1"}

// node is a set that gets its steps from the test.
type node struct {
	*shard.Set
	t      *testing.T
	cfg    shard.Config
	store  *letters
	broken atomic.Bool
}

// withPair runs a test on a primary a, which serves under token 5 with acks 1, and its replica b.
func withPair(t *testing.T, test func(t *testing.T, a, b *node)) {
	synctest.Test(t, func(t *testing.T) {
		network := simnet.New(1)
		defer network.Close()
		var both [2]*node
		for i, id := range []string{"a", "b"} {
			host, n := network.Host(id, fmt.Sprint("10.0.0.", i+1)), &node{t: t}
			dial := func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) }
			n.cfg = shard.Config{Node: id, Dir: t.TempDir(), Address: id + ":80", Transport: &http.Transport{DialContext: dial}}
			n.cfg.Open = func(dir string) (shard.Store, error) {
				n.store = &letters{file: filepath.Join(dir, "letters"), broken: &n.broken}
				return n.store, nil
			}
			n.Set, _ = shard.New(n.cfg)
			listener, _ := host.Listen(":80")
			go http.Serve(listener, n.Set)
			n.Do(t.Context(), holder.Step{Replica: name, Role: holder.RoleSealed})
			both[i] = n
		}
		defer func() {
			both[1].Close()
			both[0].Close()
		}()
		both[0].takeOver(5, both[1])
		test(t, both[0], both[1])
	})
}

func (n *node) try(s holder.Step) (holder.CopyState, error) {
	ctx, cancel := context.WithTimeout(n.t.Context(), 2*time.Second)
	defer cancel()
	s.Replica, s.Member, s.Acks = name, true, 1
	return n.Do(ctx, s)
}

func (n *node) do(s holder.Step) holder.CopyState {
	n.t.Helper()
	state, err := n.try(s)
	if err != nil {
		n.t.Fatal(err)
	}
	time.Sleep(100 * time.Millisecond)
	return state
}

func (n *node) seal() *placement.Position { return n.do(holder.Step{Role: holder.RoleSealed}).Position }

func leads(token placement.Token, serve bool, attach ...placement.NodeID) holder.Step {
	return holder.Step{Role: holder.RolePrimary, Token: token, Serve: serve, Attach: attach}
}

func follows(token placement.Token, primary *node) holder.Step {
	return holder.Step{Role: holder.RoleReplica, Token: token, Primary: primary.cfg.Address}
}

func (n *node) takeOver(token placement.Token, replica *node) {
	n.do(holder.Step{Role: holder.RolePrimary, Token: token, Promote: true, From: n.seal()})
	n.do(leads(token, true, placement.NodeID(replica.cfg.Node)))
	replica.do(follows(token, n))
}

func (n *node) restart() {
	n.Close()
	n.Set, _ = shard.New(n.cfg)
}

var errClosed = errors.New("the gate is closed")

// write adds letters, which takes a while. Without letters, it is a read.
func (n *node) write(text string, takes time.Duration) error {
	ctx, cancel := context.WithTimeout(n.t.Context(), 10*time.Second)
	defer cancel()
	ctx, leave, ok := n.Enter(ctx, name.Chain)
	if !ok {
		return errClosed
	}
	defer leave()
	return shard.Use(ctx, func(l *letters) error {
		time.Sleep(takes)
		l.edit(func(c *content) { c.Text += text })
		return nil
	})
}

func (n *node) answers(text string, want error) {
	n.t.Helper()
	if err := n.write(text, 0); !errors.Is(err, want) {
		n.t.Errorf("writing %q to %s: got %v, want %v", text, n.cfg.Node, err, want)
	}
}

func (n *node) has(want string) {
	n.t.Helper()
	if got := n.store.edit(nil).Text; got != want {
		n.t.Errorf("%s has %q, want %q", n.cfg.Node, got, want)
	}
}

// Neither a write nor a read of it is confirmed without an attached replica that follows the same token.
func TestOnlyAReplicaConfirms(t *testing.T) {
	for fault, cause := range map[string]func(a, b *node){
		"sealed":      func(_, b *node) { b.seal() },
		"detached":    func(a, _ *node) { a.do(leads(5, true)) },
		"other token": func(a, b *node) { b.do(follows(6, a)) },
	} {
		t.Run(fault, func(t *testing.T) {
			withPair(t, func(_ *testing.T, a, b *node) {
				a.answers("k", nil)
				b.has(".k")
				b.answers("k", errClosed)
				cause(a, b)
				a.answers("u", shard.ErrUnconfirmed)
				a.answers("", shard.ErrUnconfirmed)
			})
		})
	}
}

// An old primary gives up the writes that its successor lacks, and does not lead again without a promotion.
func TestFailover(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		a.answers("k", nil)
		b.seal()
		a.answers("u", shard.ErrUnconfirmed)
		a.seal()
		moved := holder.Step{Role: holder.RolePrimary, Token: 6, Promote: true, From: b.seal()}
		for _, step := range []holder.Step{leads(5, true), moved} {
			if role := a.do(step).Role; role != holder.RoleSealed {
				t.Errorf("%+v has made the copy %s", step, role)
			}
		}
		b.takeOver(7, a)
		b.answers("n", nil)
		a.has(".k.n")
		a.answers("x", errClosed)
	})
}

// A lock-out lets a short request finish, and succeeds only when no request can write.
func TestLockOut(t *testing.T) {
	for takes, want := range map[time.Duration]error{time.Second / 2: nil, 3 * time.Second: shard.ErrUnconfirmed} {
		withPair(t, func(t *testing.T, a, _ *node) {
			inside, leave, _ := a.Enter(t.Context(), name.Chain)
			leave()
			written := make(chan error)
			go func() { written <- a.write("k", takes) }()
			synctest.Wait()
			if _, err := a.try(leads(5, false, "b")); (err == nil) != (want == nil) {
				t.Errorf("the lock-out beside a write of %v: %v", takes, err)
			}
			if err := <-written; !errors.Is(err, want) {
				t.Errorf("a write of %v: %v", takes, err)
			}
			a.answers("x", errClosed)
			shard.Use(context.WithoutCancel(inside), func(*letters) error { panic("a detached context reaches the store") })
		})
	}
}

// R6: an empty member has a position only if it has never had data, also after a restart.
func TestEmptyCopy(t *testing.T) {
	withPair(t, func(t *testing.T, _, b *node) {
		b.restart()
		os.Remove(b.store.file)
		if at := b.seal(); at != nil {
			t.Errorf("a copy that has lost its data is at %v", at)
		}
		b.Do(t.Context(), holder.Step{Replica: name, Role: holder.RoleSealed})
		b.restart()
		if b.seal() == nil {
			t.Error("a copy that entered empty has no position")
		}
	})
}

// A primary whose store has deleted its files confirms no read of the empty store.
func TestPrimaryLosesItsData(t *testing.T) {
	withPair(t, func(_ *testing.T, a, _ *node) {
		a.answers("k", nil)
		os.Remove(a.store.file)
		a.answers("", shard.ErrUnconfirmed)
	})
}

// A replica's steps fail while its own store does, also across seals. The primary's failure is only a warning.
func TestFailingStore(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		a.broken.Store(true)
		a.answers("k", shard.ErrUnconfirmed)
		if warning := b.do(follows(5, a)).Warning; !strings.Contains(warning, "bad disk") {
			t.Errorf("the warning is %q", warning)
		}
		b.has(".")
		b.broken.Store(true)
		a.broken.Store(false)
		time.Sleep(time.Second)
		for range 2 {
			if _, err := b.try(follows(5, a)); err == nil {
				t.Error("a replica that stores nothing seems well")
			}
			b.seal()
		}
		b.broken.Store(false)
		b.do(follows(5, a))
		b.has(".k")
	})
}

// R10: a copy that is set aside keeps its data, even if the step is repeated.
func TestSetAside(t *testing.T) {
	withPair(t, func(t *testing.T, _, b *node) {
		aside := holder.Replica{Chain: name.Chain, ID: "old"}
		for range 2 {
			b.seal()
			b.do(holder.Step{Role: holder.RoleDropped, Aside: aside.ID})
		}
		if held, err := b.Held(t.Context()); !slices.Equal(held, []holder.Replica{aside}) {
			t.Errorf("the node holds %v: %v", held, err)
		}
		b.Do(t.Context(), holder.Step{Replica: aside, Role: holder.RoleSealed, Member: true})
		b.has(".")
		b.Do(t.Context(), holder.Step{Replica: aside, Role: holder.RoleDropped})
		if left, _ := os.ReadDir(b.cfg.Dir); len(left) > 0 {
			t.Errorf("a drop has left %v", left)
		}
	})
}

// A set must know its free space without a copy, but not without its directory.
func TestFreeBytesWithoutCopy(t *testing.T) {
	dir := t.TempDir()
	open := func(string) (shard.Store, error) { return new(letters), nil }
	set, err := shard.New(shard.Config{Node: "a", Dir: dir, Address: "a:80", Open: open})
	if err != nil {
		t.Fatal(err)
	}
	defer set.Close()
	if free, known := set.FreeBytes(); !known || free == 0 {
		t.Errorf("%d bytes are free, known: %v", free, known)
	}
	os.RemoveAll(dir)
	if _, known := set.FreeBytes(); known {
		t.Error("the free space of a missing directory is known")
	}
}
