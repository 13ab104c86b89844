#!/bin/bash
# streams.sh OUT: measures streams and delayed messages, and writes the medians to OUT/streams.md. OUT/streams.tsv
# gets the results of each run as it finishes. DESIGN.md describes the method.
#
#   FLOTILLA      the binary                                                  (bin/flotilla)
#   TABLES        which, of: session jetstream growth delayed
#   ROUNDS        of the tables session and jetstream                         (3 and 1)
#   SECONDS_EACH  of publishing in these tables                               (4)
#   SIZE          of their payloads, in bytes                                 (256)
#   FSYNC_DELAY   milliseconds added to each fsync in the table jetstream     (2)
#   MESSAGES      of 32 bytes; the table growth goes on to ten times as many  (1000000)
#   QUIET         idle seconds after which a cluster has settled              (2)
#   TIMEOUT       seconds for the load of one run                             (600)
#   OFFLINE       a binary of ./internal/offline, which is built otherwise
#
# The script exits with 1 if a run fails. clusters.sh has more variables. The script needs Linux.
set -eu -o pipefail
. "$(dirname "$0")/brokers.sh"
: "${TABLES:=session jetstream growth delayed}" "${SECONDS_EACH:=4}" "${SIZE:=256}" "${FSYNC_DELAY:=2}"
: "${MESSAGES:=1000000}" "${QUIET:=2}" "${TIMEOUT:=600}"
. cmd/flotilla/bench/clusters.sh
for name in ${ROUNDS:+ROUNDS} SECONDS_EACH SIZE MESSAGES QUIET TIMEOUT; do need_count "$name" "${!name}"; done
for table in $TABLES; do [[ $table =~ ^(session|jetstream|growth|delayed)$ ]] || die "there is no table $table"; done
[ "$(stat -f -c %T "$work")" != tmpfs ] || die "$work is in memory: set TMPDIR to a directory on a disk"
[[ $TABLES != *jetstream* ]] || [ -n "$(installed nats-always)" ] || die "the table jetstream needs nats-server"
offline=${OFFLINE:-$work/offline}
[ -x "$offline" ] || go build -o "$offline" ./cmd/flotilla/bench/internal/offline
results=$out/streams.tsv slow_disk=$fsync_delay
: >"$results"
echo "Medians of alternating runs on three nodes." >"$out/streams.md"

raise_limits() { # PREFIX
	"$bin" settings set -e "$admin" "$1.max_messages" 100000000
	"$bin" settings set -e "$admin" "$1.max_bytes" 64GiB
}

# run measures one column on a new cluster.
run() { # COLUMN FLAG...
	local load=$1
	echo "== $SECONDS s, round $round, $1: $title" >&2
	if [[ $1 = nats* ]]; then broker=nats-always; else broker=flotilla; fi
	start_broker
	case $1 in
	nats-mqtt) load=session ;;
	nats-native) load=jetstream urls=$(urls_at nats $nats_port | sed 's,nats://,,g') ;;
	session) raise_limits inbox ;;
	delayed) raise_limits delayed ;;
	*) "$bin" stream create log -e "$admin" --filter 'log/#' --max-age 1d --partitions 1 ;;
	esac >/dev/null
	{
		timeout --foreground -v "$TIMEOUT" "$offline" -pids "$(IFS=, && echo "${servers[*]}")" -urls "$urls" \
			-mqtt-version "$version" -quiet "${QUIET}s" -duration "${SECONDS_EACH}s" -messages "$MESSAGES" "${@:2}" \
			"$load" 2>"$work/err" || printf 'failed\t%s\n' "$(tail -n 1 "$work/err")"
	} | awk -v run="$title\t$1\t$round" '{ print run "\t" $0 }' >>"$results"
	stop_broker
}

measure() { # TITLE ROUNDS "COLUMN..." FLAG...
	local title=$1 brokers=$3 order=$3 round column
	for round in $(seq "$2"); do
		for column in $order; do run "$column" "${@:4}"; done
		order=$(printf '%s\n' $order | tac)
	done
	{
		grep -F "$title" "$results" | awk -v brokers="$brokers" -f cmd/flotilla/bench/offline_table.awk
		describe_disk
	} | tee -a "$out/streams.md"
}

for table in $TABLES; do
	if [ "$table" = jetstream ]; then fsync_delay=$slow_disk; else fsync_delay=; fi
	case $table in
	session) measure "against an offline session, $SIZE bytes" "${ROUNDS:-3}" "stream session" -size "$SIZE" ;;
	jetstream) measure "against JetStream, $SIZE bytes" "${ROUNDS:-1}" "stream nats-mqtt nats-native" -size "$SIZE" -append-only ;;
	growth) measure "one partition, 32 bytes" 1 growth -size 32 ;;
	delayed) measure "$MESSAGES delayed messages, 32 bytes" 1 delayed -size 32 ;;
	esac
done
awk -F '\t' '$4 == "failed" { exit 1 }' "$results"
