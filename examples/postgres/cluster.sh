#!/usr/bin/env bash
# Runs PostgreSQL tenants on this machine until Ctrl-C. See ../machines.sh for the settings.
# usage: examples/postgres/cluster.sh [DIR]
. "$(dirname "$0")/../machines.sh"
[ -n "${POSTGRES_BIN:-}" ] || compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null ||
	fail 'PostgreSQL is missing: run "apt install postgresql", or set POSTGRES_BIN'
# Debian installs psycopg2 for its own Python, which need not be the first in PATH.
for python in python3 /usr/bin/python3 ""; do
	[ -n "$python" ] || fail 'psycopg2 is missing: run "apt install python3-psycopg2"'
	! "$python" -c 'import psycopg2' 2>/dev/null || break
done
dir=${1:-$(mktemp -d)}
mkdir -p "$dir"
if [ $UID = 0 ]; then # the servers run as the user postgres
	umask 022
	chmod a+x "$dir"
	runuser -u postgres -- test -x "$(realpath -- "$dir")" ||
		fail "the user postgres cannot reach $dir: choose another directory"
fi
start "$dir" 5500 "$python" -B "$examples/postgres/adapter.py"
stay "psql -h \$host -p \$port -U app postgres -c \"CREATE TABLE greeting AS SELECT 'hello'\""
