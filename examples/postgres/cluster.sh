#!/usr/bin/env bash
# Runs PostgreSQL tenants on this machine until Ctrl-C. See ../machines.sh for the settings.
# usage: examples/postgres/cluster.sh [DIR]
. "$(dirname "$0")/../machines.sh"
[ -n "${POSTGRES_BIN:-}" ] || compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null ||
	fail 'PostgreSQL is missing: run "apt install postgresql", or set POSTGRES_BIN'
dir=${1:-$(mktemp -d)}
mkdir -p "$dir"
if [ $UID = 0 ]; then # the servers run as the user postgres
	umask 022
	chmod a+x "$dir"
	runuser -u postgres -- test -x "$(realpath -- "$dir")" ||
		fail "the user postgres cannot reach $dir: choose another directory"
fi
start "$dir" 5500 "$(command -v holdfast)" adapter postgres --settings "$examples/postgres/postgresql.conf"
stay "psql -h \$host -p \$port -U app postgres -c \"CREATE TABLE greeting AS SELECT 'hello'\""
