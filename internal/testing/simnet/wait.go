package simnet

import (
	"net"
	"os"
	"slices"
	"syscall"
	"time"
)

// Errors of the operating system, as real sockets return them.
var (
	errInUse    = os.NewSyscallError("bind", syscall.EADDRINUSE)
	errNotOurs  = os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)
	errDown     = os.NewSyscallError("socket", syscall.ENETDOWN)
	errRefused  = os.NewSyscallError("connect", syscall.ECONNREFUSED)
	errNoRoute  = os.NewSyscallError("connect", syscall.EHOSTUNREACH)
	errReset    = os.NewSyscallError("read", syscall.ECONNRESET)
	errPipe     = os.NewSyscallError("write", syscall.EPIPE)
	errTooLarge = os.NewSyscallError("sendto", syscall.EMSGSIZE)
)

// opError wraps an error like package net does.
func opError(op, network string, local, remote net.Addr, err error) error {
	return &net.OpError{Op: op, Net: network, Source: local, Addr: remote, Err: err}
}

// signal wakes all waiters. It is guarded by Net.mu. Waiters are reused, because every message of
// a test waits at least once.
type signal struct{ waiting, idle []*waiter }

// waiter is one call of wait. That call creates the channels, so that they belong to its bubble.
type waiter struct {
	woken chan struct{} // size 1
	timer *time.Timer
	until time.Time // when the timer fires; zero = never
}

// wake wakes the waiters now.
func (s *signal) wake() {
	for _, w := range s.waiting {
		select {
		case w.woken <- struct{}{}:
		default:
		}
	}
}

// wakeAt wakes the waiters at the given time, unless they wake earlier. Zero means never.
func (s *signal) wakeAt(at time.Time) {
	for _, w := range s.waiting {
		w.wakeAt(at)
	}
}

func (w *waiter) wakeAt(at time.Time) {
	if at = earlier(w.until, at); !at.Equal(w.until) {
		w.until = at
		w.timer.Reset(time.Until(at))
	}
}

// add returns a new waiter of s.
func (s *signal) add() *waiter {
	var w *waiter
	if last := len(s.idle) - 1; last >= 0 {
		w, s.idle = s.idle[last], s.idle[:last]
	} else {
		w = &waiter{woken: make(chan struct{}, 1), timer: time.NewTimer(time.Hour)}
		w.timer.Stop()
	}
	s.waiting = append(s.waiting, w)
	return w
}

// remove keeps a waiter that has woken for the next call of add.
func (s *signal) remove(w *waiter) {
	w.timer.Stop()
	w.until = time.Time{}
	if len(w.woken) > 0 {
		<-w.woken
	}
	i := slices.Index(s.waiting, w)
	s.waiting, s.idle = slices.Delete(s.waiting, i, i+1), append(s.idle, w)
}

// wait unlocks n.mu until s wakes, until is reached (zero: never), or done closes (nil:
// never). Then it locks n.mu again.
func (n *Net) wait(s *signal, until time.Time, done <-chan struct{}) {
	w := s.add()
	w.wakeAt(until)
	n.mu.Unlock()
	select {
	case <-w.woken:
	case <-w.timer.C:
	case <-done:
	}
	n.mu.Lock()
	s.remove(w)
}

// earlier returns the earlier of two times; zero means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// passed reports whether a deadline has passed; zero means never.
func passed(deadline, now time.Time) bool {
	return !deadline.IsZero() && !now.Before(deadline)
}
