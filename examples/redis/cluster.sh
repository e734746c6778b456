#!/usr/bin/env bash
# Runs Redis tenants on this machine until Ctrl-C. See ../machines.sh for the settings.
# usage: examples/redis/cluster.sh [DIR]
. "$(dirname "$0")/../machines.sh"
need redis-server 'run "apt install redis-server"'
[[ $(redis-server --version) != *\ v=[1-6].* ]] || fail "redis-server must be version 7 or later"
start "${1:-}" 6400 "$(command -v holdfast)" adapter redis --settings "$examples/redis/redis.conf"
stay "printf 'SET greeting hello\nWAIT 1 1000\n' | redis-cli -h \$host -p \$port"
