//go:build linux && !race

package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// directConn is a TCP stream that can read and write without announcing the system call to
// Go's scheduler. The scheduler expects that an announced call may block, and wakes its
// monitor thread to watch it. In an idle node, that costs more than the heartbeat itself.
// These calls cannot block: Go's sockets are non-blocking, and the waiting, the deadlines and
// Close are still left to package net.
//
// While the monitor sleeps, nothing preempts the reader or polls other sockets. So this suits
// only raft's streams, whose readers pass each message to another goroutine at once.
type directConn struct {
	*net.TCPConn
	socket syscall.RawConn // nil while calls are announced
}

// direct returns a stream that behaves like c. After a call of enable, which must not run
// concurrently with its use, it costs an idle process less.
func direct(c net.Conn) (conn net.Conn, enable func()) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c, func() {}
	}
	d := &directConn{TCPConn: tcp}
	return d, func() { d.socket, _ = tcp.SyscallConn() } // nil if it fails
}

// Read implements net.Conn.
func (c *directConn) Read(b []byte) (int, error) {
	if c.socket == nil || len(b) == 0 {
		return c.TCPConn.Read(b)
	}
	var n int
	var errno syscall.Errno
	err := c.socket.Read(func(fd uintptr) (done bool) {
		n, errno = transfer(syscall.SYS_READ, fd, b)
		return errno != syscall.EAGAIN
	})
	if err = c.failure("read", err, errno); err == nil && n == 0 {
		return 0, io.EOF
	}
	return n, err
}

// Write implements net.Conn.
func (c *directConn) Write(b []byte) (int, error) {
	if c.socket == nil {
		return c.TCPConn.Write(b)
	}
	var written int
	var errno syscall.Errno
	err := c.socket.Write(func(fd uintptr) (done bool) {
		for errno = 0; errno == 0 && written < len(b); {
			var n int
			n, errno = transfer(syscall.SYS_WRITE, fd, b[written:])
			written += n
		}
		return errno != syscall.EAGAIN
	})
	return written, c.failure("write", err, errno)
}

// transfer makes the system call read or write. b must not be empty.
func transfer(call, fd uintptr, b []byte) (int, syscall.Errno) {
	for {
		n, _, errno := syscall.RawSyscall(call, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
		if errno == 0 {
			return int(n), 0
		}
		if errno != syscall.EINTR {
			return 0, errno
		}
	}
}

// failure returns the error that a net.TCPConn would return, or nil. waiting is the error of
// waiting for the socket, and errno that of the last system call.
func (c *directConn) failure(op string, waiting error, errno syscall.Errno) error {
	cause := waiting
	if wrapped, ok := errors.AsType[*net.OpError](waiting); ok {
		cause = wrapped.Err
	}
	if cause == nil && errno != 0 {
		cause = os.NewSyscallError(op, errno)
	}
	if cause == nil {
		return nil
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: cause}
}
