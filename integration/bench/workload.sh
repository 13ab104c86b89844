#!/bin/bash
# workload.sh OUT: measures what many slow devices and a shared subscription cost three nodes, and writes medians,
# ranges and ratios to OUT/workload.md. The reports and every value (values.tsv) stay in OUT/workload until the next run.
#
#   FLOTILLA         the broker's binary                                        (bin/flotilla)
#   BASELINE         a binary to alternate with                                 (none)
#   LOADGEN          the binary that generates all loads                        (FLOTILLA)
#   ROWS             a regular expression for whole names in `all` below        (.*)
#   ROUNDS           of each row and binary                                     (5)
#   DEVICES          the size of the fleet                                      (1000)
#   SECONDS_EACH     of one measurement, and of one step of the row peak        (4)
#   PEAK             messages per second at which the first search starts       (10000)
#   BASELINE_PEAK    the same for BASELINE                                      (PEAK)
#   MOSQUITTO_PEAK   the same for mosquitto, which runs only if this is set
#   MEMORY_DEVICES   the size of the fleet in the row memory                    (18000)
#   ARRIVAL          devices that connect per second in that row                (all at once)
#   BASELINE_ARRIVAL the same for BASELINE                                      (ARRIVAL)
#   SETTLE           seconds from the last connect until memory is read         (30)
#   JOBS             the backlog in the row prefetch1                           (200)
#
# clusters.sh has more variables. The script needs Linux, curl, jq and an idle machine, and the row pubcomp needs Go.
# DESIGN.md explains the method.
set -eu -o pipefail
. "$(dirname "$0")/brokers.sh"
. integration/bench/clusters.sh
all="light steady single prefetch1 peak memory pubcomp"
: "${ROUNDS:=5}" "${DEVICES:=1000}" "${SECONDS_EACH:=4}" "${PEAK:=10000}" "${BASELINE_PEAK:=$PEAK}"
: "${MEMORY_DEVICES:=18000}" "${SETTLE:=30}" "${JOBS:=200}"
for name in ROUNDS {,MEMORY_}DEVICES SECONDS_EACH {,BASELINE_,MOSQUITTO_}PEAK {,BASELINE_}ARRIVAL SETTLE JOBS; do
	if [ -n "${!name:-}" ]; then need_count "$name" "${!name}"; fi
done
declare -A binary=([flotilla]=$bin [baseline]=${BASELINE:-})
declare -A peak=([flotilla]=$PEAK [baseline]=$BASELINE_PEAK [mosquitto]=${MOSQUITTO_PEAK:-})
declare -A arrival=([flotilla]=${ARRIVAL:-0} [baseline]=${BASELINE_ARRIVAL:-${ARRIVAL:-0}})
loadgen=${LOADGEN:-$bin}
results=$out/workload

selected $all || die "ROWS matches none of: $all"
need curl jq "$bin" "$loadgen" ${BASELINE:+"$BASELINE"} ${MOSQUITTO_PEAK:+mosquitto}
if selected pubcomp; then need_slow; fi
ulimit -n "$(ulimit -Hn)" # mosquitto does not raise its own limit
rm -rf "$results" "$out/workload.md"
mkdir "$results"

# place_leaders gives each group the same leader in every cluster. It succeeds if there is nothing left to transfer.
place_leaders() {
	local groups group leader placed=true
	groups=$("$bin" group ls --no-headers -e "$admin") || return
	while read -r group _ leader _; do
		if [ "$leader" = "n$((group % 3 + 1))" ]; then continue; fi
		placed=false
		"$bin" group transfer "$group" --to "n$((group % 3 + 1))" -q -e "$admin" &>/dev/null || true # the caller retries
	done <<<"$groups"
	$placed
}

need_broker() { # starts the candidate unless it is running
	if ((${#servers[@]} > 0)); then return; fi
	if [ "$candidate" = mosquitto ]; then start_mosquitto; else leaders_ready=place_leaders start_flotilla 3; fi
	servers=("${pids[@]}")
}

# record keeps one value. FILTER computes it from the latest report.
record() { # FIGURE FILTER
	local value
	value=$(jq -en "first(inputs, null) | $2" "$run.json") || die "$run.json has no value for: $1"
	printf '%s\t%s\t%s\t%s\t%s\n' "$row" "$1" "$candidate" "$round" "$value" | tee -a "$results/values.tsv" >&2
}

start_load() { # NAME ARG...: sets run to the path of the report and the log, without their extensions
	need_broker
	run=$results/$1-$candidate-$round
	: >"$run.log"
	"$loadgen" bench "${@:2}" -b "$urls" --id-prefix "round$round" -o json >"$run.json" 2>"$run.log" &
	loads=($!)
}

await_load() {
	wait "${loads[0]}" || die "the load failed; $run.log ends with: $(tail -n 3 "$run.log")"
	loads=()
}

load() { start_load "$@"; await_load; } # NAME ARG...

await_phase() { # PHASE [SECONDS]: waits for that many progress lines, and fails if the fleet exits first
	until (($(grep -c "s $1 ready=" "$run.log") >= ${2:-1})); do
		kill -0 "${loads[0]}" 2>/dev/null || return 1
		sleep 0.25
	done
}

counters() { # prints the log entries of all shards, and the messages that all nodes have received
	curl -fsS --max-time 20 "http://127.0.0.1:"{$((admin_port + 1)),$((admin_port + 2)),$((admin_port + 3))}/metrics | awk '
		/^flotilla_raft_last_index/ && !/group="0"/ { entries += $NF / 3 }
		/^flotilla_publish_received_total/ { messages += $NF }
		END { printf "%.0f %.0f\n", entries, messages }'
}

packets() { awk -F '[: ]+' '$2 == "lo" { print $4 }' /proc/net/dev; }

# fixed_rate uses the same rate before and after the load, so the counters need not be read exactly at its ends.
fixed_rate() { # RATE
	local before after sent used messages
	start_load "$row" reconnect --devices "$DEVICES" --interval "$((DEVICES * 1000 / $1))ms" --load "$1" --load-time "${SECONDS_EACH}s"
	await_phase load || await_load
	before=($(counters))
	sent=$(packets)
	used=($(cores "$SECONDS_EACH" "${servers[*]}" "${loads[0]}")) || die "a node or the load has exited; see $run.log"
	after=($(counters))
	sent=$(($(packets) - sent))
	await_load
	messages=$((after[1] - before[1]))
	record "log entries per message" "$((after[0] - before[0])) / $messages"
	record "packets per message" "$sent / $messages"
	record "PUBACK p50, ms" .load.puback.p50_ms
	record "delivery p50, ms" .load.delivery.p50_ms
	record "cores of the nodes" "${used[0]}"
	record "cores of the load generator" "${used[1]}"
}

row_light() { fixed_rate 100; }
row_steady() { fixed_rate 1000; }

row_single() {
	load single pubsub --qos 1 --publishers 1 --subscribers 1 --topics 1 --window 1 --durable --duration "${SECONDS_EACH}s"
	record "messages/s" .rate_out
}

row_prefetch1() {
	local backlog=(share --qos 1 --subscribers 1 --durable --count "$JOBS" --window 1000)
	load member "${backlog[@]}" --receive-maximum 1
	record "jobs/s, Receive Maximum 1" .rate_out
	if [[ $("$bin" share create --help) != *--prefetch* ]]; then echo "$candidate has no --prefetch" >&2 && return; fi
	"$bin" share create "round$round" --filter "bench/round$round/t0" --prefetch 1 -q -e "$admin" >/dev/null
	load queue "${backlog[@]}"
	record "jobs/s, queue with --prefetch 1" .rate_out
}

# offer runs one step of the search, and sets passed. A broker that has failed a step is replaced, backlog and all.
offer() { # RATE
	start_load "peak-$1" reconnect --devices "$DEVICES" --interval 2s --window 64 --load "$1" --load-time "${SECONDS_EACH}s"
	if await_phase recover 6; then # A fleet without a backlog recovers in 2 s.
		passed=false
		echo "$1/s: the backlog remains" >&2
	else
		await_load
		passed=$(jq '.dropped + .worker_disconnects == 0 and
			(.load | .delivery.p99_ms < 1000 and .delivery.count >= 0.98 * .offered_per_second * .seconds)' "$run.json")
		jq -r '.load | "\(.offered_per_second)/s: \(.delivered_per_second | round)/s received, p99 \(.delivery.p99_ms) ms"' "$run.json" >&2
	fi
	if ! $passed; then stop_broker; fi
}

# row_peak moves away from the previous result in growing steps until the outcome changes, and then bisects.
row_peak() {
	local rate=${peak[$candidate]} good=0 bad=0 percent=7 passed reports=()
	until ((good > 0 && bad > 0 && bad * 100 <= good * 108)); do
		((rate >= 100)) || die "$candidate does not sustain 100 messages/s"
		offer "$rate"
		if $passed; then good=$rate reports+=("$run.json"); else bad=$rate; fi
		if ((bad == 0)); then
			rate=$((good * (100 + percent) / 100))
		elif ((good == 0)); then
			rate=$((bad * 100 / (100 + percent)))
		else
			rate=$(((good + bad) / 2))
		fi
		percent=$((percent < 50 ? percent * 2 : percent))
	done
	peak[$candidate]=$good
	record "messages/s offered" "$good"
	record "messages/s received" "$(jq -s 'map(.load.delivered_per_second) | max' "${reports[@]}")"
}

row_memory() {
	local pid sizes=
	stop_broker
	start_load memory reconnect --devices "$MEMORY_DEVICES" --rate "${arrival[$candidate]}" --hold "$((SETTLE + 60))s"
	await_phase hold || await_load
	sleep "$SETTLE"
	for pid in "${servers[@]}"; do sizes+=${sizes:+,}$(awk '/^VmRSS/ { print $2 * 1024 / 1e6 }' "/proc/$pid/status"); done
	[[ $(tail -n 1 "$run.log") == *" ready=$MEMORY_DEVICES "* ]] || die "devices have lost their connections; see $run.log"
	record "resident MB, mean of the nodes" "[$sizes] | add / length"
	record "resident MB, largest node" "[$sizes] | max"
}

row_pubcomp() {
	local fsync_delay=5 fsync timing=(--duration "${SECONDS_EACH}s" --warmup 300ms)
	stop_broker
	fsync=$(fsync_time)
	load pubcomp $(arguments_of pubcomp) "${timing[@]}"
	record "p50 in fsyncs, 300/s" ".ack.p50_ms / $fsync"
	load pubcomp-single pubsub --qos 2 --publishers 1 --subscribers 1 --topics 1 --window 1 --durable "${timing[@]}"
	record "p50 in fsyncs, one in flight" ".ack.p50_ms / $fsync"
	record "fsync, ms" "$fsync"
}

write_table() {
	echo "Medians of $round rounds, with their ranges. The ratio divides flotilla's median by the other one."
	echo
	echo "| row | figure | flotilla | compared with | its result | ratio | ratios within a round |"
	echo "|---|---|--:|---|--:|--:|--:|"
	jq -Rrn '
		def median: sort | (.[(length - 1) / 2 | floor] + .[length / 2 | floor]) / 2;
		def short: if . >= 100 then round else . * 100 | round / 100 end;
		def spread: if . then "\(median | short) (\(min | short) to \(max | short))" else "" end;
		def ratio($a; $b): if $b > 0 then $a / $b else nan end;
		reduce (inputs / "\t") as [$row, $figure, $name, $round, $value] ({}; .["\($row) | \($figure)"][$name] += [$value | tonumber]) |
		to_entries[] | .value.flotilla as $ours | "| \(.key) | \($ours | spread) | " + ((
			.value | del(.flotilla) | to_entries[] | select($ours) |
			"\(.key) | \(.value | spread) | \(ratio($ours | median; .value | median) | short) | " +
				"\([$ours, .value] | transpose | map(ratio(.[0]; .[1])) | spread) |") // "| | | |")' "$results/values.tsv"
	describe_disk
}

for round in $(seq "$ROUNDS"); do
	if ((round % 2)); then order="flotilla ${BASELINE:+baseline}"; else order="${BASELINE:+baseline} flotilla"; fi
	for candidate in $order ${MOSQUITTO_PEAK:+mosquitto}; do
		bin=${binary[$candidate]:-}
		for row in $all; do
			if ! selected "$row" || [[ $candidate = mosquitto && $row != peak ]]; then continue; fi
			echo "== $row, $candidate, round $round, at $SECONDS s" >&2
			"row_$row"
		done
		stop_broker
	done
	write_table >"$out/workload.md" # an interrupted run keeps its finished rounds
done
cat "$out/workload.md"
