package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// pythonWriter follows the manual's code, which defines write. Its arguments are a DSN and the first value.
const pythonWriter = `
import contextlib
import itertools
import sys
import threading


def connect():
    """Returns a connection whose command is cancelled at a timeout, as some drivers do."""
    conn = psycopg2.connect(sys.argv[1])

    def cancel():
        with contextlib.suppress(psycopg2.Error):  # most are closed by then
            conn.cancel()

    threading.Timer(0.5, cancel).start()
    return conn


for value in itertools.count(int(sys.argv[2])):
    write(connect, "INSERT INTO writes VALUES (%s) ON CONFLICT DO NOTHING", [value])
    print(value)
    time.sleep(0.1)
`

// postgresWriters returns clients with psycopg2: the manual's, the same through the manual's PgBouncer, and one
// whose retries write nothing.
func (b *bench) postgresWriters(ctx context.Context) ([]writer, error) {
	if err := b.loads[0].atPrimary(ctx, func(ctx context.Context, s session) error {
		return s.do(ctx, "CREATE UNIQUE INDEX IF NOT EXISTS once ON writes (value)")
	}); err != nil {
		return nil, err
	}
	safe, err := b.recipe("Write and retry")
	if err != nil {
		return nil, err
	}
	naive := regexp.MustCompile(`.*pg_logical_emit_message.*\n`).ReplaceAllString(safe, "")
	const (
		login  = "host=127.0.0.1 user=app password=" + clientPassword
		direct = login + " dbname=postgres port=" + retriesPort
		pooled = login + " dbname=shop port=6432"
	)
	if err := b.startPgBouncer(ctx, pooled); err != nil {
		return nil, err
	}
	python := func(code, dsn string) []string { // Debian's has psycopg2
		return []string{"/usr/bin/python3", "-u", "-c", code + pythonWriter, dsn}
	}
	return []writer{
		{name: "psycopg2", command: python(safe, direct)},
		{name: "psycopg2-pgbouncer", command: python(safe, pooled)},
		{name: "psycopg2-naive", command: python(naive, direct), naive: true},
	}, nil
}

// startPgBouncer also starts a client of the pool that opts out of waiting for replicas, which must not affect others.
func (b *bench) startPgBouncer(ctx context.Context, dsn string) error {
	config, err := b.recipe("Pool the connections")
	if err != nil {
		return err
	}
	config = strings.ReplaceAll(config, "/etc/pgbouncer", b.dir)
	config += "unix_socket_dir =\n" // other jobs have the same /tmp
	if err := errors.Join(
		os.WriteFile(b.file("pgbouncer.ini"), []byte(config), 0o644),
		os.WriteFile(b.file("userlist.txt"), fmt.Appendf(nil, "%q %q\n", "app", clientPassword), 0o644),
	); err != nil {
		return err
	}
	// As the manual says, it is restarted: version 1.18 can end when a client cancels.
	const restart = `while sleep 0.1; do pgbouncer --user=postgres "$0"; done`
	if err := b.keepRunning(ctx, "pgbouncer", "sh", "-c", restart, b.file("pgbouncer.ini")); err != nil {
		return err
	}
	const optOut = `while sleep 0.1; do echo 'SET synchronous_commit = off;'; done | psql -Xq "$0"`
	return b.keepRunning(ctx, "neighbour", "sh", "-c", "while sleep 0.2; do "+optOut+"; done", dsn)
}
