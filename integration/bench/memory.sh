#!/bin/bash
# memory.sh OUT: runs nodes with little memory under a long backlog and under readers that stall, and writes
# OUT/memory.md. It exits with 1 if a node's peak resident memory exceeds the limit, if a node raises memory_high,
# or if a message is lost. The nodes get the heap limit and the watermark that they would derive from a container
# of that size, so the script needs Linux but no cgroup.
#
#   FLOTILLA      the binary                                          (bin/flotilla)
#   MIB           the limit of each node                              (512)
#   NODES         1 or 3                                              (3)
#   SHARDS        the numbers of shards                               (8 32)
#   LOADS         which, of: backlog stream queue retained clean      (all)
#   MEGABYTES     of payload in the backlog                           (5000)
#   SESSIONS      that share the backlog                              (800)
#   SIZE          of a payload in the backlog, in bytes               (8000)
#   READERS       that stall, all on one node                         (2000)
#   STALLED_SIZE  of each of their 20 messages, in bytes              (100000)
#   HOLD          seconds for which a healthy reader runs beside them (15)
#   TIMEOUT       seconds for one load                                (1800)
#   OFFLINE       a binary of ./internal/offline, which is built otherwise
set -eu -o pipefail
. "$(dirname "$0")/brokers.sh"
: "${MIB:=512}" "${NODES:=3}" "${SHARDS:=8 32}" "${LOADS:=backlog stream queue retained clean}" "${MEGABYTES:=5000}"
: "${SESSIONS:=800}" "${SIZE:=8000}" "${READERS:=2000}" "${STALLED_SIZE:=100000}" "${HOLD:=15}" "${TIMEOUT:=1800}"
for name in MIB MEGABYTES SESSIONS SIZE READERS STALLED_SIZE HOLD TIMEOUT; do need_count "$name" "${!name}"; done
for shards in $SHARDS; do need_count SHARDS "$shards"; done
for load in $LOADS; do [[ $load =~ ^(backlog|stream|queue|retained|clean)$ ]] || die "there is no load $load"; done
[[ $NODES =~ ^[13]$ ]] || die "NODES must be 1 or 3"
[ "$(stat -f -c %T "$work")" != tmpfs ] || die "$work is in memory: set TMPDIR to a directory on a disk"
offline=${OFFLINE:-$work/offline}
[ -x "$offline" ] || go build -o "$offline" ./integration/bench/offline
ulimit -n "$(ulimit -Hn)"
failed=0

peak_mib() { # fails if a node has exited
	for p in "${pids[@]}"; do grep VmHWM "/proc/$p/status" || exit; done | awk '$2 > n { n = $2 } END { print int(n / 1024) }'
}

run() { # SHARDS LOAD
	local outcome=ok peak figures
	local flags=(-sessions "$READERS" -connecting 256 -size "$STALLED_SIZE" -duration "${HOLD}s" -source "$2" stalled)
	if [ "$2" = backlog ]; then flags=(-sessions "$SESSIONS" -size "$SIZE" -megabytes "$MEGABYTES" spread); fi
	GOMEMLIMIT=$((MIB * 9 / 10))MiB start_flotilla "$NODES" --set "settings.shards=$1" \
		--set "limits.memory_high_watermark=$((MIB * 8 / 10))MiB"
	if [ "$2" = stream ]; then
		"$bin" stream create firmware --filter 'firmware/#' --max-age 1d --partitions 8 -e "$admin" >/dev/null
	fi
	timeout --foreground "$TIMEOUT" "$offline" -pids "$(IFS=, && echo "${pids[*]}")" -urls "$urls" "${flags[@]}" \
		>"$work/figures" || outcome="the load failed"
	if grep -q 'publishers are paused' "$work"/flotilla?.log; then outcome="publishers were paused"; fi
	peak=$(peak_mib) || outcome="a node exited"
	((peak <= MIB)) || outcome="above the limit"
	figures=$(awk -F '\t' '{ printf "%s%s: %.2f", (NR > 1 ? "; " : ""), $1, $2 }' "$work/figures")
	echo "| $1 | $2 | $peak | $outcome | $figures |" | tee -a "$out/memory.md"
	if [ "$outcome" != ok ]; then
		failed=1
		cat "$work"/flotilla?.log >"$out/memory-$1-$2.log"
	fi
	{ kill -KILL "${pids[@]}" || true; stop_all; } 2>/dev/null # bash reports each killed job
}

tee "$out/memory.md" <<TEXT
Nodes: $NODES, with $MIB MiB each. Backlog: $MEGABYTES MB. Stalled readers: $READERS.

| Shards | Load | Peak resident memory, MiB | Outcome | Figures |
|---|---|---|---|---|
TEXT
for shards in $SHARDS; do for load in $LOADS; do run "$shards" "$load"; done; done
exit $failed
