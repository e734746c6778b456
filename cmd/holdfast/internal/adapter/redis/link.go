package redis

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	redigo "github.com/gomodule/redigo/redis"
)

const dialTimeout = 5 * time.Second

// command is the words of a command.
type command []any

// link is the adapter's connection to a server.
//
// A call that takes too long is left to run, and the next one waits for it. So commands take effect in
// order, and the connection is never given up: clients may have used up all others.
type link struct {
	address, password string

	life context.Context // ends with close
	end  context.CancelFunc
	idle chan struct{} // closed when the last call has ended

	// These belong to the running call.
	socket net.Conn    // nil = there is no connection
	unbind func() bool // keeps the end of life from closing socket
}

func newLink(address, password string) *link {
	l := &link{address: address, password: password, idle: make(chan struct{})}
	l.life, l.end = context.WithCancel(context.Background())
	close(l.idle)
	return l
}

// connect makes a new connection, unless the last one can still be used.
func (l *link) connect() error {
	if l.socket != nil {
		if isQuiet(l.socket) {
			return nil
		}
		l.unbind()
		l.socket.Close()
		l.socket = nil
	}
	dialer := net.Dialer{Timeout: dialTimeout}
	socket, err := dialer.DialContext(l.life, "tcp", l.address)
	if err != nil {
		return err
	}
	l.socket = socket
	conn := redigo.NewConn(socket, 0, 0)
	l.unbind = context.AfterFunc(l.life, func() { socket.Close() })
	_, err = conn.Do("AUTH", adapterUser, l.password)
	if err == nil { // or Redis may close the connection when clients exceed maxmemory-clients
		_, err = conn.Do("CLIENT", "NO-EVICT", "on")
	}
	if err != nil {
		conn.Close()
	}
	return err
}

// isQuiet reports whether an idle connection is open and has nothing to read. The server may have closed it, or have
// refused a command that has no other reply. That refusal would be taken for the reply to the next command.
func isQuiet(socket net.Conn) (quiet bool) {
	raw, err := socket.(syscall.Conn).SyscallConn() //nolint:errcheck,forcetypeassert // it is a TCP connection
	if err != nil {
		return false
	}
	err = raw.Read(func(fd uintptr) (done bool) {
		_, err := syscall.Read(int(fd), make([]byte, 1))
		quiet = errors.Is(err, syscall.EAGAIN)
		return true
	})
	return err == nil && quiet
}

// close ends the connection, and with it the last call.
func (l *link) close() {
	l.end()
	<-l.idle
}

// run makes a call after the one before it. If ctx ends first, the call may still take effect.
func (l *link) run(ctx context.Context, call func() error) error {
	select {
	case <-l.idle:
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return unanswered(ctx)
	}
	idle := make(chan struct{})
	l.idle = idle
	var err error
	go func() {
		defer close(idle)
		err = call()
	}()
	select {
	case <-idle:
		return err
	case <-ctx.Done():
		return unanswered(ctx)
	}
}

func unanswered(ctx context.Context) error {
	return fmt.Errorf("redis-server has not answered: %w", context.Cause(ctx))
}

// ask sends commands in one packet, and returns their replies, or the first error.
func (l *link) ask(ctx context.Context, commands ...command) ([]any, error) {
	var replies []any
	err := l.run(ctx, func() (err error) {
		if replies, err = l.exchange(commands); err != nil {
			return fmt.Errorf("redis-server: %w", err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return replies, nil
}

func (l *link) exchange(commands []command) ([]any, error) {
	if err := l.connect(); err != nil {
		return nil, err
	}
	// Each call has its own buffer. A stray reply in a shared one would escape isQuiet, and shift all later replies.
	// After an error that is no reply, redigo closes the socket.
	conn := redigo.NewConn(l.socket, 0, 0)
	for _, c := range commands {
		if err := conn.Send(fmt.Sprint(c[0]), c[1:]...); err != nil {
			return nil, err
		}
	}
	replies, err := redigo.Values(conn.Do("")) // without a command, it reads all pending replies
	for _, reply := range replies {
		if refusal, ok := reply.(redigo.Error); ok {
			return nil, refusal
		}
	}
	return replies, err
}

// tell is like ask, for commands whose replies say nothing.
func (l *link) tell(ctx context.Context, commands ...command) error {
	if len(commands) == 0 {
		return nil
	}
	_, err := l.ask(ctx, commands...)
	return err
}

// acknowledge makes a replica confirm its offset now. The command has no reply, so the client cannot send
// it. It must follow a call that succeeded.
func (l *link) acknowledge(ctx context.Context) error {
	return l.run(ctx, func() error {
		_, err := io.WriteString(l.socket, "REPLCONF GETACK *\r\n")
		return err
	})
}

// isReply reports whether err is an answer of the server.
func isReply(err error) bool {
	_, ok := errors.AsType[redigo.Error](err)
	return ok
}

// replyBegins reports whether err is an answer of the server that begins with prefix.
func replyBegins(err error, prefix string) bool {
	reply, ok := errors.AsType[redigo.Error](err)
	return ok && strings.HasPrefix(string(reply), prefix)
}

// runsScript reports whether err says that the server is in a slow script.
func runsScript(err error) bool { return replyBegins(err, "BUSY ") }

// errLoading stands in for the error of a server that answers although it is loading a full sync.
var errLoading = errors.New("redis-server is loading data")

// loads reports whether err says that the server is reading its file, or a full sync.
func loads(err error) bool {
	return errors.Is(err, errLoading) || replyBegins(err, "LOADING ")
}

// textOf returns a reply that is a string, or "".
func textOf(reply any) string {
	text, _ := redigo.String(reply, nil)
	return text
}

// texts returns the elements of a reply that is an array, with "" for those that are no strings.
func texts(reply any) []string {
	elements, _ := reply.([]any)
	out := make([]string, len(elements))
	for i, e := range elements {
		out[i] = textOf(e)
	}
	return out
}

// words returns a command that consists of the words in head, and then of the arguments.
func words(head string, arguments ...string) command {
	var c command
	for _, w := range append(strings.Fields(head), arguments...) {
		c = append(c, w)
	}
	return c
}
