#!/bin/bash
# offline.sh OUT: measures long backlogs and broadcasts to offline sessions, and writes the medians to
# OUT/offline.md. OUT/offline.tsv gets the results of each run as it finishes. DESIGN.md describes the method.
#
#   FLOTILLA     the binary                                                 (bin/flotilla)
#   OLD          another binary of Flotilla, which is the broker "old"      (none)
#   BROKERS      which, of: flotilla old nats-always nats rabbitmq
#   TABLES       which, of: backlog connected broadcast
#   ROUNDS       for each broker                                            (3)
#   SIZES        of a payload, in bytes                                     (256 4096 65536)
#   PAYLOAD      random, json or text                                       (random)
#   MEGABYTES    of payload, for backlog and connected                      (200 2000)
#   SESSIONS     that are offline during the broadcast                      (10000 100000)
#   RETURNING    devices that return at once; fewer if they would receive more than 2 GB   (10000)
#   HOLD         seconds after the drain at which to measure the disk again (none)
#   HOLD_ROUND   the round that does so                                     (the last)
#   QUIET        idle seconds after which a cluster has settled             (5)
#   TIMEOUT      seconds for the load of one run                            (900)
#   OFFLINE      a binary of ./internal/offline, which is built otherwise
#
# With HOLD, up to four clusters exist at a time, on 400 ports from BASE_PORT on. The script exits with 1 if a run
# of the broker "flotilla" fails. clusters.sh has more variables. The script needs Linux.
set -eu -o pipefail
. "$(dirname "$0")/brokers.sh"
. integration/bench/clusters.sh
: "${TABLES:=backlog connected broadcast}" "${ROUNDS:=3}" "${SIZES:=256 4096 65536}" "${PAYLOAD:=random}"
: "${MEGABYTES:=200 2000}" "${SESSIONS:=10000 100000}" "${RETURNING:=10000}"
: "${HOLD:=}" "${HOLD_ROUND:=$ROUNDS}" "${QUIET:=5}" "${TIMEOUT:=900}"
for name in ROUNDS RETURNING ${HOLD:+HOLD} HOLD_ROUND QUIET TIMEOUT; do need_count "$name" "${!name}"; done
for name in SIZES MEGABYTES SESSIONS; do for n in ${!name}; do need_count "$name" "$n"; done; done
for size in $SIZES; do ((size >= 28)) || die "SIZES must be at least 28"; done
for table in $TABLES; do [[ $table =~ ^(backlog|connected|broadcast)$ ]] || die "there is no table $table"; done
[[ $PAYLOAD =~ ^(random|json|text)$ ]] || die "PAYLOAD must be random, json or text"
((HOLD_ROUND <= ROUNDS)) || die "HOLD_ROUND must be at most ROUNDS"
[ "$(stat -f -c %T "$work")" != tmpfs ] || die "$work is in memory: set TMPDIR to a directory on a disk"
brokers=
for name in ${BROKERS:-flotilla ${OLD:+old} nats-always nats rabbitmq}; do
	if [ "$name" = old ]; then
		[ -f "${OLD:-}" ] && [ -x "$OLD" ] || die "OLD must name the binary to compare with"
		brokers+=" old"
	else
		brokers+=" $(installed "$name")"
	fi
done
[ -n "${brokers// /}" ] || die "none of the brokers is available"
offline=${OFFLINE:-$work/offline}
[ -x "$offline" ] || go build -o "$offline" ./integration/bench/offline
ulimit -n "$(ulimit -Hn)"
if [ -n "$fsync_delay" ]; then out=$out/fsync-${fsync_delay}ms; fi
mkdir -p "$out"
results=$out/offline.tsv
: >"$results"
runs=() # the subshell that uses each range of 100 ports
trap 'kill $(jobs -pr) 2>/dev/null || true; wait; rm -rf "$work"' EXIT

record() { awk -v run="$cell\t$name\t$round" '{ print run "\t" $0 }' >>"$results"; } # reads TITLE, tab, VALUE

record_disk() { # WHEN
	# du fails if the broker deletes a file meanwhile, but prints the sum of the others.
	{ du -sB1 "$work"/*[123]/ 2>/dev/null || true; } | sort -n | tail -n 1 |
		awk -v when="$1" '{ print "disk held per node " when ", MB\t" $1 / 1e6 }' | record
}

# await_load gives up before a broker exhausts the machine.
await_load() {
	local deadline=$((SECONDS + TIMEOUT))
	while kill -0 "${loads[0]}" 2>/dev/null; do
		((SECONDS < deadline)) || die "timed out after $TIMEOUT s"
		(($(stat -f -c '%a * %S' "$work") > 2 << 30)) || die "less than 2 GiB of disk was left"
		awk '/^MemAvailable/ { exit $2 < 2 ^ 19 }' /proc/meminfo || die "less than 512 MiB of memory was left"
		sleep 1
	done
	wait "${loads[0]}"
	loads=()
	record <"$work/figures"
}

hold() {
	local settled deadline
	settled=$(awk -F '\t' '/^time to settle/ { print int($2) }' "$work/figures")
	((settled <= HOLD)) || die "HOLD is shorter than the $settled s that the cluster took to settle"
	deadline=$((SECONDS + HOLD - settled))
	touch "$work/holding"
	while ((SECONDS < deadline)); do sleep 1; done
	ticks "${servers[@]}" >/dev/null || die "a node exited after the drain"
	record_disk "$HOLD s after the drain"
}

finish_run() { # EXIT_CODE
	if [ ${#loads[@]} -gt 0 ]; then record <"$work/figures"; fi # what a failed load has measured
	if (($1)); then
		printf 'failed\t%s\n' "$(tail -n 1 "$work/stderr")" | record
		{
			tail -n 100 "$work/stderr" "$work"/*.log
			for log in "$work"/*.log; do grep -E '"level":"(warn|error)"' "$log" | tail -n 100; done
		} >"$out/offline-$table-$size-$amount-$name-$round.log" || true
	fi
	stop_broker
	rm -rf "$work"
}

# run measures one broker on a new cluster. It changes global variables, so it needs a subshell.
run() { # PORT_RANGE
	local port flags=(-megabytes "$amount") most=$((2000000000 / 200 / size))
	work=$work/run$1 broker=$name
	mkdir "$work"
	exec 2>"$work/stderr"
	trap 'finish_run $?' EXIT
	trap 'die interrupted' TERM
	for port in {mqtt,cluster,admin,plain,peer,nats}_port; do (($port += 100 * $1)); done
	admin=http://127.0.0.1:$((admin_port + 1))
	if [ "$name" = old ]; then broker=flotilla bin=$(realpath "$OLD"); fi
	if [ "$table" = broadcast ]; then flags=(-sessions "$amount" -returning $((RETURNING < most ? RETURNING : most))); fi
	# The other brokers create a replicated consumer or queue for each session.
	if [ "$broker" != flotilla ]; then flags+=(-connecting 32); fi
	start_broker
	"$offline" -pids "$(IFS=, && echo "${servers[*]}")" -urls "$urls" -mqtt-version "$version" -quiet "${QUIET}s" \
		-size "$size" -payload "$PAYLOAD" "${flags[@]}" "$table" >"$work/figures" &
	loads=($!)
	await_load
	if [ "$table" != backlog ]; then return; fi
	record_disk "once settled after the drain"
	if [ -n "$HOLD" ] && ((round == HOLD_ROUND)); then hold; fi
}

running() { [ -n "${runs[$1]:-}" ] && kill -0 "${runs[$1]}" 2>/dev/null; } # PORT_RANGE

# measure returns when the run has finished, or only waits for HOLD.
measure() {
	local range=0
	while running $range; do range=$(((range + 1) % 4)) && sleep 0.2; done
	echo "== $SECONDS s, round $round, $name: $cell" >&2
	(run $range) &
	runs[range]=$!
	while running $range && [ ! -e "$work/run$range/holding" ]; do sleep 0.5; done
}

order=$brokers
for round in $(seq "$ROUNDS"); do
	for table in $TABLES; do
		if [ "$table" = broadcast ]; then amounts=$SESSIONS unit=sessions; else amounts=$MEGABYTES unit=MB; fi
		for size in $SIZES; do
			for amount in $amounts; do
				cell="$table, $amount $unit, $PAYLOAD payloads of $size bytes"
				for name in $order; do measure; done
			done
		done
	done
	order=$(printf '%s\n' $order | tac)
done
wait
{
	echo "Medians of alternating runs on three nodes. Rounds: $ROUNDS.${OLD:+ Old is ${OLD##*/}.}"
	awk -v brokers="$brokers" -f integration/bench/offline_table.awk "$results"
	describe_disk
} | tee "$out/offline.md"
awk -F '\t' '$2 == "flotilla" && $4 == "failed" { exit 1 }' "$results"
