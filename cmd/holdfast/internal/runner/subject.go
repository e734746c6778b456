package runner

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When a process counts as hanging.
const (
	hangsAfter = 30 * time.Second
	checkAfter = hangsAfter / 2 // without an answer to requests
	missedMin  = 3              // callers that have given up
	missedFor  = time.Minute    // how long the last of them counts
	// busyFor is how long one request may keep the callers of all others from their answers.
	busyFor = 5 * time.Minute
)

// checkRequest has no Host, so most servers refuse it before the application sees it. To the others it means nothing.
const checkRequest = "OPTIONS * HTTP/1.1\r\nConnection: close\r\n\r\n"

// subject is what the monitor remembers of a process.
type subject struct {
	chain   placement.ChainID
	key     string // of a chain on demand, or ""
	first   report
	backend *backend // nil without a listener

	hangs     string // how, or ""
	suspected bool   // at the last look

	haltedSince time.Time // zero while it runs

	answers, failed, missed int64         // of its traffic, at the last look
	silentSince             time.Time     // requests have had no answer, nor has a check; or zero
	check                   chan struct{} // closed when the process has reacted; nil while no check is open
	misses                  misses        // since the last answer

	queued      string // the peer of a connection that it has not accepted, or ""
	queuedSince time.Time
}

// misses are callers that have given up.
type misses struct {
	count       int64
	first, last time.Time
}

// connection is one to the port of a process, as the kernel has it.
type connection struct {
	peer     string
	accepted bool
	open     bool // the peer has not closed its side
	read     bool // nothing that the peer has sent is left
}

// busy reports whether a process that takes no connections may just be working for a caller who still waits. That
// is no explanation if it has also read a request whose caller has left, or the check.
func busy(all []connection) bool {
	awaited := slices.ContainsFunc(all, func(c connection) bool { return c.accepted && c.open })
	left := slices.ContainsFunc(all, func(c connection) bool { return c.accepted && !c.open && c.read })
	return awaited && !left
}

// halted returns why the kernel has not let the process run for a long time, or "".
func (s *subject) halted(m *machine, now time.Time) string {
	cause := m.haltOf(s.first)
	switch {
	case cause == "":
		s.haltedSince = time.Time{}
	case s.haltedSince.IsZero():
		s.haltedSince = now
	case now.Sub(s.haltedSince) >= hangsAfter:
		return cause
	}
	return ""
}

// unanswered returns how the requests of a process show that it hangs, or "".
func (s *subject) unanswered(m *machine, now time.Time) string {
	s.readTraffic(now)
	unchecked := s.check != nil && !s.silentSince.IsZero() && now.Sub(s.silentSince) >= hangsAfter
	missing := s.misses.last.Sub(s.misses.first)
	givenUp := s.misses.count >= missedMin && missing >= hangsAfter && now.Sub(s.misses.last) < missedFor
	switch {
	case !unchecked && !givenUp:
		return ""
	case s.check != nil && (!givenUp || missing < busyFor) && busy(m.connections(s.backend.port)):
		return ""
	case unchecked:
		return "it listens, but answers nothing"
	}
	return "it answers no request, and its callers give up"
}

// readTraffic notes what has happened since the last look.
func (s *subject) readTraffic(now time.Time) {
	t := &s.backend.traffic
	answers := t.answers.Load()
	failed := t.failed.Load()
	missed := t.missed.Load()
	if chans.Closed(s.check) {
		s.check = nil
		s.silentSince = time.Time{}
	}
	if answers != s.answers {
		s.silentSince = time.Time{}
		s.haltedSince = time.Time{}
		s.misses = misses{}
	} else if missed != s.missed {
		if s.misses.count == 0 {
			s.misses.first = now
		}
		s.misses.count += missed - s.missed
		s.misses.last = now
	}
	if s.silentSince.IsZero() && (t.waiting.Load() > 0 || failed != s.failed) {
		s.silentSince = now
	}
	s.answers = answers
	s.failed = failed
	s.missed = missed
}

func (s *subject) needsCheck(now time.Time) bool {
	return s.check == nil && !s.silentSince.IsZero() && now.Sub(s.silentSince) >= checkAfter
}

// unaccepted returns how the port of a process that listens by itself shows that it hangs, or "". The protocol is
// not known, so nothing is sent.
func (s *subject) unaccepted(m *machine, port int, now time.Time) string {
	all := m.connections(port)
	var queued []string
	for _, c := range all {
		if !c.accepted {
			queued = append(queued, c.peer)
		}
	}
	if !slices.Contains(queued, s.queued) {
		s.queued = ""
		s.queuedSince = now
		if len(queued) > 0 {
			s.queued = queued[0]
		}
	}
	if now.Sub(s.queuedSince) < hangsAfter || busy(all) {
		return ""
	}
	if _, err := findListener(port, s.first); err != nil {
		s.queuedSince = now // the port is that of another process, and the search is slow
		return ""
	}
	return "it listens, but accepts no connection"
}

// check returns when the process has reacted to a new connection in any way, or ctx ends. It closes its side at
// once, so that a server that ignores the request has a reason to close the other.
func (b *backend) check(ctx context.Context) {
	to := b.found.Load()
	dialer := net.Dialer{Timeout: probeTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", to.address)
	for timedOut(err) && ctx.Err() == nil { // the listen queue is full
		conn, err = dialer.DialContext(ctx, "tcp", to.address)
	}
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	tcp, ok := conn.(*net.TCPConn)
	if !ok || !to.held() {
		return
	}
	// Each error is a reaction too.
	_, _ = io.WriteString(tcp, checkRequest)
	_ = tcp.CloseWrite()
	if _, err := tcp.Read(make([]byte, 1)); err == nil {
		_ = tcp.SetReadDeadline(time.Now().Add(probeTimeout))
		_, _ = io.Copy(io.Discard, tcp) // a reset would be an error in the server's log
	}
}

func timedOut(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}
