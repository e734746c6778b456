# Runs a cluster with adapters on this machine. It is the shared part of redis/cluster.sh and
# postgres/cluster.sh, which call need, start, and then stay. It needs Linux and bash.
#
# Three Holdfast servers, s1 to s3, have the default addresses. Four data machines, m1 to m4, are at
# 127.0.0.11 to 127.0.0.14, and have no vote. Each has a directory with its pid, log and start script.
#
#   TENANTS  number of tenants (default 3)
#   NET      replaces 127.0.0 in all addresses, such as 127.0.1 for a second cluster
set -euo pipefail
examples=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
PATH=${examples%/*}/bin:$PATH
net=${NET:-127.0.0} tenants=${TENANTS:-3}
export HOLDFAST_ADDR=$net.1:7401,$net.1:7403,$net.1:7405

fail() {
	echo "$0: $*" >&2
	exit 1
}

# need PROGRAM ADVICE ends the script if a program is missing.
need() {
	command -v "$1" >/dev/null || fail "$1 is missing: $2"
}

# running NODE reports whether the agent of a node runs. A pid alone may be that of another program.
running() {
	grep -qsaF -- "$dir/$1/agent" "/proc/$(cat "$dir/$1/pid" 2>/dev/null)/cmdline"
}

# agent NODE FLAG... writes the start script of a node, and runs it.
agent() {
	local node=$1 home=$dir/$1
	shift
	mkdir -p "$home"
	cat >"$home/start" <<-END
		#!/usr/bin/env bash
		# Starts $node in the background.
		cd $(printf %q "$home")
		grep -qsaF "\$PWD/agent" "/proc/\$(cat pid 2>/dev/null)/cmdline" && echo "$node runs already" && exit
		setsid $(printf '%q ' "$(command -v holdfast)" agent --node-id "$node" --data-dir "$home/agent" \
			--join "$net.1:7400" --join "$net.1:7402" --join "$net.1:7404" "$@")</dev/null >>log 2>&1 &
		echo \$! >pid
	END
	chmod +x "$home/start"
	"$home/start"
}

# halt NODE... stops agents gracefully, and waits for them.
halt() {
	local node
	for node; do
		if running "$node"; then kill "$(cat "$dir/$node/pid")" || true; fi
	done
	for node; do
		while running "$node"; do sleep 0.1; done
	done
}

# await WHAT COMMAND... repeats a command until it succeeds. It ends the script after two minutes, or
# when an agent has ended or the adapter does not start.
await() {
	local what=$1 deadline=$((SECONDS + 120)) node refusal
	shift
	until "$@" >/dev/null 2>&1; do
		sleep 0.2
		for node in s1 s2 s3 m1 m2 m3 m4; do
			running $node || fail "$node has ended: $(tail -n 3 "$dir/$node/log")"
		done
		refusal=$(tail -c +$((logged + 1)) "$dir/m1/log" | grep -m 1 '^holdfast: ' || true)
		[ -z "$refusal" ] || fail "the adapter does not start: ${refusal#holdfast: }"
		((SECONDS < deadline)) || fail "gave up waiting for $what; the logs are $dir/*/log"
	done
}

joined() {
	[ "$(holdfast nodes --timeout 1s | grep -c '^m[1-4] .*alive')" = 4 ]
}

serving() {
	[[ $(holdfast chain show "$1" -o json) =~ \"serving\":\ *true ]]
}

# start DIR PORT ADAPTER... starts all machines in DIR, or in a new directory if that is "". The command
# ADAPTER gets two more arguments: a directory for the copies, and the address of its machine. The
# tenants are t1, t2 and so on, at the ports after PORT. start returns when all of them serve.
start() {
	local port=$2 i
	need holdfast 'run "make build"'
	need setsid 'this example needs Linux'
	[[ $tenants =~ ^[1-9][0-9]{0,2}$ ]] || fail "TENANTS is \"$tenants\", but must be 1 to 999"
	[[ $net =~ ^127\.[0-9]+\.[0-9]+$ ]] || fail "NET is \"$net\", but must be like 127.0.1"
	dir=$(realpath -m -- "${1:-$(mktemp -d)}")
	shift 2
	mkdir -p "$dir"
	for i in s1 s2 s3 m1 m2 m3 m4; do
		! running $i || fail "a cluster runs in $dir already"
	done
	! (: <>"/dev/tcp/$net.1/7401") 2>/dev/null || fail "$net.1:7401 is in use: stop that cluster, or set NET"

	trap 'trap "" INT TERM HUP; halt m1 m2 m3 m4; halt s1 s2 s3' EXIT
	trap exit INT TERM HUP
	logged=$(stat -c %s "$dir/m1/log" 2>/dev/null || echo 0) # by earlier runs
	echo "Starting three servers and four data machines in $dir"
	for i in 1 2 3; do
		agent s$i --bootstrap-expect 3 --listen "$net.1:$((7398 + 2 * i))" --http "$net.1:$((7399 + 2 * i))"
	done
	for i in 1 2 3 4; do
		agent m$i --voter=false --listen "$net.1$i:7400" --http "$net.1$i:7401" \
			--adapter "exec $(printf '%q ' "$@" "$dir/m$i/copies")$net.1$i"
	done
	await "the machines to join" joined
	for ((i = 1; i <= tenants; i++)); do
		holdfast chain show t$i >/dev/null 2>&1 ||
			await "the creation of t$i" \
				holdfast chain create t$i --acks 1 --on-silence continue --label port=$((port + i))
	done
	for ((i = 1; i <= tenants; i++)); do
		await "t$i to serve" serving t$i
	done
}

# stay COMMAND... prints what to try, beginning with these commands, and waits for Ctrl-C. They may use
# the variables host and port, which are those of the primary of t1.
stay() {
	local address
	address=$(holdfast chain owner t1)
	host=${address%:*} port=${address##*:}
	local node=m${host: -1} command
	printf '\nThe tenants serve. In another terminal, try:\n\n'
	[ "$net" = 127.0.0 ] || echo "  export HOLDFAST_ADDR=$HOLDFAST_ADDR"
	for command; do
		command=${command//\$host/$host}
		echo "  ${command//\$port/$port}"
	done
	cat <<-END
		  holdfast chain show t1    # its copies, and how far each is
		  kill -9 \$(cat $dir/$node/pid)    # power off the machine of its primary
		  holdfast chain owner t1   # the address of the next one, after about 6 s
		  $dir/$node/start    # power it on again

		Each machine logs to $dir/NODE/log. Ctrl-C stops everything.
	END
	while sleep 1; do :; done
}
