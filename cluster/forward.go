package cluster

import (
	"net/http"
	"sync"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/transport"
)

// termTransport sends HTTP requests to other nodes, but not on streams that were idle when the raft term
// changed. Idle streams to the new leader may be dead, and each would cost a forwarded write one attempt.
type termTransport struct {
	*transport.NodeTransport
	consensus *consensus.Runtime

	mu   sync.Mutex
	term uint64 // of the last request
}

func newTermTransport(port *transport.Mux, nodes directory) *termTransport {
	streams := port.NodeTransport(transport.KindHTTP, nodes.instanceOf)
	return &termTransport{NodeTransport: streams, consensus: nodes.consensus}
}

// RoundTrip implements [http.RoundTripper].
func (t *termTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if raft := t.consensus.Raft(); raft != nil {
		t.observeTerm(raft.CurrentTerm())
	}
	return t.NodeTransport.RoundTrip(req)
}

// observeTerm closes the idle streams if the term is newer than that of the last request.
func (t *termTransport) observeTerm(term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if term > t.term {
		t.term = term
		t.CloseIdleConnections()
	}
}
