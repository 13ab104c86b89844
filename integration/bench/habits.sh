#!/bin/bash
# habits.sh OUT: runs `flotilla bench habit` against each broker in turn, and writes the results to OUT/habits.md.
# Reports and broker logs stay in OUT/habits.
#
#   FLOTILLA      the broker's binary                                                     (bin/flotilla)
#   OLD           an older binary, which is the broker "old"                              (none)
#   LOADGEN       the binary that generates the load                                      (FLOTILLA)
#   BROKERS       any of flotilla, old and mosquitto                                      (all that are available)
#   ROWS          a regular expression for whole names in `all` below                     (.*)
#   MIXES         rows of habits that run at once, with commas between the habits         (see below)
#   SCALES        the values of --scale                                                   (1 3)
#   ROUNDS        runs of each row, scale and broker                                      (1)
#   TIMEOUT       seconds that the work of one run may take                               (180)
#   MQTT_VERSION  of the clients                                                          (3.1.1)
#   KEEP_ALIVE    of the clients, in seconds                                              (15)
#   SESSIONS      offline sessions in the row heap                                        (20000)
#   NODE_MEMORY   GOMEMLIMIT of each node, such as 460MiB                                 (none)
#   BASE_PORT     use the 100 ports from this one on
#
# The script needs Linux, curl and jq. It exits with 1 if a run against FLOTILLA fails or lets the bystander wait for
# more than 2 s. DESIGN.md explains the method.
set -eu -o pipefail
. "$(dirname "$0")/brokers.sh"
. integration/bench/clusters.sh
# At scale 3, each mix needs fewer than 20,000 file descriptors.
: "${MIXES:=flush,state,wake no-match,qos2,rpc entities,config,wake-clean commands,telemetry,serial state-qos0,rpc,wake}"
all="wake wake-clean rpc entities broadcast broadcast-clean broadcast-qos0 commands telemetry qos2 state state-qos0"
all+=" config no-match flush serial litter $MIXES heap"
: "${BROKERS:=flotilla ${OLD:+old} $(installed mosquitto)}" "${SCALES:=1 3}" "${ROUNDS:=1}" "${TIMEOUT:=180}"
: "${MQTT_VERSION:=3.1.1}" "${KEEP_ALIVE:=15}" "${SESSIONS:=20000}"
for name in ROUNDS TIMEOUT KEEP_ALIVE SESSIONS; do need_count "$name" "${!name}"; done
for scale in $SCALES; do [[ $scale =~ ^[0-9]+(\.[0-9]+)?$ ]] || die "SCALES must be numbers, not \"$scale\""; done
for name in $BROKERS; do
	case $name in
	flotilla) ;;
	old) [ -x "${OLD:-}" ] || die "OLD must name a Flotilla binary" ;;
	mosquitto) need mosquitto ;;
	*) die "there is no broker $name" ;;
	esac
done
selected $all || die "ROWS matches none of: $all"
need curl jq
loadgen=${LOADGEN:-$bin}
results=$out/habits
ulimit -n "$(ulimit -Hn)" # mosquitto does not raise its own limit
mkdir -p "$results"
: >"$results/runs.jsonl"
trap 'servers=("${pids[@]}"); stop_broker; rm -rf "$work"' EXIT

start() { # BROKER
	local bin=$bin
	if [ -n "${NODE_MEMORY:-}" ]; then local -x GOMEMLIMIT=$NODE_MEMORY; fi
	case $1 in
	flotilla) start_flotilla 3 ;;
	old) bin=$(realpath "$OLD") && start_flotilla 3 ;;
	mosquitto) start_mosquitto 'max_inflight_messages 500' 'set_tcp_nodelay true' 'connection_messages false' ;;
	esac
	servers=("${pids[@]}")
}

# memory prints the mean live heap of the nodes, or the resident memory of Mosquitto, in bytes.
memory() { # BROKER
	local i
	if [ "$1" = mosquitto ]; then
		awk '/^VmRSS/ { printf "%.0f\n", $2 * 1024 }' "/proc/${pids[0]}/status"
		return
	fi
	for i in 1 2 3; do
		# The second collection empties the buffer pools.
		curl -fsS "http://127.0.0.1:$((admin_port + i))/debug/pprof/heap?gc="{1,1} >/dev/null
		curl -fsS "http://127.0.0.1:$((admin_port + i))/metrics"
	done | awk '/^go_memstats_heap_alloc_bytes[ {]/ { sum += $NF } END { printf "%.0f\n", sum / 3 }'
}

measure() { # ROW SCALE BROKER ROUND
	local file=$results/$1-$2-$3-$4 habits=${1//,/ } status=0 before=0 after=0 first last
	start "$3"
	if [ "$1" = heap ]; then habits=litter before=$(memory "$3"); fi
	first=$(ticks "${pids[@]}")
	"$loadgen" bench habit -b "$urls" --scale "$2" --mqtt-version "$MQTT_VERSION" --keep-alive "${KEEP_ALIVE}s" \
		--timeout "${TIMEOUT}s" --id-prefix "$4" --keep -o json $habits >"$file.json" 2>"$file.log" &
	loads=($!)
	wait $! || status=$?
	loads=()
	last=$(ticks "${pids[@]}") || last=null
	if [ "$1" = heap ] && ((status == 0)); then sleep 2 && after=$(memory "$3"); fi
	tail -n +1 "$work"/*.log >"$file.brokers.log"
	stop_broker
	jq -cs --arg row "$1" --arg scale "$2" --arg broker "$3" ".[0] + {\$row, \$scale, \$broker,
		failed: ($status != 0 or .[0].bystander.longest_wait_seconds > 2),
		cpu: (try (($last - $first) / $hertz) catch null), grown: ($after - $before)}" "$file.json" |
		tee -a "$results/runs.jsonl" |
		jq -r '"\(.row) at \(.scale), \(.broker): \([.habits[]?.per_second])/s, bystander \(.bystander.longest_wait_seconds) s"' >&2
	if ((status != 0)); then grep '^flotilla' "$file.log" >&2 || true; fi
	jq -rsf integration/bench/habits_table.jq "$results/runs.jsonl" >"$out/habits.md"
}

for row in $all; do
	selected "$row" || continue
	scales=$SCALES
	if [ "$row" = heap ]; then scales=$(jq -n "$SESSIONS / 100000"); fi
	for scale in $scales; do
		order=$BROKERS
		for round in $(seq "$ROUNDS"); do
			for name in $order; do measure "$row" "$scale" "$name" "$round"; done
			order=$(printf '%s\n' $order | tac)
		done
	done
done
cat "$out/habits.md"
failed=$(jq -s 'map(select(.broker == "flotilla" and .failed)) | length' "$results/runs.jsonl")
((failed == 0)) || die "$failed runs failed"
