package placement

import (
	"cmp"
	"crypto/sha256"
	"strconv"
	"strings"
)

// ProcessHash is the SHA-256 of the 16 bytes of a worker's process, which is the secret of its session.
type ProcessHash [sha256.Size]byte

// Worker is the session of a process that owns chains of a pool. It is immutable.
type Worker struct {
	ID      Incarnation
	Pool    PoolID
	Process ProcessHash
	Name    string // only a label; several workers may have it
	Address string // host:port of its service; "" = it has none
	Zone    string
	Labels  Labels
	Since   Time

	Stopping bool     // it gets no chains, and its session ends with its last release
	Revision Revision // of the last change to the list that it is told; never 0
}

// Node returns the name by which [Owner] and [Lease] know the worker: POOL:ID. No node can have it.
func (w *Worker) Node() NodeID { return WorkerNode(w.Pool, w.ID) }

// WorkerNode returns the name of a session.
func WorkerNode(pool PoolID, session Incarnation) NodeID {
	return NodeID(string(pool) + ":" + strconv.FormatUint(uint64(session), 10))
}

// ParseWorkerNode reverses [WorkerNode]. ok is false for the id of a node.
func ParseWorkerNode(node NodeID) (pool PoolID, session Incarnation, ok bool) {
	name, number, ok := strings.Cut(string(node), ":")
	if !ok {
		return "", 0, false
	}
	id, err := strconv.ParseUint(number, 10, 64)
	return PoolID(name), Incarnation(id), err == nil
}

// Pool returns the pool of the worker that a decision names, or "" if it names none.
func (d *Decision) Pool() PoolID {
	pool, _, _ := ParseWorkerNode(cmp.Or(d.From, d.To))
	return pool
}

// Worker returns the session, or nil if it has ended.
func (v *View) Worker(session Incarnation) *Worker {
	if v.Workers == nil {
		return nil
	}
	w, _ := v.Workers.Get(session)
	return w
}

// WorkerAt returns the session with the name POOL:ID, or nil.
func (v *View) WorkerAt(node NodeID) *Worker {
	pool, session, ok := ParseWorkerNode(node)
	if w := v.Worker(session); ok && w != nil && w.Pool == pool {
		return w
	}
	return nil
}
