package runner

import (
	"encoding/gob"
	"os"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
)

// trees is the worker's end of the connection to the guard.
type trees struct {
	gone   chan struct{} // closed when the guard and all trees are gone
	status string        // of the guard; valid after gone
	pipe   *os.File

	sending sync.Mutex // guards orders
	orders  *gob.Encoder

	mu      sync.Mutex
	count   uint64
	running map[uint64]*running
}

// running is a tree that has not been reported as gone.
type running struct {
	holder.Ownership
	id       uint64
	deadline time.Duration // the last one that was sent; guarded by trees.mu
	due      time.Duration // when to ask for a later one; guarded by trees.mu
	reports  chan report   // has room for all
}

// openTrees starts a guard.
func openTrees(cfg Config) (*trees, error) {
	theirOrders, orders, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer theirOrders.Close()
	reports, theirReports, err := os.Pipe()
	if err != nil {
		orders.Close()
		return nil, err
	}
	defer theirReports.Close()
	wait, err := startGuard(cfg, theirOrders, theirReports)
	if err != nil {
		orders.Close()
		reports.Close()
		return nil, err
	}
	t := &trees{gone: make(chan struct{}), pipe: orders, orders: gob.NewEncoder(orders), running: map[uint64]*running{}}
	go func() {
		defer close(t.gone)
		var reading sync.WaitGroup
		reading.Go(func() { t.read(gob.NewDecoder(reports)) })
		t.status = wait()
		reading.Wait()
		reports.Close()
	}()
	return t, nil
}

// killAll makes the guard kill all trees and end.
func (t *trees) killAll() { t.pipe.Close() }

func (t *trees) read(reports *gob.Decoder) {
	for {
		var r report
		if reports.Decode(&r) != nil {
			return
		}
		t.mu.Lock()
		t.running[r.Tree].reports <- r
		if r.PID == 0 {
			delete(t.running, r.Tree)
		}
		t.mu.Unlock()
	}
}

func (t *trees) send(batch ...order) {
	t.sending.Lock()
	defer t.sending.Unlock()
	_ = t.orders.Encode(batch) // if the guard has ended, gone will be closed
}

// start starts a tree for a chain.
func (t *trees) start(o holder.Ownership, command, environ []string, deadline time.Duration) *running {
	t.sending.Lock() // no other order for the tree may come first
	defer t.sending.Unlock()
	t.mu.Lock()
	t.count++
	r := &running{Ownership: o, id: t.count, deadline: deadline, reports: make(chan report, 2)}
	t.running[r.id] = r
	t.mu.Unlock()
	_ = t.orders.Encode([]order{{Tree: r.id, Start: command, Environ: environ, Deadline: deadline}}) // as in send
	return r
}

// extend sends the deadlines that have moved. It asks for one more often the nearer it is.
func (t *trees) extend(now time.Duration, deadline func(holder.Ownership) time.Duration) {
	var batch []order
	t.mu.Lock()
	for id, r := range t.running {
		if now < r.due {
			continue
		}
		if at := deadline(r.Ownership); at > r.deadline {
			r.deadline = at
			batch = append(batch, order{Tree: id, Deadline: at})
		}
		r.due = now + (r.deadline-now)/8
	}
	t.mu.Unlock()
	if batch != nil {
		t.send(batch...)
	}
}
