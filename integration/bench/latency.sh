#!/bin/bash
# latency.sh OUT: measures three nodes on slow disks and links, and writes the tables to OUT/latency.md. The
# reports of `flotilla bench` stay in OUT/latency. An empty list leaves its rows out.
#
#   FLOTILLA       the binary                                              (bin/flotilla)
#   DELAYS         milliseconds added to each fsync, for the latency rows  (0 2 5 10)
#   ROUND_TRIPS    milliseconds added to each round trip between nodes     (0 2)
#   CASES          the latency cases, at 300 messages/s                    (puback retained pubcomp shared)
#   LOAD_DELAYS    milliseconds added to each fsync, for the load rows     (0 2)
#   LOADS          the saturating loads, of the shapes in brokers.sh       (qos1 member)
#   SECONDS_EACH   of one measurement                                      (4)
#   BASE_PORT      use the 40 ports from this one on
#   SLOW           a binary of ./internal/slow, which is built otherwise
#
# It needs Linux 5.19, jq and Go.
set -eu -o pipefail
. "$(dirname "$0")/brokers.sh"
delays=${DELAYS-0 2 5 10}
round_trips=${ROUND_TRIPS-0 2}
cases=${CASES-puback retained pubcomp shared}
load_delays=${LOAD_DELAYS-0 2}
load_shapes=${LOADS-qos1 member}
seconds=${SECONDS_EACH:-4}
need_count SECONDS_EACH "$seconds"
for shape in $cases $load_shapes; do arguments_of "$shape" >/dev/null; done
for ms in $delays $round_trips $load_delays; do
	[[ $ms =~ ^[0-9]+(\.[0-9]+)?$ ]] || die "a delay must be a number of milliseconds, not \"$ms\""
done
need jq
need_slow
rm -rf "$out/latency.md" "$out/latency"
mkdir "$out/latency"

title_of() { # SHAPE
	case $1 in
	puback) echo "QoS 1 PUBACK" ;;
	retained) echo "retained PUBACK" ;;
	pubcomp) echo "QoS 2 PUBCOMP" ;;
	shared) echo "delivery through a shared subscription" ;;
	qos1) echo "QoS 1, 8 publishers and 8 subscribers" ;;
	member) echo "QoS 1, 8 publishers and one member of a shared subscription" ;;
	*) echo "$1" ;;
	esac
}

fsync_counts() { if [ -n "$fsync_delay" ]; then echo "$EPOCHREALTIME" $(for n in n1 n2 n3; do fsyncs_of $n; done); fi; }

# measure runs a load. It sets report to the file of its report, and fsyncs to the rate of the busiest node.
measure() { # SHAPE
	local before after
	report=$out/latency/$1-fsync${fsync_delay:-0}-rtt${round_trip:-0}.json
	echo "== $1, fsync +${fsync_delay:-0} ms, round trip +${round_trip:-0} ms" >&2
	"$bin" bench $(arguments_of "$1") -b "$urls" --duration "${seconds}s" --warmup 300ms --quiet -o json >"$report" &
	loads=($!)
	sleep 0.5 # the clients connect
	before=$(fsync_counts)
	sleep "$((seconds - 1)).5"
	after=$(fsync_counts)
	wait "${loads[0]}" || die "the load failed: $(cat "$report")"
	loads=()
	fsyncs=$(echo "$before $after" | awk '
		NF == 0 { print "not counted"; exit }
		{ for (i = 2; i <= 4; i++) if ($(i + 4) - $i > most) most = $(i + 4) - $i; printf "%.0f", most / ($5 - $1) }')
}

latency_rows() {
	local fsync shape
	fsync=$(fsync_time)
	start_flotilla 3
	for shape in $cases; do
		measure "$shape"
		printf '| %s | %.1f | %s | %.1f | %.1f | %.1f | %.1f | %s |\n' "${round_trip:-0}" "$fsync" "$(title_of "$shape")" \
			$(jq --argjson fsync "$fsync" '(if .mode == "share" then .delivery else .ack end) |
				.p50_ms, .p99_ms, .p50_ms / $fsync, .p99_ms / $fsync' "$report") "$fsyncs"
	done
	stop_all
}

load_rows() {
	local fsync shape
	fsync=$(fsync_time)
	start_flotilla 3
	for shape in $load_shapes; do
		measure "$shape"
		printf '| %.1f | %s | %.0f | %.0f | %.0f | %s |\n' "$fsync" "$(title_of "$shape")" \
			$(jq '.rate_in, .rate_out, .delivery.p99_ms // 0' "$report") "$fsyncs"
	done
	stop_all
}

{
	if [ -n "$delays" ] && [ -n "$round_trips" ] && [ -n "$cases" ]; then
		echo "Latency at 300 messages/s, with 8 publishers and 8 persistent subscribers on three nodes:"
		echo
		echo "| added round trip, ms | fsync, ms | case | p50, ms | p99, ms | p50, fsyncs | p99, fsyncs | fsyncs/s of the busiest node |"
		echo "|--:|--:|---|--:|--:|--:|--:|--:|"
		for ms in $round_trips; do
			round_trip=$ms
			if [ "$ms" = 0 ]; then round_trip=; fi
			for fsync_delay in $delays; do latency_rows; done
		done
		echo
	fi
	round_trip=
	if [ -n "$load_delays" ] && [ -n "$load_shapes" ]; then
		echo "Throughput at saturation. Subscribers keep up if they receive as fast as the cluster acknowledges:"
		echo
		echo "| fsync, ms | load | acknowledged/s | delivered/s | delivery p99, ms | fsyncs/s of the busiest node |"
		echo "|--:|---|--:|--:|--:|--:|"
		for fsync_delay in $load_delays; do
			if [ "$fsync_delay" = 0 ]; then fsync_delay=; fi # counting would cost the fast disk throughput
			load_rows
		done
	fi
} >"$work/latency.md"
tee "$out/latency.md" <"$work/latency.md"
