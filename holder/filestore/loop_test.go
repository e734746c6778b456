package filestore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// state is a fake of the replicated state. It returns the tasks that the test has set, and
// records reports as text.
type state struct {
	mu      sync.Mutex
	tasks   placement.Tasks
	change  chan struct{}
	reports []string
}

func (s *state) set(list ...placement.Task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tasks.Index++
	s.tasks.List = list
	close(s.change)
	s.change = make(chan struct{})
}

func (s *state) Tasks(ctx context.Context, after uint64) (placement.Tasks, error) {
	for {
		s.mu.Lock()
		d, change := s.tasks, s.change
		s.mu.Unlock()
		if d.Index > after {
			return d, nil
		}
		select {
		case <-change:
		case <-ctx.Done():
			return placement.Tasks{}, ctx.Err()
		}
	}
}

func (s *state) Report(_ context.Context, r placement.Report) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range r.Items {
		text := fmt.Sprintf("%s %d %s %.8s", i.Chain, i.Epoch, i.Phase, i.SHA256)
		if r.Inventory {
			text = "held " + text
		}
		s.reports = append(s.reports, strings.TrimSpace(text))
	}
	return nil
}

func (s *state) take() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	said := strings.Join(s.reports, ", ")
	s.reports = nil
	return said
}

// pipes is a listener whose connections are net.Pipe, so that fake time advances.
type pipes struct {
	conns chan net.Conn
	done  chan struct{}
}

func (p pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}

func (p pipes) Close() error   { return nil }
func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

// link serves a store inside a bubble and returns a client for it. Answers take a moment. Otherwise bytes could
// arrive in the turn of the loop that starts the pull, which would then report progress in some runs.
func link(t *testing.T, s *Store) Client {
	t.Helper()
	handler := s.Handler()
	return linkHandler(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(time.Millisecond)
		handler.ServeHTTP(w, r)
	}))
}

func linkHandler(t *testing.T, handler http.Handler) Client {
	t.Helper()
	p := pipes{make(chan net.Conn), make(chan struct{})}
	server := &http.Server{Handler: handler}
	served := make(chan error, 1)
	go func() { served <- server.Serve(p) }()
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		near, far := net.Pipe()
		select {
		case p.conns <- far:
			return near, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}}
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		close(p.done)
		server.Close()
		if err := <-served; !errors.Is(err, net.ErrClosed) && !errors.Is(err, http.ErrServerClosed) {
			t.Errorf("the server ended with %v", err)
		}
	})
	return Client{HTTP: &http.Client{Transport: transport}}
}

func task(chain placement.ChainID, phase placement.Phase, epoch placement.Epoch, c *placement.Content) placement.Task {
	t := assignment(chain, epoch, c, "n2").Task
	t.Phase, t.Settled = phase, true
	return t
}

// inBubble runs a scenario with a loop on a real store. Its source n2 is another real store
// behind HTTP.
func inBubble(t *testing.T, scenario func(t *testing.T, st *state, here, n2 *Store)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n2 := openStore(t, t.TempDir(), Config{})
		here := openStore(t, t.TempDir(), Config{Fetch: link(t, n2), ScrubRate: 1 << 40})
		st := &state{change: make(chan struct{}), tasks: placement.Tasks{
			Index: 1, Lineage: "l1", Incarnation: 7, DropGrace: 5 * time.Second, MoveDeadline: 10 * time.Minute,
		}}
		loop, err := holder.New(holder.Config{Runner: here, State: st, Reports: st, Space: here.Space, CheckDisk: func(context.Context) error { return here.CheckDisk() }})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			if err := loop.Run(ctx); !errors.Is(err, context.Canceled) {
				t.Errorf("the loop ended with %v", err)
			}
		})
		running.Go(func() {
			if err := here.Run(ctx); !errors.Is(err, context.Canceled) {
				t.Errorf("the store ended with %v", err)
			}
		})
		defer func() { cancel(); running.Wait() }()
		scenario(t, st, here, n2)
		if err := loop.Probe(t.Context()); err != nil {
			t.Errorf("probe: %v", err)
		}
	})
}

// settle waits for d, and until all goroutines are blocked.
func settle(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// A node pulls a chain over HTTP, finds that its content is damaged, reports it lost, pulls
// it again under a new epoch, and drops it.
func TestLoopOnDisk(t *testing.T) {
	inBubble(t, func(t *testing.T, st *state, here, n2 *Store) {
		b, c := content(50, 2<<20)
		receive(t, n2, Upload{Chain: "x", Epoch: 30}, b)
		st.set(task("x", placement.Pulling, 40, c))
		settle(time.Second)
		if got, want := st.take(), "x 40 ready "+c.SHA256[:8]; got != want {
			t.Fatalf("reported %q, want %q", got, want)
		}
		st.set(task("x", placement.Ready, 40, c))
		settle(time.Second)
		damaged := bytes.Clone(b)
		damaged[99] ^= 1
		if err := os.WriteFile(here.blobPath("x", c.SHA256), damaged, 0o644); err != nil {
			t.Fatal(err)
		}
		settle(25 * time.Hour) // the scrubber runs daily
		if got, want := st.take(), "x 40 lost "+c.SHA256[:8]; !strings.HasPrefix(got, want) {
			t.Fatalf("reported %q, want %q", got, want)
		}
		st.set(task("x", placement.Pulling, 50, c))
		settle(time.Second)
		st.set(task("x", placement.Ready, 50, c))
		settle(2 * time.Minute)
		wantHeld(t, here, copyLine("x", 50, c))
		wantBytes(t, here, "x", c, b)
		st.take()
		st.set(task("x", placement.Dropping, 50, c))
		settle(4 * time.Second)
		wantBytes(t, here, "x", c, b) // the grace period is not over
		settle(2 * time.Second)
		wantHeld(t, here)
		if got, want := st.take(), "x 50 dropped"; got != want {
			t.Fatalf("reported %q, want %q", got, want)
		}
	})
}

// S3: an uploaded version is kept beside the current one until the state says which one is
// current. Then the other is removed.
func TestLoopKeepsUploads(t *testing.T) {
	for _, committed := range []bool{true, false} {
		inBubble(t, func(t *testing.T, st *state, here, n2 *Store) {
			b1, v1 := content(60, 1000)
			b2, v2 := content(61, 2000)
			b3, v3 := content(62, 3000)
			receive(t, n2, Upload{Chain: "x", Epoch: 30}, b1)
			st.set(task("x", placement.Pulling, 40, v1))
			settle(time.Second)
			st.set(task("x", placement.Ready, 40, v1))
			receive(t, here, Upload{Chain: "x", Epoch: 40, Base: v1.Version}, b2)
			settle(time.Hour)
			wantHeld(t, here, copyLine("x", 40, v1), copyLine("x", 40, v2))
			if st.take(); committed {
				st.set(task("x", placement.Ready, 40, v2))
				settle(2 * time.Minute)
				wantHeld(t, here, copyLine("x", 40, v2))
				wantBytes(t, here, "x", v2, b2)
			} else {
				receive(t, here, Upload{Chain: "x", Epoch: 40, Base: v1.Version}, b3)
				st.set(task("x", placement.Ready, 40, v3))
				settle(2 * time.Minute)
				wantHeld(t, here, copyLine("x", 40, v3))
				wantBytes(t, here, "x", v3, b3)
			}
			if got := st.take(); got != "" {
				t.Errorf("reported %q, want nothing", got)
			}
		})
	}
}

// S4: the drop of epoch 40 is delayed while the chain is assigned to the node again. The
// copy of epoch 41 stays, even if the drop comes last.
func TestLoopSlowDrop(t *testing.T) {
	inBubble(t, func(t *testing.T, st *state, here, n2 *Store) {
		b, c := content(70, 1000)
		receive(t, n2, Upload{Chain: "x", Epoch: 30}, b)
		st.set(task("x", placement.Pulling, 40, c))
		settle(time.Second)
		old := wantHeld(t, here, copyLine("x", 40, c))[0]
		release, err := here.acquire(t.Context(), "x") // delays every change of x
		if err != nil {
			t.Fatal(err)
		}
		st.set(task("x", placement.Dropping, 40, c))
		settle(10 * time.Second) // the drop is waiting
		st.set(task("x", placement.Pulling, 41, c))
		settle(10 * time.Second)
		release()
		settle(10 * time.Second)
		if err := here.Drop(t.Context(), old); err != nil {
			t.Fatal(err)
		}
		wantHeld(t, here, copyLine("x", 41, c))
		wantBytes(t, here, "x", c, b)
	})
}
