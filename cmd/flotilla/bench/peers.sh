#!/bin/bash
# peers.sh OUT: measures this broker, mosquitto, nats-server and RabbitMQ with `flotilla bench`, one after the
# other on one machine, and prints a table of ratios. Reports are left in OUT as BROKER--SHAPE.json.
#
#   FLOTILLA     the binary                          (bin/flotilla)
#   SECONDS_EACH of a shape                          (5)
#   BROKERS      which, of: flotilla mosquitto nats-always nats rabbitmq
#   SHAPES       which, of: fleet qos1 qos2 qos0 rate500 fanout share connect durable
#   NATS         version of nats-server              (v2.15.2)
#
# flotilla: three nodes, fsync before each acknowledgement. nats-always: three nodes, JetStream, three replicas,
# sync_interval always; nats: the same with its default interval; mosquitto: one process, memory, as Debian sets it.
# rabbitmq: three nodes with quorum queues, which give the same guarantee; RABBITMQ names its start script.
# What is not installed is left out with a sentence.
set -eu -o pipefail
. "$(dirname "$0")/brokers.sh"
seconds=${SECONDS_EACH:-5}
brokers=${BROKERS:-flotilla mosquitto nats-always nats rabbitmq}
shapes=${SHAPES:-fleet qos1 qos2 qos0 rate500 fanout share connect durable}
nats=${NATS:-v2.15.2}
# Debian's command of this name is a wrapper for the system's one service.
rabbitmq=${RABBITMQ:-$(PATH=/usr/lib/rabbitmq/bin:$PATH command -v rabbitmq-server || true)}
epmd_pid=

stop() {
	stop_all
	if [ -n "$epmd_pid" ]; then # last: RabbitMQ asks it while it stops
		kill "$epmd_pid" 2>/dev/null && wait "$epmd_pid" 2>/dev/null || true
		epmd_pid=
	fi
}
trap 'stop; rm -rf "$work"' EXIT

start_nats() { # SYNC_INTERVAL, empty for the default
	for i in 1 2 3; do
		cat >"$work/nats$i.conf" <<-CONF
			server_name: n$i
			listen: 127.0.0.1:1842$i
			cluster { name: bench, listen: 127.0.0.1:1843$i, routes: [nats://127.0.0.1:18431, nats://127.0.0.1:18432, nats://127.0.0.1:18433] }
			jetstream { store_dir: "$work/nats$i", ${1:+sync_interval: $1} }
			mqtt { listen: 127.0.0.1:1862$((i + 3)), max_ack_pending: 10000, stream_replicas: 3 }
		CONF
		"$work/bin/nats-server" -c "$work/nats$i.conf" >"$work/nats$i.log" 2>&1 &
		pids+=($!)
	done
	for i in 1 2 3; do reachable "127.0.0.1:1862$((i + 3))"; done
	for _ in $(seq 150); do # until JetStream has a leader
		if grep -q "JetStream cluster new metadata leader" "$work"/nats?.log; then break; fi
		sleep 0.2
	done
	urls=mqtt://127.0.0.1:18624,mqtt://127.0.0.1:18625,mqtt://127.0.0.1:18626
	version=3.1.1 # it speaks no other
	for _ in $(seq 20); do # its MQTT streams are made with the first sessions, and refuse clients until they are
		if timeout 20 "$bin" bench pubsub --qos 1 --publishers 3 --subscribers 3 --topics 3 --durable --count 30 --drain 2s -b "$urls" \
			--mqtt-version "$version" --quiet >/dev/null 2>&1; then break; fi
		sleep 1
	done
}

start_rabbitmq() {
	local -x ERL_EPMD_PORT=18650 ERL_EPMD_ADDRESS=127.0.0.1 HOME=$work
	epmd >"$work/epmd.log" 2>&1 & # or Erlang would start one that stays
	epmd_pid=$!
	reachable 127.0.0.1:18650
	echo '[rabbitmq_mqtt].' >"$work/plugins"
	for i in 1 2 3; do
		cat >"$work/rabbit$i.conf" <<-CONF
			listeners.tcp = none
			distribution.listener.interface = 127.0.0.1
			mqtt.listeners.tcp.1 = 127.0.0.1:1864$i
			mqtt.tcp_listen_options.backlog = 4096
			mqtt.durable_queue_type = quorum
			mqtt.prefetch = 512
			log.file.level = warning
		CONF
		RABBITMQ_NODENAME=r$i@localhost RABBITMQ_DIST_PORT=1865$i RABBITMQ_CONFIG_FILE=$work/rabbit$i.conf \
			RABBITMQ_MNESIA_BASE=$work/rabbit$i RABBITMQ_LOG_BASE=$work/rabbit$i RABBITMQ_ENABLED_PLUGINS_FILE=$work/plugins \
			"$rabbitmq" >"$work/rabbit$i.log" 2>&1 &
		pids+=($!)
		reachable "127.0.0.1:1864$i"
	done
	for i in 2 3; do
		for step in await_startup stop_app "join_cluster r1@localhost" start_app; do
			"$(dirname "$rabbitmq")/rabbitmqctl" -q -n "r$i@localhost" $step >&2
		done
	done
	urls=mqtt://127.0.0.1:18641,mqtt://127.0.0.1:18642,mqtt://127.0.0.1:18643
	version=3.1.1 # Debian's version speaks no later one
}

measure() { # BROKER SHAPE bench arguments...
	local file=$out/$1--$2.json
	shift 2
	if ! timeout $((seconds * 4 + 60)) "$bin" bench "$@" -b "$urls" --mqtt-version "$version" --duration "${seconds}s" --quiet -o json >"$file" 2>"$work/err"; then
		sed 's/^/  /' "$work/err" | tail -3 >&2
		if [ ! -s "$file" ]; then rm -f "$file"; fi
	fi
}

run_shapes() { # BROKER SHAPES
	for shape in $2; do
		# RabbitMQ has no QoS 2, and no shares in MQTT.
		if [ "$1" = rabbitmq ] && [ "$shape" = qos2 ]; then continue; fi
		if [ "$shape" = share ] && [ "$version" != 5 ]; then continue; fi
		arguments=$(arguments_of "$shape") || continue # an unknown shape is named, and left out
		measure "$1" "$shape" $arguments || true
	done
}

run_broker() { # SHAPES
	echo "== $broker" >&2
	case $broker in
	flotilla) start_flotilla 3 ;;
	mosquitto)
		if ! command -v mosquitto >/dev/null; then echo "mosquitto is not installed: left out" >&2; return; fi
		start_mosquitto ;;
	rabbitmq)
		if ! [ -x "$rabbitmq" ]; then echo "rabbitmq-server is not installed: left out" >&2; return; fi
		start_rabbitmq ;;
	nats*)
		if [ ! -x "$work/bin/nats-server" ] && ! (cd "$work" && GOBIN=$work/bin GOFLAGS= go install "github.com/nats-io/nats-server/v2@$nats"); then
			echo "nats-server $nats cannot be built: left out" >&2; return
		fi
		if [ "$broker" = nats-always ]; then start_nats always; else start_nats ""; fi ;;
	esac
	run_shapes "$broker" "$1"
	stop
	rm -rf "$work"/nats? "$work"/rabbit?
}

# The fleet gets a broker of its own: some take minutes to remove its 1,000 sessions, and are slow meanwhile.
for broker in $brokers; do
	if [ "$shapes" != fleet ]; then run_broker "${shapes/fleet/}"; fi
	if [[ $shapes == *fleet* ]]; then run_broker fleet; fi
done
"$bin" bench table --first flotilla,rabbitmq,nats-always,nats,mosquitto "$out" | tee "$out/table.md"
