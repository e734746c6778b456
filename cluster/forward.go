package cluster

import (
	"net/http"
	"sync"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/transport"
)

// termAwareTransport sends HTTP requests to other nodes, and closes its idle streams when the raft term
// changes. Idle streams to the new leader may be dead, and a forwarded write would waste one attempt on
// each.
type termAwareTransport struct {
	*transport.NodeTransport
	consensus *consensus.Runtime

	mu       sync.Mutex
	lastTerm uint64 // the raft term at the last request
}

func newTermAwareTransport(port *transport.Mux, nodes nodeDirectory) *termAwareTransport {
	streams := port.NodeTransport(transport.KindHTTP, nodes.instanceOf)
	return &termAwareTransport{NodeTransport: streams, consensus: nodes.consensus}
}

// RoundTrip implements [http.RoundTripper].
func (t *termAwareTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if raft := t.consensus.Raft(); raft != nil {
		t.observeTerm(raft.CurrentTerm())
	}
	return t.NodeTransport.RoundTrip(req)
}

// observeTerm closes the idle streams if the term is newer than that of the last request.
func (t *termAwareTransport) observeTerm(term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if term > t.lastTerm {
		t.lastTerm = term
		t.CloseIdleConnections()
	}
}
