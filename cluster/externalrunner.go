package cluster

import (
	"fmt"
	"sync"
	"time"
)

// runnerSilenceMax is how long an external runner may go without asking for its assignments
// before its node counts as sick.
const runnerSilenceMax = 30 * time.Second

// runnerListingMax takes the place of runnerSilenceMax while the runner lists its disk for a replacement. Many runners
// do not poll meanwhile, and a sick node would lose the owners of all its chains for the sake of one move.
const runnerListingMax = 5 * time.Minute

// externalRunner tracks whether an external runner still asks for its assignments.
type externalRunner struct {
	mu               sync.Mutex
	requestsInFlight int       // requests for assignments in progress
	lastRequestAt    time.Time // when a request last started or ended; initially, when the node started
	isListing        bool      // the last answer asked for an inventory, to replace an unsaved copy
}

// requestStarted records a request for assignments until done is called.
func (p *externalRunner) requestStarted() (done func()) {
	p.addInFlight(1)
	p.setListing(false)
	return func() { p.addInFlight(-1) }
}

// addInFlight changes the number of requests in progress, and restarts the silence timeout.
func (p *externalRunner) addInFlight(requests int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requestsInFlight += requests
	p.lastRequestAt = time.Now()
}

func (p *externalRunner) setListing(isListing bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isListing = isListing
}

// checkActive returns an error if the runner has been silent for too long.
func (p *externalRunner) checkActive() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	silence := time.Since(p.lastRequestAt)
	if p.requestsInFlight > 0 || silence < runnerSilenceMax || (p.isListing && silence < runnerListingMax) {
		return nil
	}
	return fmt.Errorf("the external runner has not asked for assignments for %v; start it", silence.Truncate(time.Second))
}

// RunnerRequest records a request of the external runner for its assignments until done
// is called. Without a call for too long, the node counts as sick.
func (n *Node) RunnerRequest() (done func()) { return n.externalRunner.requestStarted() }

// AllowRunnerListing gives the external runner more time for its next [Node.RunnerRequest], because it has been asked
// for an inventory (docs/internals/rules.md#s18). It is for package agent.
func (n *Node) AllowRunnerListing() { n.externalRunner.setListing(true) }
