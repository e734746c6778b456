package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/gomodule/redigo/redis"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// A store is software that replicates itself, as its clients see it.
type store interface {
	// name is that of its directory in examples.
	name() string
	// settingsName is that of the file with the settings there.
	settingsName() string
	dial(ctx context.Context, e endpoint) (session, error)
	// isServer tells the store's processes from those of its manager.
	isServer(p process) bool
}

// An endpoint is a server, and a login to it.
type endpoint struct {
	address        string // HOST:PORT
	user, password string // "" = the store's default, and none
}

// A session is one connection to a server.
type session interface {
	// prepare creates what write needs.
	prepare(ctx context.Context) error
	// write stores a value, and succeeds if a replica has confirmed it. The term is the same for all writes
	// between the promotion of a server and the end of its role, and for no others.
	write(ctx context.Context, value int64) (term string, err error)
	read(ctx context.Context) ([]int64, error)
	// do runs the words of a Redis command, or one text of SQL.
	do(ctx context.Context, command ...string) error
	close()
}

// errUnconfirmed says that a write may be lost. The session can go on.
var errUnconfirmed = errors.New("no replica has confirmed the write")

// readFrom returns the values that a server has.
func readFrom(ctx context.Context, st store, e endpoint) ([]int64, error) {
	s, err := st.dial(ctx, e)
	if err != nil {
		return nil, err
	}
	defer s.close()
	return s.read(ctx)
}

type redisStore struct{}

func (redisStore) name() string { return "redis" }

func (redisStore) settingsName() string { return "redis.conf" }

func (redisStore) isServer(p process) bool { return p.name == "redis-server" }

func (redisStore) dial(ctx context.Context, e endpoint) (session, error) {
	conn, err := dialRedis(ctx, e)
	return redisSession{conn}, err
}

// dialRedis connects and logs in. Unlike the options of redis.DialContext, the login ends with ctx.
func dialRedis(ctx context.Context, e endpoint) (redis.Conn, error) {
	conn, err := redis.DialContext(ctx, "tcp", e.address)
	if err != nil || e.user == "" {
		return conn, err
	}
	if _, err := redis.DoContext(conn, ctx, "AUTH", e.user, e.password); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

type redisSession struct{ conn redis.Conn }

func (redisSession) prepare(context.Context) error { return nil }

// write takes the replication id for the term: a server draws a new one when it is promoted.
func (s redisSession) write(ctx context.Context, value int64) (string, error) {
	if err := errors.Join(
		s.conn.Send("RPUSH", "writes", value), s.conn.Send("INFO", "replication"), s.conn.Send("WAIT", 1, 1000),
	); err != nil {
		return "", err
	}
	replies, err := redis.Values(redis.DoContext(s.conn, ctx, ""))
	if err != nil {
		return "", err
	}
	var length, replicas int
	var info string
	if _, err := redis.Scan(replies, &length, &info, &replicas); err != nil {
		return "", err
	}
	if replicas < 1 {
		return "", errUnconfirmed
	}
	_, rest, _ := strings.Cut(info, "master_replid:")
	term, _, _ := strings.Cut(rest, "\r")
	return term, nil
}

func (s redisSession) read(ctx context.Context) ([]int64, error) {
	return redis.Int64s(redis.DoContext(s.conn, ctx, "LRANGE", "writes", 0, -1))
}

func (s redisSession) do(ctx context.Context, command ...string) error {
	_, err := redis.DoContext(s.conn, ctx, command[0], redis.Args{}.AddFlat(command[1:])...)
	return err
}

func (s redisSession) close() { s.conn.Close() }

type postgresStore struct{}

func (postgresStore) name() string { return "postgres" }

func (postgresStore) settingsName() string { return "postgresql.conf" }

func (postgresStore) isServer(p process) bool { return p.name == "postgres" }

func (postgresStore) dial(ctx context.Context, e endpoint) (session, error) {
	if e.user == "" {
		e.user = "postgres"
	}
	at := url.URL{Scheme: "postgres", User: url.UserPassword(e.user, e.password), Host: e.address, Path: "postgres"}
	config, err := pgx.ParseConfig(at.String() + "?sslmode=disable")
	if err != nil {
		return nil, err
	}
	s := &postgresSession{address: e.address}
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		s.warned = s.warned || n.SeverityUnlocalized == "WARNING"
	}
	s.conn, err = pgx.ConnectConfig(ctx, config)
	return s, err
}

type postgresSession struct {
	conn    *pgx.Conn
	address string
	warned  bool // a commit whose wait for replicas is cancelled succeeds, with a warning
}

func (s *postgresSession) prepare(ctx context.Context) error {
	_, err := s.conn.Exec(ctx, "CREATE TABLE IF NOT EXISTS writes (value bigint)")
	return err
}

// write takes the server and its timeline for the term, since two servers can choose the same timeline.
func (s *postgresSession) write(ctx context.Context, value int64) (string, error) {
	const insert = "INSERT INTO writes VALUES ($1) RETURNING left(pg_walfile_name(pg_current_wal_insert_lsn()), 8)"
	var timeline string
	s.warned = false
	if err := s.conn.QueryRow(ctx, insert, value).Scan(&timeline); err != nil {
		return "", err
	}
	if s.warned {
		return "", errUnconfirmed
	}
	return fmt.Sprint(s.address, "/", timeline), nil
}

func (s *postgresSession) read(ctx context.Context) ([]int64, error) {
	rows, _ := s.conn.Query(ctx, "SELECT value FROM writes") // CollectRows returns the error
	return pgx.CollectRows(rows, pgx.RowTo[int64])
}

func (s *postgresSession) do(ctx context.Context, command ...string) error {
	_, err := s.conn.Exec(ctx, command[0])
	return err
}

// close does not say goodbye, which could block.
func (s *postgresSession) close() { s.conn.PgConn().Conn().Close() }
