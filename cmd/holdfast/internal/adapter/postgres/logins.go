package postgres

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// digestRounds makes a digest in holdfast.password as hard to guess as PostgreSQL's own.
const digestRounds = 4096

// loginOf returns a user that holds for one replica, chain and token.
func loginOf(step holder.Step, node placement.NodeID) string {
	name := strings.Map(func(r rune) rune {
		if ('a' <= r && r <= 'z') || ('0' <= r && r <= '9') {
			return r
		}
		return '_'
	}, strings.ToLower(string(node)))
	digest := sha256.Sum256([]byte(string(node) + "/" + step.ID))
	return fmt.Sprintf("r%d_%.20s_%x", step.Token, name, digest[:8])
}

// createLogins creates those logins of replicas that are missing. They get the shield of the adapter's session.
func (s *server) createLogins(ctx context.Context, logins []string) error {
	present, err := s.query(ctx, "SELECT rolname FROM pg_roles WHERE rolreplication")
	if err != nil {
		return err
	}
	// pg_dumpall writes invalid SQL for an empty list, so the logins load a library that every server has.
	settings := s.shield()
	settings["session_preload_libraries"] = "$libdir/plpgsql"
	var sql string
	for _, login := range logins {
		if !slices.ContainsFunc(present, func(r row) bool { return r[0] == login }) {
			password := adapter.Password(s.machine.secrets[0], login)
			sql += "CREATE ROLE " + login + " LOGIN REPLICATION IN ROLE replicas PASSWORD '" + password + "';"
			for name, value := range settings {
				sql += "ALTER ROLE " + login + " SET " + name + " = " + literal(value) + ";"
			}
		}
	}
	return s.exec(ctx, sql)
}

// retireLogins returns SQL that drops the logins of earlier tokens. One to which somebody has granted or given
// something stays, without its powers. One that is locked waits for the next promotion: hba.conf admits none.
func retireLogins(token placement.Token) string {
	return fmt.Sprintf(`DO $$
		DECLARE
			login text;
		BEGIN
			FOR login IN SELECT member::regrole::text FROM pg_auth_members WHERE roleid = 'replicas'::regrole LOOP
				CONTINUE WHEN login !~ '^r\d+_' OR starts_with(login, 'r%d_');
				BEGIN
					EXECUTE 'DROP ROLE ' || login;
				EXCEPTION
					WHEN dependent_objects_still_exist THEN
						EXECUTE 'ALTER ROLE ' || login || ' NOLOGIN NOREPLICATION PASSWORD NULL';
						EXECUTE 'REVOKE replicas FROM ' || login;
					WHEN lock_not_available THEN
						NULL;
				END;
			END LOOP;
		END $$`, token)
}

// resetEmptyLists removes the settings that 0.5.0 gave its logins, and for which pg_dumpall writes invalid SQL.
// retireLogins cannot drop every such login.
const resetEmptyLists = `DO $$
	DECLARE
		statement text;
	BEGIN
		FOR statement IN SELECT format('ALTER ROLE %I RESET %I', rolname, rtrim(line, '='))
			FROM pg_roles, unnest(rolconfig) AS line
			WHERE rolname ~ '^r\d+_\w*_[0-9a-f]{16}$' AND line ~ '^(session|local)_preload_libraries=$'
		LOOP
			EXECUTE statement;
		END LOOP;
	END $$`

// setPassword gives app the value of POSTGRES_PASSWORD if the tenant has never had it. So a promotion undoes
// neither a client's change, nor a rotation that has not reached this machine yet.
func (s *server) setPassword(ctx context.Context, token placement.Token) error {
	if s.machine.password == "" {
		return nil
	}
	r, err := s.queryRow(ctx, `SELECT system_identifier,
		EXISTS (SELECT FROM pg_authid WHERE rolname = 'app' AND rolpassword IS NOT NULL) FROM pg_control_system()`)
	if err != nil {
		return err
	}
	key, err := pbkdf2.Key(sha256.New, s.machine.password, []byte(r[0]), digestRounds, sha256.Size)
	if err != nil {
		return err
	}
	digest := hex.EncodeToString(key)
	known, err := s.query(ctx, "SELECT digest FROM holdfast.password ORDER BY token DESC")
	if err != nil {
		return err
	}
	if age := slices.IndexFunc(known, func(r row) bool { return r[0] == digest }); age >= 0 {
		if age > 0 {
			s.warnings.event("POSTGRES_PASSWORD has an earlier value on this machine, which is not set again")
		}
		return nil
	}
	sql := fmt.Sprintf("INSERT INTO holdfast.password VALUES ('%s', %d);", digest, token)
	if len(known) > 0 || !r.isTrue(1) { // otherwise an earlier release has set it, and a client may have changed it
		sql += "ALTER ROLE app PASSWORD " + literal(s.machine.password)
	}
	return s.exec(ctx, sql)
}
