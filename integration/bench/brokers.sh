# What the benchmark scripts share: brokers on loopback, slow disks and links, and the shapes of load.
# A script sources this file with its own arguments; the first names the folder for results.
# It needs bash 5. A start function sets urls and version, and adds its processes to pids.
cd "$(dirname "$0")/../.."
shopt -s inherit_errexit
export LC_ALL=C.UTF-8 # numbers have a decimal point
out=$(realpath -m "${1:-bench-out}")
bin=$(realpath "${FLOTILLA:-bin/flotilla}")
mkdir -p "$out"
work=$(mktemp -d "${TMPDIR:-/tmp}/flotilla-bench.XXXXXX")
pids=()
loads=() # load generators that run in the background
links=() # processes that delay the network

die() {
	echo "${0##*/}: $*" >&2
	exit 1
}

need() { # PROGRAM...
	for p in "$@"; do command -v "$p" >/dev/null || die "$p is not installed"; done
}

need_count() { # NAME VALUE
	[[ $2 =~ ^[1-9][0-9]*$ ]] || die "$1 must be a number above 0, not \"$2\""
}

selected() { # ROW...: succeeds if ROWS matches any of them
	local name
	for name; do if [[ $name =~ ^(${ROWS:-.*})$ ]]; then return 0; fi; done
	return 1
}

stop_all() {
	for p in "${loads[@]}"; do kill -KILL "$p" 2>/dev/null && wait "$p" 2>/dev/null || true; done
	for p in "${pids[@]}"; do kill "$p" 2>/dev/null || true; done
	for p in "${pids[@]}"; do wait "$p" 2>/dev/null || true; done
	for p in "${links[@]}"; do kill "$p" 2>/dev/null && wait "$p" 2>/dev/null || true; done
	pids=() loads=() links=()
	rm -rf "$work"/flotilla?
}
trap 'stop_all; rm -rf "$work"' EXIT

answers() { (exec 3<>"/dev/tcp/${1%:*}/${1#*:}") 2>/dev/null; } # HOST:PORT

# need_free keeps a run from measuring a broker that it has not started.
need_free() { # PORT...
	for p in "$@"; do ! answers "127.0.0.1:$p" || die "port $p is in use; is another run going on?"; done
}

reachable() { # HOST:PORT
	for _ in $(seq 900); do
		if answers "$1"; then return 0; fi
		sleep 0.1
	done
	echo "${0##*/}: nobody listens on $1" >&2
	tail -n 30 "$work/${broker:0:4}"*.log >&2
	return 1
}

# A script sets these before it starts a broker. Both are in milliseconds, and empty for no interception.
fsync_delay= # added to each fsync of a process that on_disk starts
round_trip=  # added to each round trip between two nodes of start_flotilla
slow=${SLOW:-$work/slow}

need_slow() { [ -x "$slow" ] || go build -o "$slow" ./integration/bench/slow; }

# on_disk replaces the shell with a program whose fsyncs take fsync_delay longer. Call it with & or in $( ).
on_disk() { # NAME PROGRAM ARG...
	if [ -z "$fsync_delay" ]; then exec "${@:2}"; fi
	exec "$slow" disk "${fsync_delay}ms" "$work/$1.fsyncs" "${@:2}"
}

fsyncs_of() { cat "$work/$1.fsyncs"; }                # NAME: how many fsyncs it has made
fsync_time() { (on_disk probe "$slow" probe "$work"); } # in milliseconds, with the delay

# Node I listens on these ports plus I. Other nodes reach it through link_port if round_trip is set.
mqtt_port=18610 cluster_port=17410 admin_port=18080 link_port=17420
if [ -n "${BASE_PORT:-}" ]; then
	need_count BASE_PORT "$BASE_PORT"
	mqtt_port=$BASE_PORT cluster_port=$((BASE_PORT + 10)) admin_port=$((BASE_PORT + 20)) link_port=$((BASE_PORT + 30))
fi
admin=http://127.0.0.1:$((admin_port + 1))

# start_node starts or restarts one node of a cluster. Its process id is pids[I - 1].
start_node() { # I NODES FLAG...
	local peers=$cluster_port cluster=()
	if [ -n "$round_trip" ]; then peers=$link_port; fi
	if [ "$2" = 3 ]; then
		cluster=(--bootstrap-expect 3 --join "127.0.0.1:$((peers + 1)),127.0.0.1:$((peers + 2)),127.0.0.1:$((peers + 3))")
	fi
	on_disk "n$1" "$bin" start --node-id "n$1" --data-dir "$work/flotilla$1" --mqtt-addr "127.0.0.1:$((mqtt_port + $1))" \
		--cluster-addr "127.0.0.1:$((cluster_port + $1))" --advertise-addr "127.0.0.1:$((peers + $1))" \
		--admin-addr "127.0.0.1:$((admin_port + $1))" "${cluster[@]}" "${@:3}" >>"$work/flotilla$1.log" 2>&1 &
	pids[$1 - 1]=$!
}

start_flotilla() { # NODES FLAG...
	local i
	rm -f "$work"/flotilla?.log
	urls=
	for i in $(seq "$1"); do
		need_free $((mqtt_port + i)) $((cluster_port + i)) $((admin_port + i))
		if [ -n "$round_trip" ]; then
			need_free $((link_port + i))
			"$slow" link "$(awk "BEGIN { print $round_trip / 2 }")ms" "127.0.0.1:$((link_port + i))" "127.0.0.1:$((cluster_port + i))" &
			links+=($!)
		fi
		start_node "$i" "$@"
		urls+=${urls:+,}mqtt://127.0.0.1:$((mqtt_port + i))
	done
	"$bin" cluster health --wait 60s -e "$admin" >/dev/null ||
		die "the nodes have not come up:"$'\n'"$(tail -n 10 "$work"/flotilla?.log)"
	version=5
	# A leadership transfer would fall into the measurement. A script can name its own check in leaders_ready.
	for _ in $(seq 60); do "${leaders_ready:-leaders_are_even}" "$1" && return || sleep 0.5; done
	echo "${0##*/}: the leaders have not spread over the nodes; the figures may be lower for it" >&2
}

leaders_are_even() { # NODES
	"$bin" group ls --no-headers -e "$admin" | awk -v nodes="$1" '
		$2 == "shard" { led[$3]++; shards++ }
		END { for (i = 1; i <= nodes; i++) if ((led["n" i] - shards / nodes) ^ 2 >= 1) exit 1 }'
}

start_mosquitto() { # [CONFIG_LINE...]
	local port=18621
	if [ -n "${BASE_PORT:-}" ]; then port=$((BASE_PORT + 41)); fi
	broker=mosquitto
	need_free $port
	printf '%s\n' "listener $port 127.0.0.1" 'allow_anonymous true' 'max_queued_messages 0' \
		'max_inflight_messages 0' 'persistence false' "$@" >"$work/mosquitto.conf"
	mosquitto -c "$work/mosquitto.conf" >"$work/mosquitto.log" 2>&1 &
	pids+=($!)
	reachable 127.0.0.1:$port
	urls=mqtt://127.0.0.1:$port
	version=5
}

# arguments_of prints what follows `flotilla bench` for a shape.
arguments_of() { # SHAPE
	local eight="--publishers 8 --subscribers 8 --topics 8"
	case $1 in
	fleet) echo fleet ;;
	qos1) echo pubsub --qos 1 $eight --window 64 --durable ;;
	qos2) echo pubsub --qos 2 $eight --window 64 --durable ;;
	qos0) echo pubsub --qos 0 $eight ;;
	rate500) echo pubsub --qos 1 $eight --durable --rate 500/s ;;
	puback) echo pubsub --qos 1 $eight --durable --rate 300/s ;;
	retained) echo pubsub --qos 1 $eight --durable --rate 300/s --retain ;;
	pubcomp) echo pubsub --qos 2 $eight --durable --rate 300/s ;;
	shared) echo share --qos 1 --publishers 8 --subscribers 8 --durable --rate 300/s ;;
	member) echo share --qos 1 --publishers 8 --subscribers 1 --window 64 --durable ;;
	fanout) echo pubsub --qos 1 --publishers 1 --subscribers 100 --topics 1 --window 64 --durable ;;
	share) echo share --qos 1 --publishers 8 --subscribers 8 --window 64 --durable ;;
	connect) echo connect --subscribers 9000 --connecting 512 ;;
	durable) echo connect --subscribers 9000 --connecting 512 --durable ;;
	*) die "there is no shape $1" ;;
	esac
}

# cores prints how many processors each group of processes keeps busy. It fails if a process ends meanwhile.
cores() { # SECONDS "PID..."...
	local seconds=$1 began=$EPOCHREALTIME before=() group i=0 after
	shift
	for group in "$@"; do before+=("$(ticks $group)") || return; done
	sleep "$seconds"
	for group in "$@"; do
		after=$(ticks $group) || return
		awk "BEGIN { printf \"%.3f \", ($after - ${before[i++]}) / $hertz / ($EPOCHREALTIME - $began) }"
	done
}
hertz=$(getconf CLK_TCK)

ticks() { # PID...
	local sum=0 stat
	for p in "$@"; do
		read -r stat 2>/dev/null <"/proc/$p/stat" || return
		stat=(${stat##*) })
		sum=$((sum + stat[11] + stat[12])) # in user mode and in the kernel
	done
	echo $sum
}
