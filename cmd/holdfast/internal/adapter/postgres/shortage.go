package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// shortageMax is how long a machine may lack what a new session needs. A spike of load passes by itself, and a
// failover would also end the sessions that still work.
const shortageMax = 15 * time.Second

// fewProcesses is a number of server processes that every sound machine can run. An idle server has about eight.
const fewProcesses = 20

// processesSQL returns a row for each process of the server.
const processesSQL = "SELECT pg_catalog.pg_stat_get_backend_idset()"

var (
	errLongShortage = errors.New("every attempt has failed for " + shortageMax.String())
	errNoLibrary    = errors.New("cannot load session_preload_libraries")
)

// noProcessError says why the postmaster has started no process for a connection.
type noProcessError string

func (e noProcessError) Error() string { return "the session got no process: " + string(e) }

// systemError matches a failed system call, for many of which PostgreSQL has no error code.
var systemError = regexp.MustCompile(`: (Too many open files|Cannot allocate memory|Permission denied)`)

// isShortage reports whether the operating system has denied a session something. PostgreSQL's own limits, such as
// max_connections, do not count, because the clients would reach them on the next primary too. A full volume has its
// own rule (docs/internals/rules.md#r5).
func isShortage(err error) bool {
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok {
		if refusal.Code == codeOutOfMemory {
			return refusal.Hint == "" // a full lock table has a hint, which names the setting to raise
		}
		return refusal.Code == codeNoResources || strings.HasPrefix(refusal.Code, classSystem) ||
			systemError.MatchString(refusal.Message)
	}
	_, noProcess := errors.AsType[noProcessError](err)
	queueIsFull := errors.Is(err, syscall.EAGAIN)
	died := errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
	return noProcess || queueIsFull || (died && !isTimeout(err))
}

// awaitProcess makes a dial wait until the connection has a process. It asks for TLS, which that process declines on
// a local socket before it reads the catalog. So a postmaster without file descriptors, which accepts no connection,
// differs from a login that waits for a client's lock.
func awaitProcess(dial pgconn.DialFunc) pgconn.DialFunc {
	const sslRequest = "\x00\x00\x00\x08\x04\xd2\x16\x2f"
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()) })
		defer stop()
		_, _ = io.WriteString(conn, sslRequest) // if the postmaster has hung up, its answer says why
		answer := make([]byte, 200)
		n, err := conn.Read(answer)
		if err == nil && answer[0] == 'N' {
			return conn, nil
		}
		conn.Close()
		if err != nil {
			return nil, noProcessError(err.Error())
		}
		return nil, noProcessError(strings.TrimRight(string(answer[1:n]), "\n\x00"))
	}
}

// librariesSQL returns the session_preload_libraries of clients. It returns nothing if the catalog sets a path for
// libraries, since a change of that path would look like a lost file.
const librariesSQL = `SELECT coalesce(
	(SELECT substr(line, strpos(line, '=') + 1) FROM pg_db_role_setting, unnest(setconfig) AS line
		WHERE starts_with(line, 'session_preload_libraries=') AND setrole IN (0, to_regrole('app')::oid)
			AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = 'postgres'))
		ORDER BY setrole DESC, setdatabase DESC LIMIT 1),
	(SELECT setting FROM pg_file_settings WHERE lower(name) = 'session_preload_libraries' ORDER BY seqno DESC LIMIT 1))
	WHERE NOT EXISTS (SELECT FROM pg_db_role_setting WHERE setconfig::text ~ 'dynamic_library_path=')`

// librariesIn returns the names in the result of librariesSQL.
func librariesIn(rows []row) (names []string) {
	for _, r := range rows {
		for name := range strings.SplitSeq(r[0], ",") {
			name = strings.Trim(name, `" `)
			if name != "" {
				names = append(names, name)
			}
		}
	}
	return names
}

// loadLibraries fails if a library's file cannot be loaded. It ignores the errors that a library raises itself,
// which may depend on the catalog, or on being loaded so late.
func loadLibraries(ctx context.Context, conn *pgconn.PgConn, names []string) error {
	for _, name := range names {
		_, err := execute(ctx, conn, "LOAD "+literal(name))
		if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && refusal.File == "dfmgr.c" {
			return fmt.Errorf("%w: %s", errNoLibrary, refusal.Message)
		}
	}
	return nil
}
