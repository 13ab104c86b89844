#!/bin/bash
# compare.sh OUT: compares saturated QoS 1 throughput and idle CPU of two binaries on three nodes, and writes the
# table to OUT/compare.md. The binaries alternate, and swap their order in each round, so that a drift of the
# machine affects both. The new binary generates the load for both.
#
#   OLD           the binary to compare with
#   FLOTILLA      the new binary                                    (bin/flotilla)
#   ROUNDS        for each binary                                   (3)
#   SECONDS_EACH  of load                                           (5)
#   IDLE_SECONDS  of the CPU measurement, without clients           (4)
#   FSYNC_DELAY   milliseconds added to each fsync. The table goes to OUT/fsync-DELAYms.
#
# clusters.sh has more variables. The script needs Linux and jq.
set -eu -o pipefail
. "$(dirname "$0")/brokers.sh"
. integration/bench/clusters.sh
[ -f "${OLD:-}" ] && [ -x "$OLD" ] || die "OLD must name the binary to compare with"
declare -A binaries=([old]=$(realpath "$OLD") [new]=$bin)
rounds=${ROUNDS:-3}
seconds=${SECONDS_EACH:-5}
idle_seconds=${IDLE_SECONDS:-4}
need_count ROUNDS "$rounds"
need_count SECONDS_EACH "$seconds"
need_count IDLE_SECONDS "$idle_seconds"
need jq
if [ -n "$fsync_delay" ]; then out=$out/fsync-${fsync_delay}ms; fi
mkdir -p "$out"
broker=flotilla

# cpu_time prints the time, and the CPU seconds of all nodes. Clock ticks are too coarse for a short idle period.
cpu_time() {
	local p
	for p in "${pids[@]}"; do cat "/proc/$p/task/"*/schedstat; done |
		awk -v now="$EPOCHREALTIME" '{ ns += $1 } END { printf "%s %.6f\n", now, ns / 1e9 }'
}

round() { # old|new
	local before after
	echo "== $1" >&2
	bin=${binaries[$1]}
	start_broker
	sleep 2 # the nodes finish their startup work
	before=$(cpu_time)
	sleep "$idle_seconds"
	after=$(cpu_time)
	echo "$before $after" | awk '{ printf "%.2f\n", 100 * ($4 - $2) / ($3 - $1) }' >>"$work/$1.idle"
	"${binaries[new]}" bench $(arguments_of qos1) -b "$urls" --duration "${seconds}s" --quiet -o json >"$work/report" ||
		die "the load failed: $(cat "$work/report")"
	jq '.rate_out | round' "$work/report" >>"$work/$1.rate"
	stop_broker
}

row() { # TITLE rate|idle
	local old new
	old=$(median <"$work/old.$2") new=$(median <"$work/new.$2")
	echo "| $1 | $old | $new | $(ratio "$new" "$old") | $(paste -sd ' ' "$work/old.$2") | $(paste -sd ' ' "$work/new.$2") |"
}

for n in $(seq "$rounds"); do
	if ((n % 2)); then order="old new"; else order="new old"; fi
	for which in $order; do round "$which"; done
done
{
	echo "Medians of alternating runs on three nodes. Old is ${binaries[old]##*/}, new is ${binaries[new]##*/}:"
	echo
	echo "| | old | new | new / old | rounds of old | rounds of new |"
	echo "|---|--:|--:|--:|---|---|"
	row "saturated QoS 1, deliveries/s" rate
	row "idle CPU of all nodes, % of one core" idle
	describe_disk
} | tee "$out/compare.md"
