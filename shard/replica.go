package shard

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of a replica.
const (
	retryMin      = 5 * time.Millisecond // a new primary attaches its replicas a moment after they begin to follow
	retryMax      = 500 * time.Millisecond
	answerTimeout = fetchWait + 10*time.Second
	readTimeout   = time.Minute     // for more bytes of an answer
	warnAfter     = 5 * time.Second // for which the primary has not been reached
)

// errStore marks the errors of this machine. They fail the steps, so that another copy is made. An error of the
// primary or the network is only a warning, because this copy may be the one that must take over.
var errStore = errors.New("cannot store the primary's changes")

// replica is a copy that follows one primary.
type replica struct {
	copy    *localCopy
	primary string
	token   placement.Token
	ctx     context.Context
	cancel  context.CancelFunc
	tried   chan struct{} // closed after the first fetch
	done    chan struct{}

	mu      sync.Mutex
	failure error // of the last fetch
	worked  time.Time
}

func startReplica(c *localCopy, step holder.Step) *replica {
	r := &replica{
		copy: c, primary: step.Primary, token: step.Token, failure: c.failure, worked: time.Now(),
		tried: make(chan struct{}), done: make(chan struct{}),
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	go r.run()
	return r
}

func (r *replica) follows(step holder.Step) bool {
	return r.token == step.Token && r.primary == step.Primary && r.ctx.Err() == nil
}

func (r *replica) stop(ctx context.Context) error {
	r.cancel()
	select {
	case <-r.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("a call of the store has not returned: %w", ctx.Err())
	}
}

// check adds to the health of the copy, and returns an error while its store fails.
func (r *replica) check(ctx context.Context, health *holder.Health) error {
	if errors.Is(r.copy.failure, errStore) { // a seal follows each failed step, and would end every new attempt
		select {
		case <-r.tried:
		case <-ctx.Done():
		}
	}
	health.Progress = r.copy.progress.Load()
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(r.failure, errStore) {
		return r.failure
	}
	if r.failure != nil && time.Since(r.worked) >= warnAfter {
		health.Warning = fmt.Sprintf("cannot follow http://%s%s: %v", r.primary, Path, r.failure)
	}
	return nil
}

func (r *replica) run() {
	defer close(r.done)
	tried := sync.OnceFunc(func() { close(r.tried) })
	r.copy.senders.Wait()
	for pause := time.Duration(0); ; {
		err := r.fetch()
		if r.ctx.Err() != nil {
			return
		}
		r.mu.Lock()
		r.failure = err
		if err == nil {
			r.worked = time.Now()
		}
		r.mu.Unlock()
		tried()
		if err == nil {
			pause = 0
			continue
		}
		pause = min(max(2*pause, retryMin), retryMax)
		if sleep.For(r.ctx, pause) != nil {
			return
		}
	}
}

// fetch confirms the position of the store, and stores what the primary has written since.
func (r *replica) fetch() error {
	c := r.copy
	at, err := c.read()
	if err != nil {
		return fmt.Errorf("%w: %w", errStore, err)
	}
	ctx, cancel := context.WithCancelCause(r.ctx)
	defer cancel(nil)
	silence := time.AfterFunc(answerTimeout, func() { cancel(os.ErrDeadlineExceeded) })
	defer silence.Stop()
	body, _ := json.Marshal(fetch{c.Chain, c.ID, placement.NodeID(c.cfg.Node), r.token, at.Token, at.Offset})
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+r.primary+Path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	c.cfg.authenticate(req.Header)
	resp, err := c.cfg.Transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	since, err := strconv.ParseUint(resp.Header.Get(headerSince), 10, 64)
	if err != nil {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 100))
		return fmt.Errorf("the answer is %s: %s", resp.Status, bytes.TrimSpace(text))
	}
	if resp.StatusCode == http.StatusNoContent {
		return nil
	}
	return r.receive(resp, since, func() { silence.Reset(readTimeout) })
}

// receive passes an answer to the store. It goes through a file, so that the store never sees half of it, and never
// waits for the network in a transaction.
func (r *replica) receive(resp *http.Response, since uint64, alive func()) error {
	file, err := os.Create(filepath.Join(r.copy.dir, incomingFile))
	if err != nil {
		return fmt.Errorf("%w: %w", errStore, err)
	}
	defer os.Remove(file.Name())
	defer file.Close()
	in := &meter{Reader: resp.Body, replica: r, alive: alive}
	size, err := io.Copy(file, in)
	switch result := resp.Trailer.Get(trailerResult); {
	case in.err != nil:
		return in.err
	case err != nil:
		return fmt.Errorf("%w: %w", errStore, err)
	case result != resultOK:
		return errors.New(cmp.Or(result, "the answer is not complete"))
	}
	in.Reader = io.NewSectionReader(file, 0, size)
	err = r.copy.store.Receive(bufio.NewReader(in), since)
	if err == nil {
		_, err = r.copy.checkWrite("Receive", r.token, since)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errStore, err)
	}
	r.copy.progress.Store(0)
	return nil
}

// meter reads for a replica until that is stopped, and records its progress.
type meter struct {
	io.Reader
	replica *replica
	alive   func()
	bytes   uint64
	err     error // of Reader, other than io.EOF
}

// Read implements io.Reader.
func (m *meter) Read(p []byte) (int, error) {
	if err := m.replica.ctx.Err(); err != nil {
		return 0, err
	}
	m.alive()
	n, err := m.Reader.Read(p)
	m.bytes += uint64(n)
	if progress := &m.replica.copy.progress; m.bytes > progress.Load() {
		progress.Store(m.bytes)
	}
	if !errors.Is(err, io.EOF) {
		m.err = err
	}
	return n, err
}
