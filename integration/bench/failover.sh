#!/bin/bash
# failover.sh OUT: kills or freezes one of three nodes, and writes what the clients of the other two see to
# OUT/failover.md. Each round has a new cluster. The results of the rounds stay in OUT/failover as
# BROKER--SIGNAL--VICTIM.json. The table also has the rows of earlier runs that this run does not repeat.
#
#   FLOTILLA     the binary                                                 (bin/flotilla)
#   BROKERS      which, of: flotilla nats-always nats rabbitmq              (flotilla nats-always rabbitmq)
#   SIGNALS      KILL for a crash, STOP for a freeze                        (KILL STOP)
#   VICTIMS      the Flotilla node: the control leader, or another one      (leader other)
#   ROUNDS       of each row                                                (3)
#   WAIT         seconds after which a round stops waiting for recovery     (20)
#   OBSERVE      seconds that clients publish after the signal, at least    (7)
#   DRAIN        seconds to wait for acknowledged messages, at most         (35)
#   FSYNC_DELAY  milliseconds added to each fsync. The results go to OUT/fsync-DELAYms.
#
# clusters.sh describes the brokers, and has more variables. The script needs jq and Go. It fails if Flotilla
# does not deliver an acknowledged message.
set -eu -o pipefail
. "$(dirname "$0")/brokers.sh"
. integration/bench/clusters.sh
brokers=${BROKERS:-flotilla nats-always rabbitmq}
signals=${SIGNALS:-KILL STOP}
victims=${VICTIMS:-leader other}
rounds=${ROUNDS:-3}
wait=${WAIT:-20}
observe=${OBSERVE:-7} # longer than the lease, whose expiry could interrupt clients a second time
drain=${DRAIN:-35}    # nats-server redelivers after 30 s
need_count DRAIN "$drain"
need_count ROUNDS "$rounds"
need_count WAIT "$wait"
need_count OBSERVE "$observe"
for word in $signals; do [[ $word =~ ^(KILL|STOP)$ ]] || die "SIGNALS may have KILL and STOP, not $word"; done
for word in $victims; do [[ $word =~ ^(leader|other)$ ]] || die "VICTIMS may have leader and other, not $word"; done
[[ $brokers != *mosquitto* ]] || die "mosquitto has no cluster"
need jq
need_outage
brokers=$(installed $brokers)
if [ -n "$fsync_delay" ]; then out=$out/fsync-${fsync_delay}ms; fi
mkdir -p "$out/failover"

# node_to_fail prints the index of a node, from 0. The other brokers lose each of their nodes in turn.
node_to_fail() { # VICTIM ROUND
	local leader
	if [ "$1" = any ]; then echo $((($2 - 1) % 3)) && return; fi
	leader=$("$bin" group ls --no-headers -e "$admin" | awk '$2 == "control" { print substr($3, 2) }')
	[[ $leader =~ ^[123]$ ]] || die "the control group has no leader"
	if [ "$1" = leader ]; then echo $((leader - 1)); else echo $((leader % 3)); fi
}

round() { # SIGNAL VICTIM ROUND
	local i nodes freeze=false
	echo "== $broker, SIG$1, $2 node, round $3" >&2
	if [ "$1" = STOP ]; then freeze=true; fi
	start_broker
	nodes=(${urls//,/ })
	i=$(node_to_fail "$2" "$3")
	{
		"$outage" -pid "${servers[i]}" -freeze=$freeze -wait "${wait}s" -observe "${observe}s" -drain "${drain}s" \
			"${nodes[i]}" "${nodes[(i + 1) % 3]}" "${nodes[(i + 2) % 3]}" >"$work/round.json" 2>&3
	} 3>&2 2>/dev/null # bash reports the killed job
	jq -c --argjson wait "$wait" '.wait_s = $wait' "$work/round.json" | tee -a "$work/rounds.json" >&2
	stop_broker
}

row() { # BROKER SIGNAL VICTIM
	local file=$out/failover/$1--$2--$3.json node=any failure="crash (kill -9)"
	if [ ! -f "$file" ]; then return; fi
	if [ "$2" = STOP ]; then failure="freeze (SIGSTOP)"; fi
	case $3 in leader) node="control leader" ;; other) node="other" ;; esac
	jq -rs --arg head "$1 | $failure | $node" '
		def median: sort | (.[(length - 1) / 2 | floor] + .[length / 2 | floor]) / 2;
		def seconds(f): .[0].wait_s as $wait | map(f // 1e9) | median |
			if . > 1e8 then "over \($wait)" else . * 100 | round / 100 end;
		"| \($head) | \(length) | \(seconds(.acks_s)) | \(seconds(.longest_gap_s)) | \(seconds(.moved_s)) | " +
			"\(seconds(.suback_s)) | \(map(.undelivered) | add) of \(map(.acked) | add) |"' "$file"
}

write_table() {
	local broker signal victim
	echo "Seconds from the failure of one of three nodes until the slowest client has recovered, medians:"
	echo
	echo "| broker | failure | node | rounds | acknowledgements resume | longest gap between them |" \
		"moved session receives | new SUBACK | acknowledged, not delivered |"
	echo "|---|---|---|--:|--:|--:|--:|--:|--:|"
	for broker in flotilla nats-always nats rabbitmq; do
		for signal in KILL STOP; do
			for victim in leader other any; do row $broker $signal $victim; done
		done
	done
	echo
	echo "16 publishers on the surviving nodes send QoS 1 messages to 16 persistent sessions, two on each Flotilla shard."
	echo "A client reconnects after 10 s without a reply. A publisher sends its next message after 1 s without a PUBACK."
	echo "Eight sessions move from the failed node at once. The other eight subscribe to a new filter. The last column"
	echo "adds up all rounds. Where a broker had not recovered, its undelivered messages may be late rather than lost."
	describe_disk
}

undelivered=0
for broker in $brokers; do
	for signal in $signals; do
		for victim in $([ "$broker" = flotilla ] && echo "$victims" || echo any); do
			for n in $(seq "$rounds"); do round "$signal" "$victim" "$n"; done
			if [ "$broker" = flotilla ]; then
				undelivered=$((undelivered + $(jq -s 'map(.undelivered) | add' "$work/rounds.json")))
			fi
			mv "$work/rounds.json" "$out/failover/$broker--$signal--$victim.json"
			write_table >"$out/failover.md" # an interrupted run keeps its finished rows
		done
	done
done
write_table | tee "$out/failover.md"
[ "$undelivered" = 0 ] || die "Flotilla did not deliver $undelivered acknowledged messages"
