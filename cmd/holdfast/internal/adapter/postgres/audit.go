package postgres

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-cluster/holdfast/holder"
)

// audit undoes what somebody has changed about the running server, and on which its position or its commits
// depend.
func (c *controller) audit(ctx context.Context, step holder.Step) error {
	s := c.server
	if !s.isRunning() || (c.promoted && c.leads != step.Token) { // the latter is about to be restarted
		return nil
	}
	s.keepReserve()
	changed, err := s.guardAutoConf()
	if err != nil {
		return err
	}
	if changed {
		s.linked = false
		s.sealed = false
	}
	if !c.promoted { // a standby may still be starting
		if ok, err := s.answers(ctx); !ok {
			return c.auditClosed(ctx, step, err)
		}
	}
	r, err := s.queryRow(ctx, `SELECT pg_is_in_recovery(),
		current_setting('synchronous_standby_names'), current_setting('primary_conninfo')`)
	if err != nil {
		return err
	}
	if !r.isTrue(0) && !c.promoted {
		c.interruptJob()
		return s.start(ctx, "") // report tells of it, also after a restart
	}
	if err := s.removeArchived(ctx); err != nil {
		c.warnings.condition("cannot remove archived WAL from the full volume: " + err.Error())
	}
	if s.linked && (r[1] != s.links.standbyNames() || r[2] != s.links.source || s.isEdited()) {
		c.warnEdited()
		s.linked = false
	}
	return s.link(ctx, s.links)
}

// auditClosed restarts a standby without a session if its files were changed, and else returns the error of the
// attempt to open one.
func (c *controller) auditClosed(ctx context.Context, step holder.Step, err error) error {
	if !c.server.isEdited() {
		return err
	}
	c.warnEdited()
	return c.start(ctx, step)
}

func (c *controller) warnEdited() {
	c.warnings.event("undid a change of the files in " + c.server.home + ": use the adapter's --settings")
}

// isEdited reports whether a file differs from what the adapter has written.
func (s *server) isEdited() bool {
	for name, want := range s.configuration() {
		if text, _ := os.ReadFile(s.file(name)); string(text) != want {
			return true
		}
	}
	return false
}

// guardAutoConf makes ALTER SYSTEM fail, by a directory in the place of its temporary file. To undo the command
// would be too late: an empty synchronous_standby_names confirms all waiting commits at once. It also removes
// unsafe settings that got into the file in another way, and reports whether there were any.
func (s *server) guardAutoConf() (changed bool, err error) {
	file := filepath.Join(s.data, "postgresql.auto.conf")
	if info, err := os.Stat(file + ".tmp"); err != nil || !info.IsDir() {
		os.Remove(file + ".tmp")
		if err := os.Mkdir(file+".tmp", 0o700); err != nil {
			return false, err
		}
	}
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, err
	}
	kept, removed := withoutUnsafe(string(text))
	if len(removed) == 0 {
		return false, nil
	}
	s.warnings.event("removed from postgresql.auto.conf: " + strings.Join(removed, ", "))
	return true, replaceFile(file, kept, true)
}

// auditPrimary undoes what SQL can change about the proof, and reports a failing archive.
func (c *controller) auditPrimary(ctx context.Context) error {
	s := c.server
	r, err := s.queryRow(ctx, `SELECT
		(SELECT string_agg(token::text, ' ') FROM holdfast.token),
		(SELECT last_failed_time > coalesce(last_archived_time, '-infinity') FROM pg_stat_archiver),
		(SELECT string_agg(format('ALTER ROLE %s%s RESET synchronous_commit',
				CASE setrole WHEN 0 THEN 'ALL' ELSE setrole::regrole::text END,
				' IN DATABASE ' || quote_ident(datname)), '; ')
			FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) AS line
			WHERE line ~* '^synchronous_commit=(?!(on|true|yes|1|remote_apply)$)')`)
	if err != nil {
		return err
	}
	if r.number(0) != c.leads {
		c.warnings.event("undid a change of the table holdfast.token")
		if err := s.writeToken(ctx, c.leads); err != nil {
			return err
		}
	}
	if r.isTrue(1) {
		c.warnings.condition("archive_command has failed, so WAL piles up; see " + s.file("log"))
	}
	if r[2] == "" {
		return nil
	}
	c.warnings.event("commits may not have waited for a replica: ran " + r[2] + ", and ended the sessions of app")
	// Sessions keep the value with which they began. One that holds a lock ends too, so the next step succeeds.
	if err := s.exec(ctx, r[2]); err != nil && !hasCode(err, codeLockNotAvailable) {
		return err
	}
	return s.exec(ctx, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'")
}
