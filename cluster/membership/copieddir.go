package membership

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// oldAddressTimeout is how long a process has to answer at an address that may be out of date. A
// node that restarts at a new address waits this long for its old one.
const oldAddressTimeout = time.Second

// successorsMax limits the size of [successors]. Evicted entries are checked again.
const successorsMax = 4096

// successors caches which process has replaced one that the state still lists, so that
// not every stream of the new process needs a check.
type successors struct {
	mu sync.Mutex
	of map[string]string // maps the id of a replaced process to that of its successor
}

func (s *successors) has(gone, now string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.of[gone] == now
}

func (s *successors) set(gone, now string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of == nil || len(s.of) >= successorsMax {
		s.of = map[string]string{}
	}
	s.of[gone] = now
}

// refuseCopiedDir returns an error if a process runs on a copy of a data directory, that is,
// if the state knows another process with that directory and it still answers.
func (m *Member) refuseCopiedDir(ctx context.Context, known *placement.Node, process string) error {
	if known == nil || known.Process == process || m.successors.has(known.Process, process) {
		return nil
	}
	if !m.stillRuns(ctx, known) {
		m.successors.set(known.Process, process)
		return nil
	}
	return &rpc.RefusedError{Code: rpc.CodeCopied, Detail: fmt.Sprintf(
		"the data directory was copied: node %s runs with it at %s; stop this process; to add a node, give it another --node-id and a --data-dir of its own",
		known.ID, known.Addresses.Node)}
}

// stillRuns reports whether the process that the state lists for the node answers at its
// announced address.
func (m *Member) stillRuns(ctx context.Context, known *placement.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, oldAddressTimeout)
	defer cancel()
	conn, err := m.cfg.Port.DialTarget(ctx, transport.KindRPC, transport.Target{Instance: known.Instance, Address: known.Addresses.Node})
	if err != nil {
		return rpc.IsDuplicate(err) // refused as a duplicate: the other process has the same directory
	}
	defer conn.Close()
	return conn.Peer.Process == known.Process
}
