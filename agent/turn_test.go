package agent

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// action is an empty reader that calls a function.
type action func()

// Read implements io.Reader.
func (a action) Read([]byte) (int, error) {
	a()
	return 0, io.EOF
}

// A PUT must not wait for a holder that it chose first, the next PUT must not even ask it, and the
// holder must get the content when it has recovered. The state shows it as alive when the PUT begins.
func TestPutTurnsToAnotherHolder(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var hang atomic.Pointer[chan struct{}] // while set, the volume of asked hangs
		var asked atomic.Value
		asked.Store("")
		w.startAll(func(cfg *Config) {
			volume, name := cfg.Testing.Volume, cfg.Node
			cfg.Testing.Volume = func() (int64, int64, error) {
				if until := hang.Load(); until != nil && asked.Load() == name {
					<-*until
				}
				return volume()
			}
		})
		var self, first string
		cut := func() { w.net.Cut(self, first) }
		for _, c := range []struct {
			name     string
			size, at int // the fault begins when the client has sent that much
			fault    func()
			own      bool
			within   time.Duration
		}{
			{"own disk hangs", 1000, 0, func() { hang.Store(new(make(chan struct{}))) }, true, 200 * time.Millisecond},
			{"slow link", 1000, 0, func() { w.net.Delay(self, first, 60*time.Millisecond) }, false, 200 * time.Millisecond},
			{"hangs after accepting", 1000, 999, cut, false, 200 * time.Millisecond},
			{"hangs in a stream", 28 * chunk, 4 * chunk, cut, false, time.Second},
		} {
			w.chain("web", 3)
			self, first = w.leader().name, "n1"
			if self == first {
				first = "n2"
			}
			asked.Store(self)
			slow, want := first, text(c.size)
			if c.own {
				slow = self
			}
			began := time.Now()
			body := io.MultiReader(bytes.NewReader(want[:c.at]), action(func() {
				if c.at > 0 {
					w.pass(20 * time.Millisecond) // the holders accept
					c.fault()
				}
			}), bytes.NewReader(want[c.at:]))
			if c.at == 0 {
				c.fault()
			}
			for _, within := range []time.Duration{c.within, 45 * time.Millisecond} {
				put, err := w.client(self).PutContent(t.Context(), "web", body, int64(len(want)))
				if took := time.Since(began); err != nil || took > within || slices.Contains(put.Holders, slow) {
					t.Errorf("%s: got %+v, %v after %v; want it without %s within %v", c.name, put, err, took, slow, within)
				}
				want = []byte(c.name)
				body, began = bytes.NewReader(want), time.Now()
			}
			if until := hang.Swap(nil); until != nil {
				close(*until)
			}
			w.net.Heal()
			w.net.Delay(self, first, 0)
			w.healthy("web")
			if f, err := w.agents[slow].store.Filestore(); err != nil {
				t.Fatal(err)
			} else if _, _, err := f.Open("web", sumOf(c.name)); err != nil {
				t.Errorf("%s: %s has not got the content: %v", c.name, slow, err)
			}
			w.pass(11 * time.Second) // until it is no longer avoided
		}
	})
}

// A GET must not wait for a source that hangs, and the next GET must not ask it.
func TestGetTurnsToAnotherSource(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		one, two := w.twoHolders("web")
		third := w.otherThan(one, two)
		if _, err := w.client(one.name).PutContent(t.Context(), "web", strings.NewReader("new"), 3); err != nil {
			t.Fatal(err)
		}
		w.pass(time.Second)
		w.net.Cut(third.name, min(one.name, two.name))
		for _, within := range []time.Duration{300 * time.Millisecond, 50 * time.Millisecond} {
			began := time.Now()
			got, err := w.get(third.name, "web", client.At(api.Stale))
			if took := time.Since(began); err != nil || string(got) != "new" || took > within {
				t.Errorf("got %q, %v after %v; want it within %v", got, err, took, within)
			}
		}
		w.net.Heal()
	})
}

// A PUT that too few nodes can store must say why. Each case adds to the one before.
func TestRefusedPutNamesCause(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(func(cfg *Config) { cfg.CapacityBytes = 1 << 30 })
		c := w.client()
		refused := func(id string, spec api.Spec, code api.Code, cause string) {
			t.Helper()
			if _, err := c.PutChain(t.Context(), id, spec); err != nil {
				t.Fatal(err)
			}
			_, err := c.PutContent(t.Context(), id, strings.NewReader("x"), 1, client.Within(time.Second))
			if !is(err, code) || !strings.Contains(err.Error(), cause) {
				t.Errorf("got %v, want %s and %q", err, code, cause)
			}
		}
		refused("many", api.Spec{Desired: new(7)}, api.TooFewHolders, "the cluster has only 3 nodes")
		refused("picky", api.Spec{Require: []string{"cores>=64"}}, api.TooFewHolders, `node n1 does not satisfy "cores>=64"`)
		refused("huge", api.Spec{SizeBytes: new(int64(2 << 30))}, api.NoSpace, "node n1 has no room")
		for _, node := range []string{"n2", "n3"} {
			if _, err := c.Cordon(t.Context(), node, "test"); err != nil {
				t.Fatal(err)
			}
		}
		refused("web", api.Spec{}, api.TooFewHolders, "node n2 is cordoned; node n3 is cordoned")
	})
}
