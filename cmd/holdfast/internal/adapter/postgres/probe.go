package postgres

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/holdfast-cluster/holdfast/holder"
)

// The adapter's session goes on answering when no new one can begin, as after the files were deleted. So a probe
// opens a new one from time to time. Each costs the server a process, and a few milliseconds.
const (
	probePrimaryEvery = 5 * time.Second
	probeStandbyEvery = 20 * time.Second
	probeAgain        = 400 * time.Millisecond // after a failure, which is at the next step
	probeFailuresMax  = 3                      // in a row, since the adapter itself may end a session that begins
	probeSealMax      = 500 * time.Millisecond // for which a seal waits for a probe
)

// probeSQL reads a table, and asks whether the catalog admits clients. Their password may be one of their own, so
// the adapter cannot log in as they do.
const probeSQL = `SELECT (SELECT count(*) FROM holdfast.token), EXISTS (
	SELECT FROM pg_authid a, pg_database d WHERE rolname = 'app' AND datname = 'postgres'
		AND rolcanlogin AND rolconnlimit <> 0 AND datconnlimit <> 0 AND coalesce(rolvaliduntil > now(), true)
		AND has_database_privilege(a.oid, d.oid, 'CONNECT'))`

var errAppRefused = errors.New("clients cannot log in: " +
	"the role app is missing, has expired, or may not log in to the database postgres, as with CONNECTION LIMIT 0")

// prober runs one probe at a time in the background, so that a slow one delays no step.
type prober struct {
	began    time.Time
	cancel   context.CancelFunc
	result   chan error // nil = no probe runs
	err      error      // of the last probe
	failures int        // in a row, that were all broken or all not

	shortSince time.Time // since when every probe has blamed the machine; zero = the last one did not
	libraries  []string  // that the last probe was to load
	loaded     []string  // that the last successful probe has loaded

	processes     int // that the server had when the last probe began
	processesPeak int // the most with which a probe has succeeded
}

// probeConfig describes the session of a probe. As a WAL sender, it takes none of max_connections from the clients,
// and gets in when they have used them up.
func (s *server) probeConfig() (*pgconn.Config, error) {
	cfg, err := s.localConfig()
	if err == nil {
		cfg.RuntimeParams["replication"] = "database"
		cfg.DialFunc = awaitProcess(cfg.DialFunc)
	}
	return cfg, err
}

// probe opens a session, and loads libraries into it.
func probe(ctx context.Context, cfg *pgconn.Config, libraries ...string) error {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	conn, err := connect(ctx, cfg)
	if err != nil {
		return err
	}
	defer hangUp(conn)
	rows, err := execute(ctx, conn, probeSQL)
	if err != nil {
		return errors.Join(ctx.Err(), err)
	}
	if len(rows) != 1 || !rows[0].isTrue(1) {
		return errAppRefused
	}
	return loadLibraries(ctx, conn, libraries)
}

// isBroken reports whether an error is known to be a fault of this server alone, so that a restart or another copy
// cures it. Any other may come from the load or the catalog, which the next primary would have too.
func isBroken(err error) bool {
	isEnding := hasCode(err, codeCannotConnectNow) || errors.Is(err, syscall.ECONNREFUSED)
	return isEnding || isDamage(err) || blamesFile(err) || errors.Is(err, errLongShortage)
}

// isDamage reports whether an error says that files of the data are missing or corrupt. Those that the server may
// not open are still whole.
func isDamage(err error) bool {
	return hasCode(err, codeDataCorrupted, codeIndexCorrupted) || (blamesFile(err) && !hasCode(err, codeNoPermission))
}

// dataPath matches a path in the data directory, as a message names it in any language.
var dataPath = regexp.MustCompile(`(^|[^\w/])(base|global|pg_[a-z_]+)/`)

// blamesFile reports whether the server cannot use a file of its data. The code of an error does not tell: a
// missing library and a wrong setting have the same ones.
func blamesFile(err error) bool {
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	return ok && !strings.HasPrefix(refusal.Code, classResources) &&
		dataPath.MatchString(refusal.Message+" "+refusal.Detail)
}

// pollProbe starts a probe if one is due, and returns the error of the last ones if they keep failing.
func (s *server) pollProbe(ctx context.Context, leads bool) error {
	p := &s.prober
	select {
	case err := <-p.result:
		p.result = nil
		p.note(err)
	default:
	}
	every := probeStandbyEvery
	switch {
	case p.blamesMachine(p.err):
		every = probeAgain
	case leads:
		every = probePrimaryEvery
	}
	if p.result == nil && time.Since(p.began) >= every {
		session, err := s.probeConfig()
		if err != nil {
			return err
		}
		if leads {
			if rows, err := s.query(ctx, librariesSQL); err == nil { // a failing server is probed with the last list
				p.libraries = librariesIn(rows)
			}
		}
		if rows, err := s.query(ctx, processesSQL); err == nil {
			p.processes = len(rows)
		}
		p.start(session)
	}
	if p.failures < probeFailuresMax {
		return nil
	}
	return p.err
}

func (p *prober) start(cfg *pgconn.Config) {
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan error, 1)
	p.began = time.Now()
	p.cancel = cancel
	p.result = result
	libraries := p.libraries
	go func() {
		defer cancel()
		result <- probe(ctx, cfg, libraries...)
	}()
}

// blamesMachine reports whether another machine is likely to pass a probe that has failed. A library counts only if
// this server has loaded it before: a misspelled one is missing everywhere, and would cost each primary in turn.
func (p *prober) blamesMachine(err error) bool {
	if errors.Is(err, errNoLibrary) {
		return slices.Equal(p.libraries, p.loaded)
	}
	return isBroken(err) || (isShortage(err) && !p.loadHasGrown())
}

// loadHasGrown reports whether the server has many processes, and more than ever with a successful probe. Then the
// clients themselves have reached a limit of the machine, and would reach it on the next primary too.
func (p *prober) loadHasGrown() bool { return p.processes > max(p.processesPeak, fewProcesses) }

func (p *prober) note(err error) {
	if err == nil {
		p.loaded = p.libraries
		p.processesPeak = max(p.processesPeak, p.processes)
	}
	if hasCode(err, codeTooManyConnections) { // replicas and backups have all slots, which says nothing
		err = nil
	}
	switch {
	case !p.blamesMachine(err):
		p.shortSince = time.Time{}
	case p.shortSince.IsZero():
		p.shortSince = time.Now()
	case time.Since(p.shortSince) >= shortageMax:
		p.failures++
		p.err = fmt.Errorf("%w: %s", errLongShortage, err.Error()) // a wrapped timeout would count as busy
		return
	}
	if err == nil || isBroken(err) != isBroken(p.err) {
		p.failures = 0
	}
	if err != nil {
		p.failures++
	}
	p.err = err
}

// reset ends the probe, and forgets all results.
func (p *prober) reset() {
	if p.result != nil {
		p.cancel()
		<-p.result //nolint:errcheck // only its end matters
	}
	*p = prober{began: time.Now()}
}

// checkSessions fails the step of a primary that is too broken for a new session, so that it gives the chain up. It
// restarts such a standby, which then works again, or has no position. Other failures only cause a warning.
func (c *controller) checkSessions(ctx context.Context, step holder.Step) error {
	s := c.server
	leads := step.Role == holder.RolePrimary && c.leads != 0 && c.leads == step.Token
	if !leads && (c.promoted || s.conn == nil) { // it is about to be restarted, or the step itself opens a session
		return nil
	}
	err := s.pollProbe(ctx, leads)
	needsSuccessor := leads && errors.Is(err, errLongShortage) // a restart would only end the sessions that work
	mustAct := isBroken(err) && (!needsSuccessor || len(step.Attach) > 0)
	switch {
	case mustAct && leads:
		return fmt.Errorf("no new session can begin: %w", err)
	case mustAct:
		c.warnings.event("restarted the server, because no new session could begin: " + err.Error())
		return c.start(ctx, step)
	case err != nil && leads:
		c.warnings.condition("the check of new sessions fails: " + err.Error())
	}
	return nil
}

// refusesSessions reports whether a probe finds the server broken, or its machine short of something, now.
func (s *server) refusesSessions(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, probeSealMax)
	defer cancel()
	cfg, err := s.probeConfig()
	if err != nil {
		return false
	}
	err = probe(ctx, cfg)
	return isBroken(err) || (isShortage(err) && ctx.Err() == nil && !isTimeout(err))
}
