#!/bin/bash
# fleet.sh OUT: measures a fleet's rate, its first connect and the loss of a node on each broker, and writes one row
# per run to OUT/fleet.md. The reports and the progress stay in OUT/fleet.
#
#   BROKERS       which, of those in clusters.sh                       (all)
#   ROWS          a regular expression for rate and kill               (.*)
#   ROUNDS        of each run                                          (1)
#   RATE_DEVICES  the size of the fleet for the rate                   (1000)
#   SIZES         its sizes for the connect and the loss of a node     (1000 18000)
#   TIMEOUT       seconds after which a fleet counts as not ready      (60)
#
# clusters.sh has more variables. The script needs Linux, jq and an idle machine. DESIGN.md explains the method.
set -eu -o pipefail
. "$(dirname "$0")/brokers.sh"
. integration/bench/clusters.sh
: "${ROUNDS:=1}" "${RATE_DEVICES:=1000}" "${SIZES:=1000 18000}" "${TIMEOUT:=60}"
for name in ROUNDS RATE_DEVICES TIMEOUT; do need_count "$name" "${!name}"; done
for size in $SIZES; do need_count SIZES "$size"; done
selected rate kill || die "ROWS matches neither rate nor kill"
need jq
brokers=$(installed ${BROKERS:-flotilla mosquitto nats nats-always rabbitmq})
ulimit -n "$(ulimit -Hn)" # mosquitto does not raise its own limit
mkdir -p "$out/fleet"
mkfifo "$work/faults"
status=0

start_fleet() { # ROW DEVICES FLAG...
	local share=
	run=$out/fleet/$1-$2-$broker-$round
	start_broker
	if [ "$version" != 5 ]; then share=--no-share; fi
	"$bin" bench reconnect -b "$urls" --mqtt-version "$version" $share --devices "$2" --timeout "${TIMEOUT}s" \
		--hold stdin -o json "${@:3}" >"$run.json" 2>"$run.log" <"$work/faults" &
	loads=($!)
	exec 3>"$work/faults"
}

await_progress() { # PATTERN: fails if the fleet exits first
	until grep -q "$1" "$run.log"; do
		kill -0 "${loads[0]}" 2>/dev/null || return 1
		sleep 0.2
	done
}

finish_fleet() {
	exec 3>&-
	wait "${loads[0]}" || [ "$broker" != flotilla ] || status=1
	loads=()
	stop_broker
	jq -rs --arg broker "$broker" --arg error "$(tail -n 1 "$run.log")" '
		def s: "\(. * 10 | round / 10) s";
		.[0] | (first(.waves[]? | select(.name == "kill")) // null) as $kill | "| \($broker) | \(.devices) | " +
		if . == null then $error
		elif .load then .load | "\(.delivered_per_second | round)/s received, \(.acked_per_second | round)/s acknowledged, " +
			"median PUBACK \(.puback.p50_ms | round) ms"
		elif $kill then "ready in \(.ready_seconds | s); after the kill, " + ($kill |
			"\(.moved - .not_back) of \(.moved) back in \(.back_seconds | s), PUBACK p99 of the others \(.puback.p99_ms | round) ms")
		else "\(.ready) ready after \(.ready_seconds | s); most frequent failure: " +
			(.failures // {} | to_entries | max_by(.value).key // "none") end +
		" | \(if .checked then "\(.lost) of \(.acked)" else "unknown" end) | \(.sessions_lost) |"' "$run.json" | tee -a "$out/fleet.md"
}

kill_node() {
	(echo kill >&3) && await_progress ' fault ' || return 0 # The row reports a fleet that has exited.
	{ kill -KILL "${servers[0]}" && wait "${pids[0]}" || true; } 2>/dev/null
	if [ "$broker" = mosquitto ]; then start_mosquitto 3>&-; fi
	sleep 7 # The other nodes publish the wills in this time.
}

printf '%s\n' "| broker | devices | result | acknowledged but not received | sessions lost |" "|---|--:|---|--:|--:|" | tee "$out/fleet.md"
for round in $(seq "$ROUNDS"); do
	for broker in $brokers; do
		if selected rate; then
			start_fleet rate "$RATE_DEVICES" --window 4 --load 100000 --load-time 8s
			finish_fleet
		fi
		selected kill || continue
		for size in $SIZES; do
			start_fleet kill "$size"
			if await_progress ' hold '; then kill_node; fi
			finish_fleet
		done
	done
done
describe_disk | tee -a "$out/fleet.md"
exit $status
