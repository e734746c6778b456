package worker

import (
	"math"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	loadPart = 8 // a load is sent again when it has changed by an eighth
	// loadRepeat is how often all loads are sent again. A worker does not notice a new leader, which
	// knows none.
	loadRepeat = 30 * time.Second
)

// loads has the last report for each chain.
type loads struct {
	mu       sync.Mutex
	chains   map[placement.ChainID]*chainLoad
	repeatAt time.Duration
}

type chainLoad struct {
	value float64
	sent  float64 // what the leader knows; -1 = nothing
}

func (l *loads) report(chain placement.ChainID, value float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.chains[chain]; c != nil {
		c.value = value
	} else {
		l.chains[chain] = &chainLoad{value, -1}
	}
}

// changed returns the loads that the leader does not know, as many as fit into a request.
func (l *loads) changed(now time.Duration) (list []api.ChainLoad) {
	l.mu.Lock()
	defer l.mu.Unlock()
	repeat := now >= l.repeatAt
	if repeat {
		l.repeatAt = now + loadRepeat
	}
	for chain, c := range l.chains {
		if repeat {
			c.sent = -1
		}
		if len(list) < itemsMax && math.Abs(c.value-c.sent) > c.sent/loadPart {
			list = append(list, api.ChainLoad{Chain: string(chain), Value: c.value})
		}
	}
	return list
}

// answered records that the leader knows these loads.
func (l *loads) answered(list []api.ChainLoad) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, sent := range list {
		if c := l.chains[placement.ChainID(sent.Chain)]; c != nil {
			c.sent = sent.Value
		}
	}
}

// keep forgets the loads of all chains but these.
func (l *loads) keep(owned []api.Assigned) {
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := map[placement.ChainID]*chainLoad{}
	for _, o := range owned {
		if c := l.chains[placement.ChainID(o.Chain)]; c != nil {
			kept[placement.ChainID(o.Chain)] = c
		}
	}
	l.chains = kept
}
