package redis

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// command is the words of a command.
type command []any

// link is the adapter's connection to a server.
//
// A call that takes too long is left to run, and the next one waits for it. So commands take effect in
// order, and the connection is never given up: clients may have used up all others.
type link struct {
	client *goredis.Client
	conn   atomic.Pointer[net.Conn] // that the client uses
	idle   chan struct{}            // closed when the last call has ended
}

func newLink(address, password string) *link {
	l := &link{idle: make(chan struct{})}
	close(l.idle)
	l.client = goredis.NewClient(&goredis.Options{
		Addr:                     address,
		Username:                 adapterUser,
		Password:                 password,
		Dialer:                   l.dial,
		OnConnect:                exempt,
		Protocol:                 2,
		PoolSize:                 1,
		MaxRetries:               -1,
		DialerRetries:            1,
		ReadTimeout:              -1,
		WriteTimeout:             -1,
		ConnMaxIdleTime:          -1,
		ReadBufferSize:           8 << 10,
		WriteBufferSize:          4 << 10,
		DisableIdentity:          true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	return l
}

func (l *link) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		l.conn.Store(&conn)
	}
	return conn, err
}

// exempt keeps Redis from closing the connection when clients exceed maxmemory-clients.
func exempt(ctx context.Context, conn *goredis.Conn) error {
	return conn.Do(ctx, "CLIENT", "NO-EVICT", "on").Err()
}

// close ends the connection, and with it the last call.
func (l *link) close() {
	l.client.Close()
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
	replies := make([]any, len(commands))
	err := l.run(ctx, func() error {
		ctx := context.WithoutCancel(ctx)
		pipe := l.client.Pipeline()
		results := make([]*goredis.Cmd, len(commands))
		for i, c := range commands {
			results[i] = pipe.Do(ctx, c...)
		}
		if _, err := pipe.Exec(ctx); err != nil {
			return fmt.Errorf("redis-server: %w", err)
		}
		for i, r := range results {
			replies[i] = r.Val()
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return replies, nil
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
		_, err := io.WriteString(*l.conn.Load(), "REPLCONF GETACK *\r\n")
		return err
	})
}

// isReply reports whether err is an answer of the server.
func isReply(err error) bool {
	_, ok := errors.AsType[goredis.Error](err)
	return ok
}

// runsScript reports whether err says that the server is in a slow script.
func runsScript(err error) bool { return goredis.HasErrorPrefix(err, "BUSY ") }

// errLoading stands in for the error of a server that answers although it is loading a full sync.
var errLoading = errors.New("redis-server is loading data")

// loads reports whether err says that the server is reading its file, or a full sync.
func loads(err error) bool {
	return errors.Is(err, errLoading) || goredis.HasErrorPrefix(err, "LOADING ")
}

// texts returns the elements of a reply that is an array, with "" for those that are no strings.
func texts(reply any) []string {
	elements, _ := reply.([]any)
	out := make([]string, len(elements))
	for i, e := range elements {
		out[i], _ = e.(string)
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
