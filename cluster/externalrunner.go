package cluster

import (
	"fmt"
	"sync"
	"time"
)

// runnerSilenceMax is how long an external runner may go without asking for its assignments
// before its node counts as sick.
const runnerSilenceMax = 30 * time.Second

// externalRunner tracks whether an external runner still asks for its assignments.
type externalRunner struct {
	mu               sync.Mutex
	requestsInFlight int       // requests for assignments in progress
	lastRequestAt    time.Time // when a request last started or ended; initially, when the node started
}

// requestStarted records a request for assignments until done is called.
func (p *externalRunner) requestStarted() (done func()) {
	p.addInFlight(1)
	return func() { p.addInFlight(-1) }
}

// addInFlight changes the number of requests in progress, and restarts the silence timeout.
func (p *externalRunner) addInFlight(requests int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requestsInFlight += requests
	p.lastRequestAt = time.Now()
}

// checkActive returns an error if the runner has been silent for too long.
func (p *externalRunner) checkActive() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	silence := time.Since(p.lastRequestAt)
	if p.requestsInFlight > 0 || silence < runnerSilenceMax {
		return nil
	}
	return fmt.Errorf("the external runner has not asked for assignments for %v; start it", silence.Truncate(time.Second))
}

// RunnerRequest records a request of the external runner for its assignments until done
// is called. Without a call for too long, the node counts as sick.
func (n *Node) RunnerRequest() (done func()) { return n.externalRunner.requestStarted() }
