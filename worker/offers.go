package worker

import (
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/keeper"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

// noReason stands for an empty reason, which would mean that the worker is ready.
const noReason = "it gives no reason"

// setNotReady changes why the worker takes no chains; "" means that it takes them.
func (s *session) setNotReady(why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if why != s.notReady {
		s.notReady = why
		s.wasNotReady = true
		s.interrupt()
	}
}

func (s *session) whyNotReady() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.notReady
}

// learn takes from an answer what is the same for all workers of the pool.
func (s *session) learn(a *api.SyncAnswer) {
	s.servers.learn(a.Servers)
	s.offered = s.offered || slices.Contains(a.Offers, api.OfferHealth)
	s.asksWork = s.asksWork || slices.Contains(a.Offers, api.OfferWorked)
	if !s.offered {
		s.warnOfIgnored()
	}
	if !chans.Closed(s.stopping) {
		s.noteStopTime(a)
	}
}

// noteStopTime sets the time that the service has when the worker stops (docs/internals/rules.md#o8).
func (s *session) noteStopTime(a *api.SyncAnswer) {
	timeout := keeper.DefaultStopTimeout
	switch {
	case a.HandoverMS > 0 && (a.PoolHandover || s.longStop):
		timeout = time.Duration(a.HandoverMS) * time.Millisecond
	case s.longStop: // servers with a shorter time take the chains off the list
		timeout = placement.DefaultConfig().HandoverTimeout
	}
	s.stopTime.Store(int64(timeout))
}

// describe adds the worker's size and readiness to a renewal, unless they have always been the defaults.
// Every request has them, because an abandoned one may arrive after a newer one. The caller must hold s.mu.
func (s *session) describe(in *api.SyncRequest) {
	if !s.offered {
		return
	}
	if s.weight != 0 {
		in.Weight = &s.weight
	}
	if s.chainsMax != 0 {
		in.ChainsMax = &s.chainsMax
	}
	if s.wasNotReady {
		in.Ready = new(s.notReady == "")
		in.NotReadyWhy = s.notReady
	}
}

// warnOfIgnored names the settings that the servers are too old for, once.
func (s *session) warnOfIgnored() {
	var names []string
	if s.weight != 0 {
		names = append(names, "weight")
	}
	if s.chainsMax != 0 {
		names = append(names, "chains_max")
	}
	s.mu.Lock()
	if s.wasNotReady {
		names = append(names, "readiness")
	}
	s.mu.Unlock()
	if list := strings.Join(names, ", "); list != s.ignored {
		s.ignored = list
		go s.log.Warn("settings of this worker have no effect until all servers are upgraded", "settings", list)
	}
}
