package runner

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of the monitor.
const (
	lookEvery = 5 * time.Second
	// repeatEvery is for a report, which the cluster forgets unless it is repeated.
	repeatEvery = placement.UnreachableFor / 3
)

// Limits that keep a report within [placement.WhyMax].
const (
	shownKeyMax    = 40 // bytes
	shownOthersMax = 2
)

// monitor finds the processes that hang, and reports them (docs/build/workers.md#a-process-that-hangs). It stops
// none: from outside, a deadlock can look exactly like a long request whose caller has left.
type monitor struct {
	log     *journal
	outputs []*os.File // of all processes
	port    int        // on which a process may listen by itself, or 0
	// tell gives the cluster a report, or with "" withdraws it.
	tell func(ctx context.Context, why string) error

	mu       sync.Mutex
	subjects map[*subject]struct{}

	// These belong to the goroutine that looks.
	checks sync.WaitGroup
	told   *subject // of the report that the cluster has, or nil
	toldAt time.Time
}

// add watches a process until remove is called. b is nil without a listener.
func (m *monitor) add(chain placement.ChainID, key string, first report, b *backend) (remove func()) {
	s := &subject{chain: chain, key: key, first: first, backend: b}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.subjects[s] = struct{}{}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.subjects, s)
	}
}

// run looks at the processes until ctx ends.
func (m *monitor) run(ctx context.Context) {
	defer m.checks.Wait()
	for sleep.For(ctx, lookEvery) == nil {
		m.look(ctx, time.Now())
	}
}

func (m *monitor) look(ctx context.Context, now time.Time) {
	m.mu.Lock()
	subjects := slices.Collect(maps.Keys(m.subjects))
	m.mu.Unlock()
	machine := newMachine(m.outputs)
	var hung []*subject
	for _, s := range subjects {
		before := s.hangs
		m.examine(ctx, s, machine, now)
		switch {
		case s.hangs != "" && before == "":
			m.log.printf("%s: warning: process %d hangs: %s", s.chain, s.first.PID, s.hangs)
		case s.hangs == "" && before != "":
			m.log.printf("%s: process %d no longer seems to hang", s.chain, s.first.PID)
		}
		if s.hangs != "" {
			hung = append(hung, s)
		}
	}
	slices.SortFunc(hung, func(a, b *subject) int { return strings.Compare(string(a.chain), string(b.chain)) })
	m.report(ctx, hung, now)
}

// examine updates s.hangs. A sign must be there twice in a row, since one look may fall between two requests.
func (m *monitor) examine(ctx context.Context, s *subject, machine *machine, now time.Time) {
	sign := ""
	if s.backend != nil {
		sign = s.unanswered(machine, now)
		if s.needsCheck(now) {
			done := make(chan struct{})
			s.check = done
			m.checks.Go(func() {
				defer close(done)
				s.backend.check(ctx)
			})
		}
	} else if m.port != 0 {
		sign = s.unaccepted(machine, m.port, now)
	}
	if cause := s.halted(machine, now); cause != "" {
		sign = cause
	}
	s.hangs = ""
	if s.suspected {
		s.hangs = sign
	}
	s.suspected = sign != ""
}

// report keeps the cluster's finding up to date. After a failure, the next look tries again.
func (m *monitor) report(ctx context.Context, hung []*subject, now time.Time) {
	ctx, cancel := context.WithTimeout(ctx, lookEvery)
	defer cancel()
	// The cluster would keep the old text for a while, so a report about another process begins with a withdrawal.
	if m.told != nil && !slices.Contains(hung, m.told) {
		if m.tell(ctx, "") != nil && now.Sub(m.toldAt) < placement.UnreachableFor {
			return
		}
		m.told = nil
	}
	if len(hung) == 0 || (m.told != nil && now.Sub(m.toldAt) < repeatEvery) {
		return
	}
	s := m.told
	if s == nil {
		s = hung[0]
	}
	if m.tell(ctx, findings.Hangs(s.chain, describeHang(s, hung))) == nil {
		m.told = s
		m.toldAt = now
	}
}

// describeHang says how the process of s hangs, and names some of the others in hung.
func describeHang(s *subject, hung []*subject) string {
	text := fmt.Sprintf("process %d", s.first.PID)
	if s.key != "" {
		text += " (key " + shownKey(s.key) + ")"
	}
	text += ": " + s.hangs
	var others []string
	for _, other := range hung {
		switch {
		case other == s:
		case other.key != "":
			others = append(others, "key "+shownKey(other.key))
		default:
			others = append(others, "chain "+string(other.chain))
		}
	}
	if len(others) > 0 {
		text += "; also affected: " + strings.Join(others[:min(len(others), shownOthersMax)], ", ")
	}
	if more := len(others) - shownOthersMax; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// shownKey returns a key in quotes, short and printable, because any caller may have chosen it.
func shownKey(key string) string {
	for end, r := range key {
		if len(plaintext.Line(key[:end]+string(r))) > shownKeyMax {
			return plaintext.Quote(key[:end]) + "..."
		}
	}
	return plaintext.Quote(key)
}
