#!/bin/bash
# figures.sh OUT: runs the measurements of docs/performance.md, one after the other, with the
# parameters that the page states. The output of each goes to OUT/figures/NAME.txt. All of them run even if one
# fails, and the script then exits with 1.
#
#   FIGURES  which, of the names in `all` below
#
# It passes FLOTILLA, NATS_SERVER and RABBITMQ on to the other scripts. It needs Linux, root and an idle machine.
set -eu -o pipefail
cd "$(dirname "$0")/../.."
out=$(realpath -m "${1:-bench-out}")
export FLOTILLA=${FLOTILLA:-$PWD/bin/flotilla}
all="fleet habits failover failover-peers workload latency peers peers-slow scale idle memory backlog broadcast"

script() { bash "integration/bench/$1.sh" "$out/${2:-}"; } # NAME [SUBFOLDER]

measure() { # NAME
	case $1 in
	fleet) BROKERS="flotilla mosquitto nats rabbitmq" script fleet ;;
	habits) SCALES=1 script habits ;;
	workload) ROWS='light|steady|prefetch1|memory' ROUNDS=1 script workload ;;
	latency) ROUND_TRIPS=0 script latency ;;
	idle | scale) script "$1" ;;
	peers) BROKERS="flotilla mosquitto nats" SHAPES="production qos1 qos0 rate500 connect" script peers ;;
	peers-slow) FSYNC_DELAY=2 BROKERS="flotilla nats-always rabbitmq" SHAPES="production qos1" script peers ;;
	failover) BROKERS=flotilla script failover ;;
	failover-peers) BROKERS="nats-always rabbitmq" ROUNDS=1 script failover ;;
	backlog) BROKERS="flotilla nats" TABLES=backlog SIZES=4096 MEGABYTES=500 ROUNDS=1 script offline backlog ;;
	broadcast) BROKERS=flotilla TABLES=broadcast SIZES=100 ROUNDS=1 script offline broadcast ;;
	memory) NODES=1 SHARDS=32 HOLD=3 MEGABYTES=1500 script memory ;;
	*) echo "there is no measurement $1" >&2 && return 1 ;;
	esac
}

mkdir -p "$out/figures"
status=0
for name in ${FIGURES:-$all}; do
	began=$SECONDS result=ok
	measure "$name" >"$out/figures/$name.txt" 2>&1 || result=FAILED status=1
	printf '%-6s %4d s  %s\n' $result $((SECONDS - began)) "$name"
done
exit $status
