package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// trialMax is how long the trial of the settings may take. A slower one proves nothing.
const trialMax = 30 * time.Second

// lastWords matches the message with which a server that cannot start ends.
var lastWords = regexp.MustCompile(`(?:FATAL:  |postgres: )(.*)`)

// A trial runs a server with an empty database, to see whether it serves. PostgreSQL checks much only then:
// libraries, certificates, memory, and limits that depend on each other.
type trial struct {
	machine *machine
	version version
	dir     string // temporary
}

// tryServing fails if a server serves with the defaults, but not with the operator's settings. Any other failure,
// such as a full disk, must not keep the copies from being sealed.
func (m *machine) tryServing(ctx context.Context, v version) error {
	if !m.settings.custom {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, trialMax)
	defer cancel()
	t := trial{machine: m, version: v}
	err := t.prepare(ctx)
	defer os.RemoveAll(t.dir)
	if err == nil {
		failure := t.run(ctx, m.settings.text)
		if failure == nil {
			return nil
		}
		err = t.run(ctx, defaults)
		if err == nil && !isTimeout(failure) {
			return fmt.Errorf("%s: PostgreSQL %d cannot serve with these settings: %w", m.Settings, v.major, failure)
		}
		err = errors.Join(failure, err)
	}
	m.Logger.Warn("cannot try the settings on a server", "error", err)
	return nil
}

func (t *trial) file(name string) string { return filepath.Join(t.dir, name) }

// socketDir is in the abstract namespace, like that of a copy.
func (t *trial) socketDir() string { return "@" + filepath.Base(t.dir) }

func (t *trial) prepare(ctx context.Context) (err error) {
	t.dir, err = os.MkdirTemp("", "holdfast-trial-")
	if err != nil {
		return err
	}
	template, err := newController(t.machine, t.dir).template(ctx, t.version)
	if err != nil {
		return err
	}
	user := `trial "` + t.machine.user + `" `
	return errors.Join(
		os.CopyFS(t.file("data"), os.DirFS(template)),
		os.WriteFile(t.file("hba.conf"), []byte("local all all peer map=trial\n"), 0o600),
		os.WriteFile(t.file("ident.conf"), []byte(user+"postgres\n"+user+"app\n"), 0o600),
	)
}

// run starts the server with a postgresql.conf, logs in, and stops the server.
func (t *trial) run(ctx context.Context, settings string) error {
	if err := os.WriteFile(t.file("postgresql.conf"), []byte(settings), 0o600); err != nil {
		return err
	}
	log, err := os.Create(t.file("log"))
	if err != nil {
		return err
	}
	defer log.Close()
	running, stop := context.WithCancel(ctx)
	defer stop()
	cmd := t.machine.command(running, t.version.path("postgres"), "-D", t.file("data"),
		"--config_file="+t.file("postgresql.conf"), "--hba_file="+t.file("hba.conf"), "--ident_file="+t.file("ident.conf"),
		"--listen_addresses=", "--port=5432", "--unix_socket_directories="+t.socketDir(),
		"--archive_mode=off", "--fsync=off", "--restart_after_crash=off")
	cmd.Stderr = log
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // it then ends its children
	cmd.WaitDelay = answerMax
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // the log says why
	}()
	err = t.logIn(ctx, ended)
	stop()
	<-ended
	return err
}

// logIn does what a tenant needs before it serves. The adapter's session stays open, and takes one of the
// connections, as it does beside real clients.
func (t *trial) logIn(ctx context.Context, ended <-chan struct{}) error {
	admin, err := t.connect(ctx, "postgres", ended)
	if err != nil {
		return err
	}
	defer hangUp(admin)
	if _, err := execute(ctx, admin, settleSQL); err != nil {
		return err
	}
	client, err := t.connect(ctx, "app", ended)
	if err != nil {
		return err
	}
	hangUp(client)
	return checkTimeouts(ctx, admin)
}

// checkTimeouts fails if a replica would be disconnected before it can answer. That happens to those who mean
// seconds, and leave the unit out.
func checkTimeouts(ctx context.Context, admin *pgconn.PgConn) error {
	const leastMS = 100
	rows, err := execute(ctx, admin, `SELECT name, setting FROM pg_settings
		WHERE name IN ('wal_sender_timeout', 'wal_receiver_timeout') AND setting <> '0'`)
	if err != nil {
		return err
	}
	for _, r := range rows {
		if r.number(1) < leastMS {
			return fmt.Errorf("%s is %s ms, so %w: write at least %d ms with a unit, such as 5s",
				r[0], r[1], adapter.ErrNoReplicas, leastMS)
		}
	}
	return nil
}

// connect waits until the server accepts or refuses a login, or has ended.
func (t *trial) connect(ctx context.Context, user string, ended <-chan struct{}) (*pgconn.PgConn, error) {
	cfg, err := sessionConfig("unix", t.socketDir()+"/.s.PGSQL.5432", user, "")
	if err != nil {
		return nil, err
	}
	delete(cfg.RuntimeParams, "local_preload_libraries") // clients get the operator's value
	for !chans.Closed(ended) {
		conn, err := connect(ctx, cfg)
		_, refused := errors.AsType[*pgconn.PgError](err)
		if err == nil || (refused && !hasCode(err, codeCannotConnectNow)) {
			return conn, err
		}
		if err := sleep.For(ctx, 10*time.Millisecond); err != nil {
			return nil, err
		}
	}
	log, _ := os.ReadFile(t.file("log")) // without it, only the reason is missing
	if found := lastWords.FindSubmatch(log); found != nil {
		log = found[1]
	}
	return nil, fmt.Errorf("the server does not start: %.300s", oneLine(string(log)))
}
