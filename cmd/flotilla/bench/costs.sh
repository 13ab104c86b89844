#!/bin/bash
# costs.sh OUT: measures what a QoS 1 message of 256 bytes costs three saturated nodes together, and writes the table
# to OUT/costs.md. The network column counts all bytes on the loopback interface, so nothing else may use it.
#
#   FLOTILLA      the binary                              (bin/flotilla)
#   LOADS         of the shapes in brokers.sh             (qos1 share)
#   SECONDS_EACH  of load                                 (15)
#
# It needs Linux and jq.
set -eu -o pipefail
. "$(dirname "$0")/brokers.sh"
shapes=${LOADS:-qos1 share}
seconds=${SECONDS_EACH:-15}
need_count SECONDS_EACH "$seconds"
for shape in $shapes; do arguments_of "$shape" >/dev/null; done
need jq

# counters prints the CPU ticks of the nodes, the bytes on loopback, and the bytes that the nodes have written.
counters() {
	local p
	ticks "${pids[@]}"
	awk -F '[: ]+' '$2 == "lo" { print $3 }' /proc/net/dev
	for p in "${pids[@]}"; do cat "/proc/$p/io"; done | awk '$1 == "write_bytes:" { sum += $2 } END { printf "%.0f\n", sum }'
}

printf '%s\n' "| shape | messages/s | CPU µs | network bytes | disk bytes |" "|---|--:|--:|--:|--:|" >"$work/table"
for shape in $shapes; do
	start_flotilla 3
	before=($(counters))
	"$bin" bench $(arguments_of "$shape") -b "$urls" --duration "${seconds}s" --quiet -o json >"$work/report" ||
		die "the load failed: $(cat "$work/report")"
	sleep 3 # flushes and compactions follow the load
	after=($(counters))
	jq -r --arg shape "$shape" --argjson micros $(((after[0] - before[0]) * 1000000 / hertz)) \
		--argjson network $((after[1] - before[1])) --argjson disk $((after[2] - before[2])) '
		.received as $n | [.rate_out, $micros / $n, $network / $n, $disk / $n] |
		"| \($shape) | \(map(round | tostring) | join(" | ")) |"' "$work/report" >>"$work/table"
	stop_all
done
tee "$out/costs.md" <"$work/table"
