package testcluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// writeWorkload is a set of clients that write continuously, each to its own chain, and record what
// was acknowledged. Every write is conditional on the previous one, so a write whose
// outcome is unknown cannot be applied late and undo another.
type writeWorkload struct {
	c       *Cluster
	cancel  context.CancelFunc
	clients sync.WaitGroup
	writers []*writer
}

// writer is one client and its chain.
type writer struct {
	t      testing.TB
	api    *client.Client
	rng    *rand.Rand
	chain  string
	copies int

	lastWriteSeq    int            // the number of the last write
	generation      uint64         // the last known generation of the spec
	ackedSpecSeq    int            // the last write of the spec that was acknowledged
	contentHash     string         // the last known SHA-256 of the content
	ackedContentSeq int            // the last write of the content that was acknowledged
	seqByHash       map[string]int // hash → number of each content that was sent
	timeout         time.Duration  // 0 = failed writes are allowed
}

// startLoad starts clients that write through all nodes. If timeout is set, every write
// must be acknowledged within it, including retries.
func (c *Cluster) startLoad(seed int64, count int, timeout time.Duration) *writeWorkload {
	t := c.t
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	l := &writeWorkload{c: c, cancel: cancel}
	for k := range count {
		rng := rand.New(rand.NewPCG(uint64(seed), uint64(100+k)))
		nodes := c.Nodes()
		rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
		w := &writer{
			t: t, api: c.Client(nodes...), rng: rng, chain: fmt.Sprintf("testcluster-%d", k),
			copies: min(3, c.Len()), seqByHash: map[string]int{}, timeout: timeout,
		}
		w.writeSpec(ctx)
		w.writeContent(ctx) // unconditional, since there is no content yet
		if w.ackedSpecSeq == 0 || w.ackedContentSeq == 0 {
			t.Fatalf("cannot create chain %s with content", w.chain)
		}
		l.writers = append(l.writers, w)
		l.clients.Go(func() { w.run(ctx) })
	}
	return l
}

// stop stops the clients and waits for them.
func (l *writeWorkload) stop() {
	l.cancel()
	l.clients.Wait()
}

func (w *writer) run(ctx context.Context) {
	for ctx.Err() == nil {
		switch w.rng.IntN(4) {
		case 0:
			w.read(ctx)
		case 1:
			w.writeContent(ctx)
		default:
			w.writeSpec(ctx)
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(w.rng.Int64N(int64(2 * time.Second)))):
		}
	}
}

// callTimeout limits the duration of one call.
const callTimeout = 20 * time.Second

// writeSpec changes the spec of the chain.
func (w *writer) writeSpec(ctx context.Context) {
	w.lastWriteSeq++
	callCtx, cancel := context.WithTimeout(ctx, max(callTimeout, w.timeout))
	defer cancel()
	option := client.CreateOnly()
	if w.generation != 0 {
		option = client.IfGeneration(w.generation)
	}
	spec := api.Spec{Desired: &w.copies, Labels: map[string]string{"sent": strconv.Itoa(w.lastWriteSeq)}}
	got, err := w.api.PutChain(callCtx, w.chain, spec, option)
	if err == nil {
		w.generation, w.ackedSpecSeq = got.Generation, w.lastWriteSeq
		return
	}
	w.handleFailedWrite(ctx, "spec", err)
}

// writeContent changes the content of the chain.
func (w *writer) writeContent(ctx context.Context) {
	w.lastWriteSeq++
	data := make([]byte, 1+w.rng.IntN(20_000))
	for i := range data {
		data[i] = byte(w.rng.Uint32())
	}
	sum := fmt.Sprintf("%x", sha256.Sum256(data))
	w.seqByHash[sum] = w.lastWriteSeq
	callCtx, cancel := context.WithTimeout(ctx, max(callTimeout, w.timeout))
	defer cancel()
	option := client.Within(5 * time.Second)
	if w.contentHash != "" {
		option = client.IfSHA256(w.contentHash)
	}
	_, err := w.api.PutContent(callCtx, w.chain, bytes.NewReader(data), int64(len(data)), option)
	if err == nil {
		w.contentHash, w.ackedContentSeq = sum, w.lastWriteSeq
		return
	}
	w.handleFailedWrite(ctx, "content", err)
}

// handleFailedWrite reads the current state after a write that was not acknowledged.
func (w *writer) handleFailedWrite(ctx context.Context, what string, err error) {
	if ctx.Err() != nil {
		return
	}
	if w.timeout > 0 {
		w.t.Errorf("write %d, the %s of chain %s: %v", w.lastWriteSeq, what, w.chain, err)
	}
	w.read(ctx)
}

// read reads the chain. A linearizable read must return every write that was acknowledged
// before it began.
func (w *writer) read(ctx context.Context) {
	callCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	got, err := w.api.Chain(callCtx, w.chain, client.At(api.Linearizable))
	if p, answered := errors.AsType[*api.Problem](err); answered && p.Code == api.UnknownChain {
		w.t.Errorf("chain %s is gone: write %d was acknowledged", w.chain, w.ackedSpecSeq)
	}
	if err != nil {
		return
	}
	w.verify(got)
}

// verify fails the test if the chain that was read lacks an acknowledged write. Otherwise the writer bases its
// next conditional writes on what was read.
func (w *writer) verify(got *api.Chain) {
	if spec, _ := strconv.Atoi(got.Spec.Labels["sent"]); spec < w.ackedSpecSeq {
		w.t.Errorf("chain %s shows write %d of its spec: write %d was acknowledged", w.chain, spec, w.ackedSpecSeq)
	} else {
		w.generation, w.ackedSpecSeq = got.Generation, spec
	}
	stored, sum := 0, ""
	if got.Content != nil {
		sum = got.Content.SHA256
		stored = w.seqByHash[sum]
	}
	if stored < w.ackedContentSeq {
		w.t.Errorf("chain %s shows write %d of its content, %q: write %d was acknowledged",
			w.chain, stored, sum, w.ackedContentSeq)
	} else {
		w.contentHash, w.ackedContentSeq = sum, stored
	}
}

// checkNoWriteLost fails the test unless every acknowledged write is there and every running node
// returns the same content.
func (l *writeWorkload) checkNoWriteLost() {
	c := l.c
	c.t.Helper()
	for _, w := range l.writers {
		got, err := c.Client().Chain(c.t.Context(), w.chain, client.At(api.Linearizable))
		if err != nil {
			c.failf("chain %s: %v", w.chain, err)
			continue
		}
		w.verify(got)
		for _, i := range c.Nodes() {
			if !c.Running(i) {
				continue
			}
			if sum, err := c.contentHash(i, w.chain); err != nil || sum != w.contentHash {
				c.failf("chain %s through node %d has the hash %q, not %q: %v", w.chain, i, sum, w.contentHash, err)
			}
		}
	}
}

// contentHash returns the hash of the content that node i returns for a chain.
func (c *Cluster) contentHash(i int, chain string) (string, error) {
	content, err := c.Client(i).Content(c.t.Context(), chain)
	if err != nil {
		return "", err
	}
	defer content.Close()
	data, err := io.ReadAll(content)
	return fmt.Sprintf("%x", sha256.Sum256(data)), err
}

// deleteChains deletes the chains of the clients.
func (l *writeWorkload) deleteChains() {
	for _, w := range l.writers {
		if _, err := w.api.DeleteChain(l.c.t.Context(), w.chain, "the random faults have ended"); err != nil {
			l.c.failf("delete chain %s: %v", w.chain, err)
		}
	}
}
