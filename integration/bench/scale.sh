#!/bin/bash
# scale.sh OUT: shows whether a cluster gets faster when it grows, in OUT/scale.md. A cgroup holds each node to
# a tenth of a core, so that seven nodes and the load generator fit on two cores. The load is saturating QoS 1
# to persistent sessions. The script measures:
#
#   1. three nodes with one shard;
#   2. that cluster, after four nodes have joined and it has split into eight shards under load;
#   3. a cluster that was bootstrapped with seven nodes and eight shards;
#   4. one shared subscription on that cluster, with one partition and with eight.
#
# A run counts only if no client reconnects and the quota is the limit: all of seven nodes must use 95 % of
# theirs, and so must the busiest of three, since the followers of a single shard wait for its leader. The script
# exits with 1 if the run does not count or misses a target.
#
#   FLOTILLA      the binary                              (bin/flotilla)
#   SECONDS_EACH  length of each measurement              (15)
#   GROW_SECONDS  how long growing may take               (110)
#   QUOTA         thousandths of a core for each node     (100)
#   WINDOW        messages in flight for each publisher   (64; more raises neither rate)
#   BASE_PORT     use the 40 ports from this one on
#
# It needs Linux, root, curl and jq.
set -eu -o pipefail
. "$(dirname "$0")/brokers.sh"
seconds=${SECONDS_EACH:-15} grow_seconds=${GROW_SECONDS:-110} quota=${QUOTA:-100} window=${WINDOW:-64}
need_count SECONDS_EACH "$seconds"
need_count GROW_SECONDS "$grow_seconds"
need_count QUOTA "$quota"
need_count WINDOW "$window"
need curl jq

period_us=100000
warmup=3
clients=112 # publishers, and as many subscribers: a multiple of 7 and 8
saturating=(pubsub --subscribers $clients --window "$window")
background=(pubsub --subscribers $clients --window 16)
if [ -f /sys/fs/cgroup/cpu/cpu.cfs_quota_us ]; then
	cgroup_root=/sys/fs/cgroup/cpu
elif grep -qsw cpu /sys/fs/cgroup/cgroup.subtree_control; then
	cgroup_root=/sys/fs/cgroup
else
	die "no cgroup hierarchy with the cpu controller is enabled below /sys/fs/cgroup"
fi
cgroups=()
trap 'kill_nodes; rm -rf "$work"' EXIT

# kill_nodes does not shut the nodes down gracefully, which would take long under their quota.
kill_nodes() {
	{
		if [ ${#pids[@]} -gt 0 ]; then kill -KILL "${pids[@]}" || true; fi
		stop_all
	} 2>/dev/null # bash reports each killed job
	if [ ${#cgroups[@]} -gt 0 ]; then rmdir "${cgroups[@]}"; fi
	cgroups=()
}

throttle() { # I...
	local i dir quota_us=$((period_us * quota / 1000))
	for i in "$@"; do
		dir=$cgroup_root/flotilla-bench-$$-n$i
		mkdir "$dir" || die "cannot create a cgroup in $cgroup_root: run the script as root"
		cgroups+=("$dir")
		if [ -f "$dir/cpu.max" ]; then
			echo "$quota_us $period_us" >"$dir/cpu.max"
		else
			echo "$period_us" >"$dir/cpu.cfs_period_us"
			echo "$quota_us" >"$dir/cpu.cfs_quota_us"
		fi
		echo "${pids[i - 1]}" >"$dir/cgroup.procs"
	done
}

addresses() { seq -s , -f "${3:-}127.0.0.1:%.0f" $(($1 + 1)) $(($1 + $2)); } # PORT NODES [SCHEME]

start() { # I FLAG...
	need_free $((mqtt_port + $1)) $((cluster_port + $1)) $((admin_port + $1))
	start_node "$1" 0 "${@:2}"
}

bootstrap() { # NODES SHARDS
	local i
	for i in $(seq "$1"); do
		start "$i" --bootstrap-expect "$1" --join "$(addresses $cluster_port "$1")" --set "settings.shards=$2"
	done
	"$bin" cluster health --wait 60s -e "$admin" >/dev/null ||
		die "the nodes have not come up:"$'\n'"$(tail -n 10 "$work"/flotilla?.log)"
}

api() { curl -fsS --max-time 20 "$admin/api/v1/$1"; }

# balanced: the cluster is healthy, no operation runs, and replicas and leaders are spread evenly.
balanced() { # NODES
	api status | jq -e --argjson n "$1" '
		def even: group_by(.) | map(length) | length == $n and max - min <= 1;
		.healthy and (.groups[1:] | (map(.replicas[]) | even) and (map(.leader) | even) and all(.replicas | length == 3))
	' >/dev/null && api operations | jq -e 'all(.items[]; .state != "running")' >/dev/null
}

await() { # DEADLINE WHAT COMMAND...
	until "${@:3}"; do
		((SECONDS < $1)) || die "timed out waiting for $2:"$'\n'"$("$bin" group ls -e "$admin")"
		sleep 1
	done
}

start_load() { # NAME NODES SECONDS WORKLOAD...
	"$bin" bench "${@:4}" --qos 1 --durable --publishers $clients --topics $clients \
		--duration "$3s" --drain 60s -b "$(addresses $mqtt_port "$2" mqtt://)" --quiet -o json >"$out/scale-$1.json" &
	loads=($!)
}

finish_load() { # NAME
	wait "${loads[0]}" || [ -s "$out/scale-$1.json" ] || die "the load generator failed"
	loads=()
	jq -e '.lost + .duplicated + .out_of_order == 0' "$out/scale-$1.json" >/dev/null ||
		die "messages were lost, duplicated or reordered: see $out/scale-$1.json"
	reconnects=$((reconnects + $(jq .reconnects "$out/scale-$1.json")))
}

declare -A rate lowest highest
reconnects=0

# measure records the acknowledged messages per second, and the lowest and highest use of a quota.
measure() { # NAME NODES
	local busy
	echo "== $1" >&2
	start_load "$1" "$2" $((warmup + seconds + 1)) "${saturating[@]}"
	sleep $warmup
	busy=$(cores "$seconds" "${pids[@]}") || die "a node has ended"
	finish_load "$1"
	rate[$1]=$(jq '.rate_in | round' "$out/scale-$1.json")
	busy=($(printf '%s\n' $busy | sort -g | awk -v quota="$quota" '{ printf "%d ", $1 * 100000 / quota }'))
	lowest[$1]=${busy[0]} highest[$1]=${busy[-1]}
}

# measure_share records the messages per second that 14 members of one shared subscription receive.
measure_share() { # PARTITIONS
	echo "== shared subscription, partitions: $1" >&2
	start_load "share$1" 7 "$seconds" share --subscribers 14 --window 16 --partitions "$1"
	finish_load "share$1"
	rate[share$1]=$(jq '.rate_out | round' "$out/scale-share$1.json")
}

ready_nodes() { [ "$(api nodes | jq '[.items[] | select(.state == "ready")] | length')" = "$1" ]; }

split_and_balance() { # DEADLINE
	await "$1" "the new nodes" ready_nodes 7
	"$bin" group grow --to 8 --wait --yes --wait-timeout "$(($1 - SECONDS + 1))s" -e "$admin" >&2 ||
		die "the cluster has not grown to eight shards"
	await "$1" "an even placement" balanced 7
}

# grow repeats short loads until the cluster has its new shape. An interrupted load could not check for losses.
grow() {
	local i token grower began=$SECONDS
	echo "== growing under load" >&2
	token=$("$bin" cluster token create --uses 4 -e "$admin" -o json | jq -r .token)
	start_load growing 3 10 "${background[@]}"
	for i in 4 5 6 7; do
		start "$i" --join "127.0.0.1:$((cluster_port + 1))" --join-token "$token"
		throttle "$i"
	done
	split_and_balance $((began + grow_seconds)) &
	grower=$! links=($!) # so that stop_all ends it
	finish_load growing
	while kill -0 "$grower" 2>/dev/null; do
		start_load growing 3 10 "${background[@]}"
		finish_load growing
	done
	wait "$grower"
	links=() grew=$((SECONDS - began))
}

bootstrap 3 1
throttle 1 2 3
measure three 3
grow
measure grown 7
kill_nodes

bootstrap 7 8
await $((SECONDS + 30)) "an even placement" balanced 7
throttle 1 2 3 4 5 6 7
measure bootstrapped 7
measure_share 1
measure_share 8
kill_nodes

ratio() { awk -v a="${rate[$1]}" -v b="${rate[$2]}" 'BEGIN { printf "%.2f", (b > 0 ? a / b : 0) }'; }
verdict() { if awk "BEGIN { exit !($1 >= $2) }"; then echo "met"; else echo "missed"; fi; }
speedup=$(ratio grown three) parity=$(ratio grown bootstrapped)
counts="The run counts."
for used in "${highest[three]}" "${lowest[grown]}" "${lowest[bootstrapped]}"; do
	if ((used < 95)); then counts="The run does not count: a node used less than 95 % of its quota."; fi
done
if ((reconnects > 0)); then counts="The run does not count: clients reconnected $reconnects times."; fi
{
	echo "Each node may use $quota thousandths of a core. All nodes share one disk. Growing took $grew s."
	echo
	echo "| Cluster | Acknowledged messages/s | Use of the quotas |"
	echo "|---|--:|--:|"
	echo "| 3 nodes, 1 shard | ${rate[three]} | ${lowest[three]} to ${highest[three]} % |"
	echo "| grown to 7 nodes, 8 shards | ${rate[grown]} | ${lowest[grown]} to ${highest[grown]} % |"
	echo "| bootstrapped with 7 nodes, 8 shards | ${rate[bootstrapped]} | ${lowest[bootstrapped]} to ${highest[bootstrapped]} % |"
	echo
	echo "- grown / three nodes: $speedup (target 1.90: $(verdict "$speedup" 1.9))"
	echo "- grown / bootstrapped: $parity (target 0.90: $(verdict "$parity" 0.9))"
	echo "- one shared subscription, 8 partitions / 1: $(ratio share8 share1) (${rate[share8]} / ${rate[share1]} messages/s)"
	echo
	echo "$counts"
} | tee "$out/scale.md"
! grep -q 'missed\|does not count' "$out/scale.md"
