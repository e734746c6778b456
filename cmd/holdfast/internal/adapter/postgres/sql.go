package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// answerMax is how long a server may take for a connection, a query, a reload or the end of its replay.
const answerMax = 10 * time.Second

// Error codes of PostgreSQL.
const (
	codeWrongPassword      = "28P01"
	codeNoPermission       = "42501" // also for a file
	codeNoResources        = "53000" // such as file descriptors
	codeOutOfMemory        = "53200"
	codeTooManyConnections = "53300"
	codeLockNotAvailable   = "55P03"
	codeQueryCanceled      = "57014"
	codeCannotConnectNow   = "57P03"
	codeDataCorrupted      = "XX001"
	codeIndexCorrupted     = "XX002"
	classResources         = "53" // memory, space, descriptors and connections
	classSystem            = "58" // errors of the operating system
)

func hasCode(err error, codes ...string) bool {
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains(codes, refusal.Code)
}

// row has the columns of a result as text. NULL is "".
type row []string

func (r row) isTrue(i int) bool { return r[i] == "t" }

// number returns a column that the query has made a whole number, or 0 for NULL.
func (r row) number(i int) uint64 {
	n, _ := strconv.ParseUint(r[i], 10, 64)
	return n
}

// literal quotes a string for SQL.
func literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// sessionConfig describes a session whose statements mean the same under all settings of roles and databases, and
// whose search path has nothing that clients made.
func sessionConfig(network, address, user, password string) (*pgconn.Config, error) {
	cfg, err := pgconn.ParseConfig("host=127.0.0.1 dbname=postgres sslmode=disable passfile=/dev/null user=" + user)
	if err != nil {
		return nil, err
	}
	cfg.Password = password
	// A postmaster that cannot fork answers in plain text, which pgconn would take for a length of over 1 GiB.
	cfg.MaxProtocolMessageBodyLen = 256 << 20
	cfg.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) { // pgconn knows no abstract sockets
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	cfg.RuntimeParams = map[string]string{
		"application_name":              "holdfast",
		"search_path":                   "pg_catalog",
		"synchronous_commit":            "local",
		"statement_timeout":             "0",
		"lock_timeout":                  "250ms",
		"idle_session_timeout":          "0",
		"default_transaction_read_only": "off",
		"default_transaction_isolation": "read committed",
		"standard_conforming_strings":   "on",
		"password_encryption":           "scram-sha-256",
		"client_encoding":               "UTF8",
		"local_preload_libraries":       "",
	}
	return cfg, nil
}

// shield returns the settings that keep a tenant's role, libraries, triggers and limits out of the adapter's
// sessions. Only a superuser may give some of them to a session, or to a login.
func (s *server) shield() map[string]string {
	all := map[string]string{
		"role":                      "none",
		"session_preload_libraries": "",
		"session_replication_role":  "replica", // most triggers do not fire
		"idle_session_timeout":      "0",       // pg_rewind does not turn it off
		"temp_file_limit":           "-1",
		"quote_all_identifiers":     "off",
	}
	if s.version.major >= 17 {
		all["event_triggers"] = "off"
		all["transaction_timeout"] = "0"
	}
	return all
}

// connect opens a session. Its error does not name the address in cfg, which is not the one that is dialed.
func connect(ctx context.Context, cfg *pgconn.Config) (*pgconn.PgConn, error) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	conn, err := pgconn.ConnectConfig(ctx, cfg)
	if err == nil {
		return conn, nil
	}
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok {
		err = refusal
	} else if failure, ok := errors.AsType[*net.OpError](err); ok {
		err = failure
	} else if failure, ok := errors.AsType[noProcessError](err); ok {
		err = failure
	}
	return nil, fmt.Errorf("cannot connect to postgres: %w", errors.Join(ctx.Err(), err))
}

// hangUp closes a session without waiting for the server.
func hangUp(conn *pgconn.PgConn) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	conn.Close(ctx)
}

// execute runs statements in one transaction, and returns the rows of the last.
func execute(ctx context.Context, conn *pgconn.PgConn, sql string) ([]row, error) {
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil || len(results) == 0 {
		return nil, err
	}
	var rows []row
	for _, columns := range results[len(results)-1].Rows {
		r := make(row, len(columns))
		for i, column := range columns {
			r[i] = string(column)
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// localConfig describes a session of the superuser.
func (s *server) localConfig() (*pgconn.Config, error) {
	cfg, err := sessionConfig("unix", fmt.Sprintf("%s/.s.PGSQL.%d", s.socketDir(), s.port), "postgres", "")
	if err != nil {
		return nil, err
	}
	maps.Copy(cfg.RuntimeParams, s.shield())
	cfg.RuntimeParams["log_statement"] = "none" // some have passwords, and most repeat twice a second
	cfg.RuntimeParams["log_min_duration_statement"] = "-1"
	cfg.RuntimeParams["log_min_error_statement"] = "panic"
	return cfg, nil
}

// dial opens the superuser's session, unless it is open. It is kept, so that clients cannot take its place.
func (s *server) dial(ctx context.Context) error {
	if s.conn != nil {
		return nil
	}
	cfg, err := s.localConfig()
	if err != nil {
		return err
	}
	s.conn, s.refusal = connect(ctx, cfg)
	return s.refusal
}

func (s *server) disconnect() {
	if s.conn != nil {
		hangUp(s.conn)
		s.conn = nil
	}
}

// answers reports whether the adapter has a session. It has none, and no error, if the server is closed, damaged or
// does not run.
func (s *server) answers(ctx context.Context) (bool, error) {
	if !s.isRunning() {
		return false, nil
	}
	err := s.dial(ctx)
	if hasCode(err, codeCannotConnectNow) || isDamage(err) {
		return false, nil
	}
	_, refused := errors.AsType[*pgconn.PgError](err)
	if refused || isTimeout(err) || errors.Is(err, context.Canceled) {
		return false, err
	}
	return err == nil, nil
}

func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
}

// query runs statements as the superuser. It repeats them once if somebody has ended the session.
func (s *server) query(ctx context.Context, sql string) ([]row, error) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	for retry := s.conn != nil; ; retry = false {
		if err := s.dial(ctx); err != nil {
			return nil, err
		}
		rows, err := execute(ctx, s.conn, sql)
		if err == nil {
			return rows, nil
		}
		closed := s.conn.IsClosed()
		if closed {
			s.conn = nil
		}
		if !closed || !retry || ctx.Err() != nil {
			return nil, fmt.Errorf("a query has failed: %w", err)
		}
	}
}

func (s *server) exec(ctx context.Context, sql string) error {
	_, err := s.query(ctx, sql)
	return err
}

// queryRow runs a query that must return one row.
func (s *server) queryRow(ctx context.Context, sql string) (row, error) {
	rows, err := s.query(ctx, sql)
	if err != nil {
		return nil, err
	}
	if len(rows) != 1 {
		return nil, fmt.Errorf("%d rows instead of one from %s", len(rows), oneLine(sql))
	}
	return rows[0], nil
}

// untilTrue repeats a query for a boolean until it is true.
func (s *server) untilTrue(ctx context.Context, what, sql string) error {
	return s.until(ctx, what, func() (bool, error) {
		r, err := s.queryRow(ctx, sql)
		return err == nil && r.isTrue(0), err
	})
}
