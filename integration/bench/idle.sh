#!/bin/bash
# idle.sh OUT: says what idle durable connections cost three nodes together, in OUT/idle.txt. Memory is the
# growth of live heap and stacks after a collection. Each client pings every 30 s, over plain TCP. The clients
# then disconnect, which leaves the memory of their sessions.
#
#   FLOTILLA  the binary                 (bin/flotilla)
#   EACH      connections of each node   (16667)
#
# It needs Linux and curl. A process must be allowed more open files than EACH.
set -eu -o pipefail
. "$(dirname "$0")/brokers.sh"
each=${EACH:-16667}
need_count EACH "$each"
need curl

sum_of() { # a pattern for names of metrics
	for i in 1 2 3; do curl -fsS "http://127.0.0.1:$((admin_port + i))/metrics"; done |
		awk -v name="^$1[ {]" '$0 ~ name { sum += $NF } END { printf "%.0f\n", sum }'
}

live_bytes() {
	for i in 1 2 3; do curl -fsS -o /dev/null "http://127.0.0.1:$((admin_port + i))/debug/pprof/heap?gc=1"; done
	sum_of 'go_memstats_(heap_alloc|stack_inuse)_bytes'
}

connected() { [ "$(sum_of flotilla_connections)" = "${1:-$((3 * each))}" ]; } # [COUNT]

start_flotilla 3
sleep 10 # the work of the start is over
empty_cores=$(cores 10 "${pids[*]}") || die "a node has ended"
empty_bytes=$(live_bytes)
for url in ${urls//,/ }; do
	"$bin" bench idle --subscribers "$each" --sources 8 --durable --keep-alive 60s --duration 10m --quiet \
		-b "$url" >/dev/null &
	loads+=($!)
done
for _ in $(seq 120); do connected && break || sleep 1; done
connected || die "only $(sum_of flotilla_connections) of $((3 * each)) clients have connected"
sleep 35 # every reader is parked, and every client has pinged
idle_cores=$(cores 60 "${pids[*]}") || die "a node has ended"
idle_bytes=$(live_bytes)
connected || die "clients lost their connections"
kill -KILL "${loads[@]}" # on any other signal, the clients would end their sessions
for _ in $(seq 60); do connected 0 && break || sleep 1; done 2>/dev/null
connected 0 || die "the nodes have not closed all connections"
sleep 5 # the disconnects are committed
offline_bytes=$(live_bytes)
{
	echo "without clients: ${empty_cores}cores"
	echo "$((3 * each)) connections: ${idle_cores}cores, $(((idle_bytes - empty_bytes) / (3 * each))) bytes each"
	echo "$((3 * each)) offline sessions: $(((offline_bytes - empty_bytes) / (9 * each))) bytes for each replica"
} | tee "$out/idle.txt"
