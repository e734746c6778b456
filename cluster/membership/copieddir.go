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

// oldAddressTimeout limits a dial to an address that may be out of date. When a node restarts at a new
// address, the check that its old process is gone can take this long.
const oldAddressTimeout = time.Second

// successorCacheMax limits the size of [successorCache]. Evicted entries are checked again.
const successorCacheMax = 4096

// successorCache remembers that a node's old process is gone, and which process has replaced it, while the
// replicated state still lists the old one. Without the cache, each stream from the new process would cause
// a dial to the old one.
type successorCache struct {
	mu           sync.Mutex
	byOldProcess map[string]string // maps the id of a replaced process to that of its successor
}

func (s *successorCache) has(gone, now string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byOldProcess[gone] == now
}

func (s *successorCache) set(gone, now string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byOldProcess == nil || len(s.byOldProcess) >= successorCacheMax {
		s.byOldProcess = map[string]string{}
	}
	s.byOldProcess[gone] = now
}

// refuseCopiedDir returns an error if a process runs on a copy of a data directory, that is,
// if the state knows another process with that directory and it still answers.
func (m *Member) refuseCopiedDir(ctx context.Context, known *placement.Node, process string) error {
	if known == nil || known.Process == process || m.successors.has(known.Process, process) {
		return nil
	}
	if !m.isProcessRunning(ctx, known) {
		m.successors.set(known.Process, process)
		return nil
	}
	return &rpc.RefusedError{Code: rpc.CodeCopied, Detail: fmt.Sprintf(
		"the data directory was copied: node %s runs with it at %s; stop this process; to add a node, give it another --node-id and a --data-dir of its own",
		known.ID, known.Addresses.Node)}
}

// isProcessRunning reports whether the process that the state lists for the node answers at its
// announced address.
func (m *Member) isProcessRunning(ctx context.Context, known *placement.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, oldAddressTimeout)
	defer cancel()
	conn, err := m.cfg.Port.DialTarget(ctx, transport.KindRPC, transport.Target{Instance: known.Instance, Address: known.Addresses.Node})
	if err != nil {
		return rpc.IsDuplicate(err) // refused as a duplicate: the other process has the same directory
	}
	defer conn.Close()
	return conn.Peer.Process == known.Process
}
