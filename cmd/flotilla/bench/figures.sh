#!/bin/bash
# figures.sh OUT: runs the measurements of docs/performance.md, one after the other, with the
# parameters that the page states. The output of each goes to OUT/figures/NAME.txt. All of them run even if one
# fails, and the script then exits with 1.
#
#   FIGURES  which, of the names in `all` below
#
# It passes FLOTILLA, NATS_SERVER and RABBITMQ on to the other scripts. It needs Linux, root and an idle machine.
set -eu -o pipefail
cd "$(dirname "$0")/../../.."
out=$(realpath -m "${1:-bench-out}")
export FLOTILLA=${FLOTILLA:-$PWD/bin/flotilla}
export FLOTILLA_BIN=$FLOTILLA
all="fleet reconnect workload latency authorizer peers peers-slow failover restart backlog broadcast streams
	costs journal connectors devices idle scale failover-peers split memory distance users routes groups import site-loss"

script() { bash "cmd/flotilla/bench/$1.sh" "$out/${2:-}"; } # NAME [SUBFOLDER]
benchmark() { go test -vet=off -timeout 1h -run '^$' -bench "^Benchmark$1\$" -benchtime "$2" "$3"; } # NAME ROUNDS PACKAGE

journal() {
	printf '#!/bin/sh\nFLOTILLA_JOURNAL_ENABLED=false exec "%s" "$@"\n' "$FLOTILLA" >"$out/without-journal"
	chmod +x "$out/without-journal"
	OLD=$out/without-journal ROUNDS=5 IDLE_SECONDS=1 script compare
}

measure() { # NAME
	case $1 in
	fleet) BROKERS="flotilla mosquitto nats rabbitmq" script fleet ;;
	reconnect) ROWS='connect|kill|kill-all|freeze|drain|tls|slow-disk|overload-10' script reconnect ;;
	workload) ROWS='light|steady|prefetch1|memory' ROUNDS=1 script workload ;;
	latency) ROUND_TRIPS=0 script latency ;;
	costs | idle | scale) script "$1" ;;
	peers) BROKERS="flotilla mosquitto nats" SHAPES="production qos1 qos0 rate500 connect" script peers ;;
	peers-slow) FSYNC_DELAY=2 BROKERS="flotilla nats-always rabbitmq" SHAPES="production qos1" script peers ;;
	failover) BROKERS=flotilla script failover ;;
	failover-peers) BROKERS="nats-always rabbitmq" ROUNDS=1 script failover ;;
	restart) CASES="empty saturated" script restart ;;
	backlog) BROKERS="flotilla nats" TABLES=backlog SIZES=4096 MEGABYTES=500 ROUNDS=1 script offline backlog ;;
	broadcast) BROKERS=flotilla TABLES=broadcast SIZES=100 ROUNDS=1 script offline broadcast ;;
	streams) MESSAGES=200000 ROUNDS=1 script streams ;;
	authorizer) benchmark Authorizer 15x ./integration/security ;;
	journal) journal ;;
	connectors) make --no-print-directory bench-connect ;;
	devices)
		benchmark DialToConnack 5x ./internal/quicport && benchmark QUICThroughput 7x ./cluster/listener &&
			make --no-print-directory wakes ;;
	memory) NODES=1 SHARDS=32 HOLD=3 MEGABYTES=1500 script memory ;;
	distance) FLOTILLA_SIM_FIGURES=1 go test -vet=off -count=1 -v -run Distance ./integration/sim ;;
	users | routes) make --no-print-directory "bench-$1" ;;
	groups) FLOTILLA_SCENARIOS=1 benchmark GroupDrain 1x ./integration/delivery ;;
	import) FLOTILLA_MIGRATE_SESSIONS=100000 go test -vet=off -count=1 -v -run TestFleetMigrates ./integration/migrate ;;
	site-loss) make --no-print-directory site-loss ;;
	split) make --no-print-directory split-pause ;;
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
