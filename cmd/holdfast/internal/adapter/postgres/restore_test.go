//go:build e2e && linux

package postgres

import (
	"cmp"
	"os"
	"strings"
	"testing"
)

// furnishing is what a superuser adds to a real tenant. PostgreSQL trusts pgcrypto and citext, but not pageinspect.
const furnishing = `CREATE EXTENSION pgcrypto; CREATE EXTENSION pageinspect;
	CREATE SCHEMA tools; COMMENT ON SCHEMA tools IS 'shared'; GRANT USAGE, CREATE ON SCHEMA tools TO app;
	CREATE EXTENSION citext SCHEMA tools`

// inventory lists what a complete dump must bring back.
const inventory = `SELECT format('%s %s %s', oid::regclass, relowner::regrole, relacl) FROM pg_class
		WHERE relnamespace::regnamespace::text IN ('public', 'tools', 'audit')
	UNION SELECT format('%s %s %s', nspname, nspowner::regrole, nspacl) FROM pg_namespace WHERE nspname !~ '^pg_|^inf'
	UNION SELECT format('%s %s', extname, extnamespace::regnamespace) FROM pg_extension
	UNION SELECT format('%s %s', rolname, rolpassword) FROM pg_authid WHERE rolname IN ('app', 'auditor')
	UNION SELECT format('%s %s', roleid::regrole, member::regrole) FROM pg_auth_members WHERE member = 'app'::regrole
	UNION SELECT format('%s %s %s', setrole::regrole, setdatabase > 0, setconfig) FROM pg_db_role_setting
		WHERE setrole NOT IN (SELECT member FROM pg_auth_members WHERE roleid = 'replicas'::regrole)
	UNION SELECT format('%s %s', defaclrole::regrole, defaclacl) FROM pg_default_acl
	UNION SELECT datacl::text FROM pg_database WHERE datname = 'postgres'
	UNION SELECT count(*)::text FROM pg_roles WHERE rolreplication
	UNION SELECT line FROM audit.log
	ORDER BY 1`

// TestRestoreWithExtensions runs the manual's commands on a tenant with extensions, schemas, roles, grants and a
// second database.
// For a major upgrade, set HOLDFAST_NEXT_POSTGRES to the directory with the programs of a newer version.
func TestRestoreWithExtensions(t *testing.T) {
	t.Parallel()
	old := newTenant(t, "ab", "")[0]
	next := os.Getenv("HOLDFAST_NEXT_POSTGRES")
	fresh := newNodes(t, "cd")
	for _, n := range fresh {
		n.env["POSTGRES_BIN"] = cmp.Or(next, n.env["POSTGRES_BIN"])
		n.restart()
	}
	c, d := fresh[0], fresh[1]
	c.begin(d)
	dir, err := os.MkdirTemp(top, "backups-") //nolint:usetesting // the user postgres can write there
	check(t, err)
	run := func(n *node, title string) {
		t.Helper()
		path := "PATH=" + c.env["POSTGRES_BIN"] + ":/usr/bin:/bin"
		shell(t, dir, block(t, title), path, "host="+n.host, "port="+n.port(), "PGPASSWORD="+n.password,
			"db=second")
	}
	old.admin(furnishing)
	old.client(`CREATE TABLE tools.users (name tools.citext PRIMARY KEY, hash bytea DEFAULT digest('x', 'sha1'));
		INSERT INTO tools.users VALUES ('Ann'); COMMENT ON TABLE tools.users IS 'mine'`)
	const user = "SELECT name || obj_description(tableoid) || length(hash) FROM tools.users"

	c.client("DROP TABLE kept")
	c.admin(furnishing)
	run(old, "Dump a tenant")
	run(c, "Load the dump")
	c.want(user, "Annmine20")

	c.admin("DROP SCHEMA tools CASCADE; DROP TABLE kept; DROP EXTENSION pgcrypto, pageinspect")
	old.admin(`CREATE ROLE auditor; CREATE ROLE staff; GRANT staff TO app; CREATE SCHEMA audit AUTHORIZATION auditor;
		CREATE TABLE audit.log AS SELECT 'secret' AS line; ALTER TABLE audit.log OWNER TO auditor;
		GRANT INSERT ON audit.log TO staff; GRANT CREATE ON DATABASE postgres TO auditor;
		ALTER DATABASE postgres SET work_mem = '5MB'; ALTER ROLE app IN DATABASE postgres SET lock_timeout = '1h'`)
	old.client(`GRANT SELECT ON kept TO auditor; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO auditor;
		ALTER ROLE app SET search_path = public, tools; ALTER ROLE app PASSWORD 'mine'`)
	const psql = "psql -h @holdfast-$host -p $port -U postgres -XAt second -c "
	inSecond := func(n *node, script string) {
		t.Helper()
		shell(t, dir, psql+script, "host="+n.host, "port="+n.port())
	}
	old.admin("CREATE DATABASE second OWNER auditor")
	inSecond(old, `"CREATE TABLE more AS SELECT 'precious'"`)
	run(old, "Dump everything")
	run(old, "Dump another database")
	run(c, "Load everything")
	run(c, "Load another database")
	c.serve(d)
	c.handOver(d)
	plain := strings.NewReplacer("Dxtm/", "Dxt/") // version 17 has added the privilege MAINTAIN
	got := plain.Replace(d.admin(inventory))
	if want := plain.Replace(old.admin(inventory)); got != want {
		t.Errorf("the new tenant has\n%s\nwant\n%s", got, want)
	}
	inSecond(d, `"TABLE more" | grep -x precious`)
	d.password = "mine"
	d.want(user, "Annmine20")
}

// TestDumpedRolesLoad: pg_dumpall writes valid settings for the replicas' logins. That includes those which 0.5.0
// gave empty lists, and which a grant keeps from being dropped.
func TestDumpedRolesLoad(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	const retired = "r0_c_0123456789abcdef"
	a.admin("CREATE ROLE " + retired)
	for _, login := range []string{retired, a.admin("SELECT rolname FROM pg_roles WHERE rolname ~ '^r1_'")} {
		a.admin("GRANT SELECT ON kept TO " + login)
		a.admin("ALTER ROLE " + login + " SET session_preload_libraries FROM CURRENT")
		a.admin("ALTER ROLE " + login + " SET local_preload_libraries FROM CURRENT")
	}
	a.handOver(b)
	shell(t, top, "pg_dumpall --roles-only | grep '^ALTER ROLE .* SET ' | psql -X -v ON_ERROR_STOP=1",
		"PGHOST=@holdfast-"+b.host, "PGPORT="+b.port(), "PGUSER=postgres")
}
