package postgres

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// lastWALMax is how long the replicas get to receive the checkpoint of a primary that stops.
const lastWALMax = 100 * time.Millisecond

// server is the processes and settings of one PostgreSQL server. It is not safe for concurrent use.
type server struct {
	machine    *machine
	home, data string
	warnings   *warnings

	// These are for the next start.
	chain  placement.ChainID
	port   int
	limits limits

	version    version
	postmaster *os.Process   // nil if none was started since the last kill
	ended      chan struct{} // closed when the postmaster has ended
	conn       *pgconn.PgConn
	refusal    error // of the last attempt to open conn
	closed     closedState
	prober     prober

	links    links // that were last written
	revision int   // counts those writes
	linked   bool  // the server has confirmed links, and all others are disconnected
	open     bool  // clients may be in
	sealed   bool  // it has no source, and has replayed all that it has

	// These are for a primary.
	signed    historyFile
	retention retention
	surveyDue time.Time
}

func (s *server) file(name string) string { return filepath.Join(s.home, name) }

// socketDir is in the abstract namespace, so that no path is too long for it.
func (s *server) socketDir() string { return "@holdfast-" + s.machine.Host }

func (s *server) openLog() (*os.File, error) {
	return os.OpenFile(s.file("log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
}

func (s *server) isRunning() bool { return s.postmaster != nil && !chans.Closed(s.ended) }

// until waits for a condition, for as long as the server runs.
func (s *server) until(ctx context.Context, what string, done func() (bool, error)) error {
	for began := time.Now(); ; {
		ok, err := done()
		switch {
		case ok:
			return nil
		case !s.isRunning():
			return fmt.Errorf("postgres has ended; see %s", s.file("log"))
		case err == nil:
			err = sleep.For(ctx, 2*time.Millisecond+min(100*time.Millisecond, time.Since(began)/10))
		}
		if err != nil {
			return fmt.Errorf("waiting for %s: %w", what, err)
		}
	}
}

func (s *server) untilItAnswers(ctx context.Context) error {
	return s.until(ctx, "postgres to start", func() (bool, error) {
		ok, err := s.answers(ctx)
		if isDamage(s.refusal) {
			return false, s.refusal
		}
		return ok, err
	})
}

// start starts a standby that lets nobody in (docs/internals/rules.md#r4). source may be "".
func (s *server) start(ctx context.Context, source string) (err error) {
	s.kill()
	s.useReserve()
	// PostgreSQL refuses a directory that its group may write or others may use, as after a mount with fsGroup.
	if info, err := os.Stat(s.data); err == nil {
		_ = os.Chmod(s.data, info.Mode()&^0o027) // if that fails and matters, the server's log says so
	}
	s.version, err = s.machine.programs.of(s.data)
	if err != nil {
		return err
	}
	if _, err := s.raiseLimits(ctx); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(s.data, "standby.signal"), nil, 0o600); err != nil {
		return err
	}
	return s.launch(links{source: source})
}

// launch starts the postmaster. No other may run.
func (s *server) launch(l links) error {
	os.Remove(filepath.Join(s.data, "postmaster.pid"))
	if _, err := s.guardAutoConf(); err != nil {
		return err
	}
	if err := s.configure(l); err != nil {
		return err
	}
	log, err := s.openLog()
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := s.machine.command(context.Background(), s.version.path("postgres"), s.arguments()...)
	cmd.Dir = s.data
	// The directory of a copy has the same name on all machines, so all copies of a database share one archive.
	cmd.Env = append(cmd.Env, "HOLDFAST_CHAIN="+string(s.chain), "HOLDFAST_DATA_ID="+filepath.Base(s.home))
	cmd.Stdout = log
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // the log says why
	}()
	s.postmaster = cmd.Process
	s.ended = ended
	s.linked = true
	return nil
}

// arguments has the settings that never change while the server runs.
func (s *server) arguments() []string {
	all := append(pinned(),
		setting{"config_file", s.file("postgresql.conf")},
		setting{"hba_file", s.file("hba.conf")},
		setting{"ident_file", s.file("ident.conf")},
		setting{"listen_addresses", s.machine.Host},
		setting{"port", strconv.Itoa(s.port)},
		setting{"unix_socket_directories", s.socketDir()},
		setting{"synchronous_commit", s.machine.settings.commit},
	)
	for i, name := range limitNames() {
		all = append(all, setting{name.setting, strconv.Itoa(s.limits[i])})
	}
	if s.version.major >= 17 {
		all = append(all, setting{"allow_alter_system", "off"})
	}
	args := []string{"-D", s.data}
	for _, one := range all {
		args = append(args, "--"+one.name+"="+one.value)
	}
	return args
}

// stop shuts the server down, and kills it if that takes longer than limit, or ctx ends. A primary sends its last
// checkpoint to the replicas, and so can follow one of them without a rewind.
func (s *server) stop(ctx context.Context, limit time.Duration) {
	defer s.kill()
	if !s.isRunning() || s.isPaused() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	// A replica that has stopped reading would hold up the checkpoint, and so would a backup. After an error,
	// the server only takes longer.
	slow, _ := s.query(ctx, `SELECT pid FROM pg_stat_replication WHERE state = 'backup' OR
		CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() - flush_lsn > 65536 END`)
	_ = s.end(ctx, idsIn(slow))
	checkpointer, _ := s.queryRow(ctx, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
	s.disconnect()
	_ = s.postmaster.Signal(syscall.SIGINT) // it may have ended
	_ = s.until(ctx, "the checkpoint", func() (bool, error) {
		return checkpointer != nil && !send(int(checkpointer.number(0)), 0), nil
	})
	select {
	case <-s.ended:
	case <-ctx.Done():
	case <-time.After(lastWALMax):
	}
}

// kill kills all processes of the server, and waits until they have ended.
func (s *server) kill() {
	s.disconnect()
	s.prober.reset()
	dying := map[int]process{} // one that exits loses its working directory before its sockets
	// Each round reads all of /proc. On a busy machine, that would take the processors from those who must end.
	for pause := 2 * time.Millisecond; ; pause = min(2*pause, 50*time.Millisecond) {
		all, err := s.processes()
		if s.postmaster != nil {
			_ = s.postmaster.Kill() // it may have ended
		}
		for _, p := range all {
			send(-p.id, syscall.SIGKILL) // each leads a group, with commands such as archive_command
			send(p.id, syscall.SIGKILL)
			dying[p.id] = p
		}
		maps.DeleteFunc(dying, func(_ int, p process) bool { return p.hasEnded() })
		if err == nil && len(all) == 0 && len(dying) == 0 && !s.isRunning() {
			break
		}
		time.Sleep(pause)
	}
	s.forgetRetention()
	s.surveyDue = time.Time{}
	s.warnings.setUnreplicated("")
	s.postmaster = nil
	s.refusal = nil
	s.closed = closedState{}
	s.linked = false
	s.open = false
	s.sealed = false
}
