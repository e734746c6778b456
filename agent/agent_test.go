package agent

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/content"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// How package content uploads.
const (
	chunk         = 256 << 10              // bytes per chunk
	acceptTimeout = 300 * time.Millisecond // before it asks another node in addition to one that has not answered
)

// Any node must accept content and serve exactly its bytes and sections of them, and all
// desired copies must appear. The chain is created and filled through a node that is not
// the leader, and read through each node.
//
//race:sample
func TestContentThroughAnyNode(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		others := []string{"n1", "n2", "n3"}
		want := text(3*chunk + 17)
		desired := 3
		through := others[0]
		if through == w.leader().name {
			through = others[1]
		}
		c := w.client(through)
		if _, err := c.PutChain(t.Context(), "web", api.Spec{Desired: &desired}); err != nil {
			t.Fatal(err)
		}
		put, err := c.PutContent(t.Context(), "web", bytes.NewReader(want), int64(len(want)))
		if err != nil {
			t.Fatal(err)
		}
		if len(put.Holders) != 2 || put.Size != int64(len(want)) || put.Version == 0 {
			t.Errorf("got %+v, want 2 holders, the size and a version", put)
		}
		for _, name := range others {
			got, err := w.get(name, "web")
			if err != nil || !bytes.Equal(got, want) {
				t.Errorf("through %s: %d bytes, %v; want the %d bytes that were put", name, len(got), err, len(want))
			}
			got, err = w.get(name, "web", client.Range(chunk-5, 10))
			if err != nil || !bytes.Equal(got, want[chunk-5:chunk+5]) {
				t.Errorf("a part through %s: %q, %v", name, got, err)
			}
		}
		if chain := w.healthy("web"); chain.Content == nil || chain.Content.SHA256 != put.SHA256 || len(chain.Holders) != 3 {
			t.Errorf("got %+v, want three holders of %s", chain, put.SHA256)
		}
		empty, err := c.PutContent(t.Context(), "web", bytes.NewReader(nil), 0)
		if err != nil || empty.Size != 0 {
			t.Errorf("an empty content: %+v, %v", empty, err)
		}
		if got, err := w.get("n1", "web"); err != nil || len(got) != 0 {
			t.Errorf("an empty content reads as %d bytes, %v", len(got), err)
		}
	})
}

// A conditional PUT must change nothing if the chain has other content. The retry of a
// PUT that was applied must get the same answer as the first time, although its condition
// no longer holds.
func TestPutOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		w.chain("web", 2)
		c := w.client()
		put := func(body string, opts ...client.CallOption) (*api.ContentPut, error) {
			return c.PutContent(t.Context(), "web", strings.NewReader(body), int64(len(body)), opts...)
		}
		one, err := put("one")
		if err != nil {
			t.Fatal(err)
		}
		two, err := put("two", client.IfSHA256(one.SHA256), client.Key("k"))
		if err != nil {
			t.Fatal(err)
		}
		again, err := put("two", client.IfSHA256(one.SHA256), client.Key("k"))
		if err != nil || again.Version != two.Version {
			t.Errorf("the retry: %+v, %v; want version %d", again, err, two.Version)
		}
		if _, err := put("three", client.IfSHA256(one.SHA256)); !is(err, api.StaleContent) {
			t.Errorf("a stale condition: %v, want %s", err, api.StaleContent)
		}
		if _, err := put("three", client.IfSHA256(one.SHA256), client.Key("k")); !is(err, api.IdempotencyMismatch) {
			t.Errorf("another body under the same key: %v, want %s", err, api.IdempotencyMismatch)
		}
		if got, err := w.get("n2", "web"); err != nil || string(got) != "two" {
			t.Errorf("got %q, %v; want two", got, err)
		}
	})
}

// Without enough holders, a PUT must store nothing and ask the client to retry. One of
// two holders is down; what the other one has stored must be discarded.
func TestTooFewHolders(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		gone, stays := w.twoHolders("web")
		w.net.Kill(gone.name)
		gone.Kill()
		<-gone.done
		began := time.Now()
		_, err := w.client(stays.name).PutContent(t.Context(), "web", strings.NewReader("new"), 3, client.Within(3*time.Second))
		if !is(err, api.TooFewHolders) {
			t.Errorf("got %v, want %s", err, api.TooFewHolders)
		}
		if took := time.Since(began); took < 3*time.Second || took > 20*time.Second {
			t.Errorf("it gave up after %v, wanted about 3s (and retries of the client)", took)
		}
		w.until("nothing of it stays on "+stays.name, func() bool { return len(w.staged(stays)) == 0 })
		if c, err := w.client(stays.name).Chain(t.Context(), "web"); err != nil || c.Content != nil {
			t.Errorf("got %+v, %v; want no content", c, err)
		}
	})
}

// A hanging holder must not fail a PUT that other nodes can store. The state shows the
// node as alive, but its connection to the receiving node, which would ask it next after
// itself, is cut. It must not appear in the answer.
func TestFrozenHolder(t *testing.T) {
	for _, size := range []int{0, 7, 3 * chunk} {
		inBubble(t, func(t *testing.T, w *world) {
			w.startAll()
			w.chain("web", 3)
			asked, frozen := w.leader(), w.agents["n1"]
			if asked == frozen {
				frozen = w.agents["n2"]
			}
			w.net.Cut(asked.name, frozen.name)
			began := time.Now()
			put, err := w.client(asked.name).PutContent(t.Context(), "web", bytes.NewReader(text(size)), int64(size))
			if err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took > 2*acceptTimeout {
				t.Errorf("%d bytes took %v, want about %v", size, took, acceptTimeout)
			}
			if len(put.Holders) != 2 || slices.Contains(put.Holders, frozen.name) {
				t.Errorf("%d bytes went to %v, want two nodes without %s", size, put.Holders, frozen.name)
			}
			w.net.Heal()
			w.healthy("web")
			if got, err := w.get(frozen.name, "web"); err != nil || !bytes.Equal(got, text(size)) {
				t.Errorf("got %d bytes of %d, %v", len(got), size, err)
			}
		})
	}
}

// A hanging holder must not count as having accepted, however long the wait. One of two
// holders stops answering on a connection that was used before. The PUT must fail at its
// deadline and name that node.
func TestFrozenHolderCounts(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		frozen, asked := w.twoHolders("web")
		c := w.client(asked.name)
		if _, err := c.PutContent(t.Context(), "web", strings.NewReader("old"), 3); err != nil {
			t.Fatal(err)
		}
		w.net.Cut(asked.name, frozen.name)
		began := time.Now()
		_, err := c.PutContent(t.Context(), "web", strings.NewReader("new"), 3, client.Within(3*time.Second))
		if want := "node " + frozen.name + " "; !is(err, api.TooFewHolders) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s and %q", err, api.TooFewHolders, want)
		}
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("it gave up after %v, wanted about 3s (and retries of the client)", took)
		}
		w.net.Heal()
		if got, err := w.get(frozen.name, "web"); err != nil || string(got) != "old" {
			t.Errorf("got %q, %v; want old", got, err)
		}
	})
}

// A PUT must wait for an unreachable holder. One of two is cut off while it is asked;
// when it returns, the PUT must succeed.
func TestHolderReturns(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		gone, stays := w.twoHolders("web")
		third := w.otherThan(gone, stays)
		w.net.Partition([]string{gone.name}, []string{stays.name, third.name, "browser"})
		failed := make(chan error, 1)
		go func() {
			_, err := w.client(stays.name).PutContent(t.Context(), "web", strings.NewReader("new"), 3, client.Within(time.Minute))
			failed <- err
		}()
		w.until("it is not alive", func() bool {
			n := stays.Node().View().Node(placement.NodeID(gone.name))
			return n != nil && n.State != placement.NodeAlive
		})
		select {
		case err := <-failed:
			t.Fatalf("it ended with %v before there were two", err)
		default:
		}
		w.net.Heal()
		if err := <-failed; err != nil {
			t.Error(err)
		}
	})
}

// The retry of a PUT must get the same answer as the first time, including the list of
// holders. It is sent through each node, which would store the content on its own disk
// first.
func TestPutAnswersOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		w.chain("web", 3)
		var first *api.ContentPut
		for _, name := range []string{"n3", "n1", "n2"} {
			put, err := w.client(name).PutContent(t.Context(), "web", strings.NewReader("one"), 3, client.Key("k"))
			if err != nil {
				t.Fatal(err)
			}
			if first == nil {
				first = put
				w.healthy("web") // by now, all three have it
			}
			if diff := cmp.Diff(first, put); diff != "" || len(put.Holders) != 2 {
				t.Errorf("through %s, other than the first time or not two holders %v: %s", name, put.Holders, diff)
			}
		}
	})
}

// Of two concurrent PUTs with the same base, one must win. When the loser's client gets
// its answer, no disk may have the loser's content any longer. Both start before either
// ends.
//
//race:sample
func TestTwoWriters(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		w.chain("web", 3)
		bodies := []string{"the winner's bytes", "the loser's bytes"}
		var pipes []*io.PipeWriter
		answers := make([]chan error, 2)
		for i, body := range bodies {
			r, pipe := io.Pipe()
			pipes, answers[i] = append(pipes, pipe), make(chan error, 1)
			go func() {
				_, err := w.client("n1").PutContent(t.Context(), "web", r, int64(len(body)))
				answers[i] <- err
			}()
			if _, err := io.WriteString(pipe, body[:4]); err != nil {
				t.Fatal(err)
			}
		}
		for i, body := range bodies {
			io.WriteString(pipes[i], body[4:])
			pipes[i].Close()
			err := <-answers[i]
			if i == 0 && err != nil || i == 1 && !is(err, api.StaleContent) {
				t.Errorf("writer %d: got %v", i, err)
			}
		}
		for _, m := range w.agents {
			stored, err := m.store.Filestore()
			if err != nil {
				t.Fatal(err)
			}
			if _, _, err := stored.Open("web", sumOf(bodies[1])); err == nil {
				t.Errorf("%s still has the loser's bytes", m.name)
			}
		}
		if got, err := w.get("n2", "web"); err != nil || string(got) != bodies[0] {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

// If a holder fails during a PUT, the PUT must fail with a clear error and leave nothing
// behind. A second PUT must succeed once there are enough holders again.
//
//race:sample
func TestHolderDiesMidway(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		dies, stays := w.twoHolders("web")
		body := text(40 * chunk)
		reader, writer := io.Pipe()
		failed := make(chan error, 1)
		go func() {
			_, err := w.client(stays.name).PutContent(t.Context(), "web", reader, int64(len(body)))
			reader.CloseWithError(errors.New("nobody reads any more"))
			failed <- err
		}()
		if _, err := writer.Write(body[:len(body)/2]); err != nil {
			t.Fatal(err)
		}
		w.net.Kill(dies.name)
		dies.Kill()
		<-dies.done
		writer.Write(body[len(body)/2:])
		writer.Close()
		if err := <-failed; !is(err, api.TooFewHolders) || !strings.Contains(err.Error(), "node "+dies.name) {
			t.Errorf("got %v, want %s naming node %s", err, api.TooFewHolders, dies.name)
		}
		w.until("nothing of it stays on "+stays.name, func() bool { return len(w.staged(stays)) == 0 })
		w.net.Revive(dies.name)
		w.start(int(dies.name[1] - '0'))
		w.healthy("web")
		if _, err := w.client(stays.name).PutContent(t.Context(), "web", bytes.NewReader(body), int64(len(body))); err != nil {
			t.Error(err)
		}
		if got, err := w.get(dies.name, "web"); err != nil || !bytes.Equal(got, body) {
			t.Errorf("got %d bytes, %v; want all", len(got), err)
		}
	})
}

// A reader must get the whole content although the source dies midway: the rest comes
// from another live copy. The content is read through the node without a copy.
func TestSourceDiesMidway(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		one, two := w.twoHolders("web")
		third := w.otherThan(one, two)
		want := text(64 * chunk)
		if _, err := w.client(one.name).PutContent(t.Context(), "web", bytes.NewReader(want), int64(len(want))); err != nil {
			t.Fatal(err)
		}
		c, err := w.client(third.name).Content(t.Context(), "web")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		got := make([]byte, len(want)/4)
		if _, err := io.ReadFull(c, got); err != nil {
			t.Fatal(err)
		}
		first := one // the source with the lower node id is asked first
		if two.name < one.name {
			first = two
		}
		w.net.Kill(first.name)
		first.Kill()
		<-first.done
		rest, err := io.ReadAll(c)
		if err != nil || !bytes.Equal(slices.Concat(got, rest), want) {
			t.Errorf("got %d bytes, %v; want all %d", len(got)+len(rest), err, len(want))
		}
	})
}

// A reader must get the whole content although the source hangs, midway or before the
// first byte: the rest comes from another live copy. The content is read through the node
// without a copy, and its connection to the first source is cut. The state still shows
// that source as alive.
func TestSourceHangs(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		one, two := w.twoHolders("web")
		third := w.otherThan(one, two)
		want := text(64 * chunk)
		if _, err := w.client(one.name).PutContent(t.Context(), "web", bytes.NewReader(want), int64(len(want))); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		c, err := w.client(third.name).Content(ctx, "web")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		got := make([]byte, len(want)/4)
		if _, err := io.ReadFull(c, got); err != nil {
			t.Fatal(err)
		}
		w.net.Cut(third.name, min(one.name, two.name)) // the source that is asked first
		rest, err := io.ReadAll(c)
		if err != nil || !bytes.Equal(slices.Concat(got, rest), want) {
			t.Errorf("midway: got %d bytes, %v; want all %d", len(got)+len(rest), err, len(want))
		}
		again, err := w.client(third.name).Content(ctx, "web", client.At(api.Stale)) // the leader may be the one that hangs
		if err != nil {
			t.Fatal(err)
		}
		defer again.Close()
		if got, err := io.ReadAll(again); err != nil || !bytes.Equal(got, want) {
			t.Errorf("from the first byte on: got %d bytes, %v; want all %d", len(got), err, len(want))
		}
		w.net.Heal()
	})
}

// In a cluster of this build, a small content gets no files of its own.
func TestSmallContentSharesFile(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		one, two := w.twoHolders("web")
		want := text(3000)
		if _, err := w.client(one.name).PutContent(t.Context(), "web", bytes.NewReader(want), int64(len(want))); err != nil {
			t.Fatal(err)
		}
		if got, err := w.get(w.otherThan(one, two).name, "web"); err != nil || !bytes.Equal(got, want) {
			t.Errorf("read %d bytes: %v", len(got), err)
		}
		for _, path := range w.files() {
			if filepath.Ext(path) == ".blob" {
				t.Errorf("found %s", path)
			}
		}
	})
}

// A node reports damaged copies as soon as it notices them, not at its next regular listing, and
// gets them again. Meanwhile it serves the content from another copy.
func TestDamageIsRepairedAtOnce(t *testing.T) {
	want := text(3000)
	for name, damage := range map[string]func([]byte) []byte{
		"content": func(b []byte) []byte { return bytes.ReplaceAll(b, want, make([]byte, len(want))) },
		"file":    func(b []byte) []byte { return b[:100] },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				w.startAll()
				w.chain("web", 3)
				if _, err := w.client("n1").PutContent(t.Context(), "web", bytes.NewReader(want), int64(len(want))); err != nil {
					t.Fatal(err)
				}
				<-time.After(20 * time.Second) // until nothing else makes the node list the chain
				path := filepath.Join(w.root, "n1", contentDir, "small.db")
				b, err := os.ReadFile(path)
				if err := errors.Join(err, os.WriteFile(path, damage(b), 0o644)); err != nil {
					t.Fatal(err)
				}
				if got, err := w.get("n1", "web"); err != nil || !bytes.Equal(got, want) {
					t.Errorf("read %d bytes: %v", len(got), err)
				}
				<-time.After(5 * time.Second) // simulated
				if b, err := os.ReadFile(path); err != nil || !bytes.Contains(b, want) {
					t.Errorf("the node does not have the content again: %v", err)
				}
			})
		})
	}
}

// A node without a copy must never serve corrupt data from the first source as a complete
// answer, even if the other copy has the last bytes. The reader must get an error, and
// the right content once the corrupt copy is gone.
func TestCorruptContentIsNotServed(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		one, two := w.twoHolders("web")
		third := w.otherThan(one, two)
		want := text(64 * chunk)
		if _, err := w.client(one.name).PutContent(t.Context(), "web", bytes.NewReader(want), int64(len(want))); err != nil {
			t.Fatal(err)
		}
		first := one // the source with the lower node id is asked first
		if two.name < one.name {
			first = two
		}
		corrupt := bytes.Clone(want)
		corrupt[1] ^= 4
		found := false
		for _, path := range w.files() {
			if b, err := os.ReadFile(path); err == nil && bytes.Equal(b, want) && strings.HasPrefix(path, filepath.Join(w.root, first.name)) {
				found = os.WriteFile(path, corrupt, 0o600) == nil
			}
		}
		if !found {
			t.Fatalf("no file of %s has the content", first.name)
		}
		if got, err := w.get(third.name, "web"); err == nil {
			t.Errorf("%d bytes came as a whole answer, right ones: %t", len(got), bytes.Equal(got, want))
		}
		w.until("the rotten copy is not asked", func() bool {
			got, err := w.get(third.name, "web")
			if err == nil && !bytes.Equal(got, want) {
				t.Error("rot came as a whole answer")
			}
			return err == nil
		})
	})
}

// The API must answer before the node is ready, and say that it is not. A request that
// needs a leader must wait and then fail with a clear error. Only one of three machines
// runs.
func TestAnswersBeforeReady(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		m := w.start(1)
		w.until("the port is bound", func() bool { return m.HTTPAddr() != "" })
		get := func(path string) int {
			resp, err := (&http.Client{Transport: w.checked()}).Get("http://" + m.HTTPAddr() + path)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			return resp.StatusCode
		}
		for path, want := range map[string]int{
			"/livez": 200, "/readyz": 503, "/v1/status?consistency=stale": 200, "/v1/chains/web?timeout=1s": 503, "/metrics": 200,
		} {
			if got := get(path); got != want {
				t.Errorf("%s: got %d, want %d", path, got, want)
			}
		}
		select {
		case <-m.Ready():
			t.Error("ready without a cluster")
		default:
		}
	})
}

// A leader that is stopped must transfer leadership: the next write through another node
// is accepted at once, event streams end, and Run returns nil.
//
//race:sample
func TestGracefulStop(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		old := w.leader()
		next := w.otherThan(old, old)
		resp, err := (&http.Client{Transport: w.checked()}).Get("http://" + old.HTTPAddr() + "/v1/events")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		began := time.Now()
		old.cancel()
		<-old.done
		if old.err != nil {
			t.Errorf("Run returned %v", old.err)
		}
		if took := time.Since(began); took > 500*time.Millisecond {
			t.Errorf("stopping took %v with nothing but a watcher there", took)
		}
		if _, err := io.ReadAll(resp.Body); err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("the event stream ended with %v", err)
		}
		began = time.Now()
		if _, err := w.client(next.name).PutChain(t.Context(), "after", api.Spec{}); err != nil {
			t.Error(err)
		}
		if took := time.Since(began); took > 500*time.Millisecond {
			t.Errorf("the next write took %v", took)
		}
	})
}

// When an agent is stopped, writes in progress must be finished, both for a client and
// for another node that stores a copy. The second half of the content arrives a moment
// later. New connections must be refused.
//
//race:sample
func TestFinishesWrites(t *testing.T) {
	for what, role := range map[string]int{"the client's": 0, "another holder": 1} {
		t.Run(what, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				w.startAll()
				chain := w.chain("web", 2) // both holders must store the content
				stopped := w.agents[chain.Holders[role].Node]
				r, pipe := io.Pipe()
				answer := make(chan error, 1)
				go func() {
					_, err := w.client(chain.Holders[0].Node).PutContent(t.Context(), "web", r, 8)
					answer <- err
				}()
				if _, err := io.WriteString(pipe, "some"); err != nil {
					t.Fatal(err)
				}
				w.pass(100 * time.Millisecond) // wait for the request to arrive
				stopped.cancel()
				w.pass(drainTimeout / 2)
				if conn, err := w.web.DialContext(t.Context(), "tcp", stopped.HTTPAddr()); err == nil {
					conn.Close()
					t.Error("it still takes connections")
				}
				io.WriteString(pipe, "more")
				if err := <-answer; err != nil {
					t.Error(err)
				}
				<-stopped.done
				if stopped.err != nil {
					t.Error(stopped.err)
				}
			})
		})
	}
}

// Kill must end an agent at once, whatever is in progress.
//
//race:sample
func TestKill(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll()
		w.chain("web", 3)
		m := w.leader()
		r, pipe := io.Pipe()
		answer := make(chan error, 1)
		go func() {
			_, err := w.client(m.name).PutContent(t.Context(), "web", r, 8)
			answer <- err
		}()
		if _, err := io.WriteString(pipe, "some"); err != nil {
			t.Fatal(err)
		}
		w.pass(100 * time.Millisecond) // wait for the request to arrive
		m.cancel()                     // starts a clean shutdown, which would wait
		began := time.Now()
		m.Kill()
		<-m.done
		if took := time.Since(began); took > 100*time.Millisecond || m.err != nil {
			t.Errorf("it ended after %v with %v", took, m.err)
		}
		pipe.Close()
		if err := <-answer; err == nil {
			t.Error("the write succeeded")
		}
	})
}

// If a port cannot be bound, Run must return an error that names it.
func TestPortInUse(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		m := w.start(1)
		w.until("the port is bound", func() bool { return m.HTTPAddr() != "" })
		second := w.start(2, func(c *Config) { c.Testing.Network, c.HTTP = w.net.Host("n1", nodeIP(1)), nodeIP(1)+":7401" })
		<-second.done
		if want := "HTTP address 10.0.0.1:7401 is in use"; second.err == nil || !strings.Contains(second.err.Error(), want) {
			t.Errorf("got %v, want %q in it", second.err, want)
		}
	})
}

// New must refuse contradictory settings with an error that names the field.
func TestConfig(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"runner: ":                func(c *Config) { c.Runner, c.ExternalRunner = content.NewStore(), true },
		"content-dir":             func(c *Config) { c.ExternalRunner, c.ContentDir = true, "x" },
		"disk-reserve":            func(c *Config) { c.DiskReserve = -1 },
		"service-check: \"up\"":   func(c *Config) { c.ServiceCheck = "up" },
		"can own chains":          func(c *Config) { c.ServiceAddr, c.ServiceCheck = "h:1", "tcp" },
		"service: requires":       func(c *Config) { c.Service = "x" },
		"service: Service and":    func(c *Config) { c.Service, c.Own = "x", func(context.Context, holder.Ownership) error { return nil } },
		"adapter: Adapter and":    func(c *Config) { c.Adapter, c.AdapterCommand = struct{ holder.Adapter }{}, "x" },
		"combined with a runner":  func(c *Config) { c.Adapter, c.ExternalRunner = struct{ holder.Adapter }{}, true },
		"combined with a service": func(c *Config) { c.Adapter, c.Service = struct{ holder.Adapter }{}, "x" },
		"with service-check":      func(c *Config) { c.Adapter, c.ServiceCheck = struct{ holder.Adapter }{}, "tcp" },
		"http: \"nowhere\"":       func(c *Config) { c.HTTP = "nowhere" },
		"http: \"0.0.0.0:1\"":     func(c *Config) { c.HTTP = "0.0.0.0:1" },
		"http-host: \"http://a\"": func(c *Config) { c.HTTPHosts = []string{"a:80", "[::1]", "http://a"} },
		"http-host: \"a:65536\"":  func(c *Config) { c.HTTPHosts = []string{"a:65536"} },
		"http-advertise: \":1\"":  func(c *Config) { c.HTTPAdvertise = ":1" },
		"node id is empty":        func(c *Config) { c.Node = "" },
		"label: ":                 func(c *Config) { c.Labels = map[string]string{"": "x"} },
		"capability: ":            func(c *Config) { c.Capabilities = map[string]any{"gpu": true} },
		"measure the content":     func(c *Config) { c.Testing.Volume = func() (int64, int64, error) { return 0, 0, errors.New("broken") } },
	} {
		cfg := Config{Node: "n1", DataDir: t.TempDir(), BootstrapExpect: 1}
		if _, err := New(cfg); err != nil {
			t.Fatal(err)
		}
		change(&cfg)
		if _, err := New(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
}

// twoHolders creates a chain with two copies. It returns the machines that have them; the
// first is not the leader.
func (w *world) twoHolders(id string) (follower, other *member) {
	w.t.Helper()
	chain := w.chain(id, 2)
	one, two := w.agents[chain.Holders[0].Node], w.agents[chain.Holders[1].Node]
	if one == w.leader() {
		return two, one
	}
	return one, two
}

// otherThan returns a machine that is neither of the two.
func (w *world) otherThan(one, two *member) *member {
	for _, m := range w.agents {
		if m != one && m != two {
			return m
		}
	}
	return nil
}

// staged returns the uncommitted copies that a machine has stored for PUTs.
func (w *world) staged(m *member) []holder.Copy {
	w.t.Helper()
	held, err := m.store.Held(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	var out []holder.Copy
	for _, c := range held {
		if c.Staged {
			out = append(out, c)
		}
	}
	return out
}

func sumOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// is reports whether err is a problem with the given code.
func is(err error, code api.Code) bool {
	var p *api.Problem
	return errors.As(err, &p) && p.Code == code
}

// Measured and configured capabilities must be announced together; configured ones take
// precedence. Every server must know the telemetry of all machines. Three agents run with
// the same simulated machine.
func TestMachineIsAnnounced(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(func(c *Config) {
			c.Capabilities = map[string]any{"cores": 4, "gpu": "a100"}
			c.Testing.Telemetry = func() placement.Sample { return placement.Sample{Load: 0.5, FreeBytes: -1, MemoryFreeBytes: 1 << 30} }
		})
		want := placement.Capabilities{
			{Key: "cores", Number: 4, IsNumber: true},
			{Key: "disk_bytes", Number: 100 << 30, IsNumber: true},
			{Key: "empty_copies", Text: "ready"},
			{Key: "gpu", Text: "a100"},
		}
		view := w.agents["n1"].Node().View()
		if diff := cmp.Diff(want, view.Node("n2").Capabilities); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		w.until("every server knows every machine", func() bool {
			for _, m := range w.agents {
				for of := range w.agents {
					s, _ := m.Node().Facts().Sample(placement.NodeID(of))
					if s.Load != 0.5 || s.MemoryFreeBytes != 1<<30 || s.FreeBytes < 80<<30 {
						return false
					}
				}
			}
			return true
		})
	})
}

// The values from the operating system must be plausible on any machine.
func TestThisMachine(t *testing.T) {
	machine := Config{}.withDefaults().Testing
	has := machine.Capabilities()
	if err := has.Check(); err != nil {
		t.Error(err)
	}
	cores, _ := has.Get(placement.CapabilityCores)
	memory, known := has.Get(placement.CapabilityMemoryBytes)
	if s := machine.Telemetry(); cores.Number <= 0 || s.Load < 0 || known && float64(s.MemoryFreeBytes) > memory.Number {
		t.Errorf("%v, %+v", has, s)
	}
}
