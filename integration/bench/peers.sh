#!/bin/bash
# peers.sh OUT: measures this broker, mosquitto, nats-server and RabbitMQ with `flotilla bench`, one after the
# other on one machine, and writes a table of ratios to OUT/table.md. Reports stay in OUT as BROKER--SHAPE.json.
#
#   FLOTILLA     the binary                          (bin/flotilla)
#   SECONDS_EACH of a shape                          (5)
#   BROKERS      which, of: flotilla mosquitto nats-always nats rabbitmq
#   SHAPES       which, of: production fleet qos1 qos2 qos0 rate500 fanout share connect durable
#   FSYNC_DELAY  milliseconds added to each fsync of every broker. The results go to OUT/fsync-DELAYms.
#
# The shape production is 1,000 devices that publish over TLS into one shared subscription of 8 workers. It needs
# openssl. A broker that is not installed is skipped. clusters.sh describes the brokers, and has more variables.
set -eu -o pipefail
. "$(dirname "$0")/brokers.sh"
. integration/bench/clusters.sh
seconds=${SECONDS_EACH:-5}
brokers=${BROKERS:-flotilla mosquitto nats-always nats rabbitmq}
shapes=${SHAPES:-production fleet qos1 qos2 qos0 rate500 fanout share connect durable}
need_count SECONDS_EACH "$seconds"
for shape in $shapes; do [ "$shape" = production ] || arguments_of "$shape" >/dev/null; done
brokers=$(installed $brokers)
if [ -n "$fsync_delay" ]; then out=$out/fsync-${fsync_delay}ms; fi
mkdir -p "$out"
failures=() # the measurements without a report

measure() { # BROKER SHAPE bench arguments...
	local file=$out/$1--$2.json
	shift 2
	if ! timeout $((seconds * 4 + 60)) "$bin" bench "$@" -b "$urls" --mqtt-version "$version" --duration "${seconds}s" --quiet -o json >"$file" 2>"$work/err"; then
		sed 's/^/  /' "$work/err" | tail -3 >&2
		if [ ! -s "$file" ]; then
			rm -f "$file"
			failures+=("$(basename "$file" .json | sed 's/--/, /'): $(tail -1 "$work/err")")
		fi
	fi
}

run_shapes() { # SHAPE...
	local shape
	echo "== $broker: $*" >&2
	start_broker
	for shape in "$@"; do
		# RabbitMQ has no QoS 2. Only the brokers with MQTT 5 have shared subscriptions.
		if [ "$broker" = rabbitmq ] && [ "$shape" = qos2 ]; then continue; fi
		if [ "$shape" = share ] && [ "$version" != 5 ]; then continue; fi
		measure "$broker" "$shape" $(arguments_of "$shape") || true
	done
	stop_broker
}

run_production() {
	local load=(share --topics 1)
	echo "== $broker: production" >&2
	start_broker tls
	if [ "$version" != 5 ]; then load=(pubsub --topics 8); fi
	measure "$broker" production "${load[@]}" --qos 1 --publishers 1000 --subscribers 8 --window 1 --durable \
		--cacert "$work/ca.pem" || true
	stop_broker
}

# A shape with 1,000 clients gets a new cluster: some brokers are slow for minutes while they remove the sessions.
for broker in $brokers; do
	together=()
	for shape in $shapes; do
		case $shape in
		production) run_production ;;
		fleet) run_shapes fleet ;;
		*) together+=("$shape") ;;
		esac
	done
	if [ ${#together[@]} -gt 0 ]; then run_shapes "${together[@]}"; fi
done
{
	"$bin" bench table --first flotilla,rabbitmq,nats-always,nats,mosquitto "$out"
	if compgen -G "$out/*--production.json" >/dev/null; then
		echo
		echo "production: 1,000 devices with one QoS 1 message in flight each publish over TLS into one shared subscription"
		echo "of 8 workers. nats-server and RabbitMQ have no shared subscriptions in MQTT. There, each worker has an ordinary"
		echo "subscription to the topic of 125 devices, so no worker takes over the messages of another."
	fi
	describe_disk
	for failure in "${failures[@]}"; do printf '\nNo result for %s\n' "$failure"; done
} | tee "$out/table.md"
