# Starts and stops the brokers that benchmarks compare. A script sources this file after brokers.sh.
#
#   flotilla     three nodes, which fsync before each acknowledgement
#   nats-always  three nodes, JetStream with three replicas and sync_interval always
#   nats         the same with the default interval
#   rabbitmq     three nodes with quorum queues, which give the same guarantee as Flotilla
#   mosquitto    one process that keeps everything in memory, as Debian configures it
#
#   FSYNC_DELAY  milliseconds added to each fsync of every broker   (none)
#   NATS_SERVER  a binary of nats-server, which is built otherwise
#   NATS         the version of nats-server to build                (v2.15.2)
#   RABBITMQ     the start script of RabbitMQ
#   BASE_PORT    use the 100 ports from this one on
#   SLOW         a binary of ./internal/slow, which is built otherwise
#   OUTAGE       a binary of ./internal/outage, which is built otherwise
nats_server=${NATS_SERVER:-$work/bin/nats-server}
# Debian's command of this name is a wrapper for the system service.
rabbitmq=${RABBITMQ:-$(PATH=/usr/lib/rabbitmq/bin:$PATH command -v rabbitmq-server || true)}
outage=${OUTAGE:-$work/outage}
fsync_delay=${FSYNC_DELAY:-}
[[ $fsync_delay =~ ^([0-9]+(\.[0-9]+)?)?$ ]] || die "FSYNC_DELAY must be a number of milliseconds, not \"$fsync_delay\""
if [ "$fsync_delay" = 0 ]; then fsync_delay=; fi
if [ -n "$fsync_delay" ]; then need_slow; fi

# Node I of any other broker listens on these ports plus I. So does the TLS listener of a Flotilla node.
plain_port=$((${BASE_PORT:-18600} + 40))
tls_port=$((plain_port + 10)) peer_port=$((plain_port + 20)) nats_port=$((plain_port + 30))
servers=() # the process to signal for each node
epmd_pid=
tls=

need_outage() { [ -x "$outage" ] || go build -o "$outage" ./integration/bench/outage; }

# installed prints the brokers that can be started, and says which ones it skips.
installed() { # BROKER...
	local broker
	for broker in "$@"; do
		case $broker in
		flotilla) true ;;
		mosquitto) command -v mosquitto >/dev/null ;;
		rabbitmq) [ -x "$rabbitmq" ] ;;
		nats | nats-always)
			[ -z "${NATS_SERVER:-}" ] || [ -x "$nats_server" ] || die "NATS_SERVER is not a program: $nats_server"
			[ -x "$nats_server" ] ||
				(cd "$work" && GOBIN=$work/bin GOFLAGS= go install "github.com/nats-io/nats-server/v2@${NATS:-v2.15.2}") ;;
		*) die "there is no broker $broker" ;;
		esac && echo "$broker" || echo "$broker is not available: skipped" >&2
	done
}

# start_broker starts a new cluster of $broker. It sets urls, version and servers.
start_broker() { # [tls]
	tls=${1:-}
	if [ -n "$tls" ]; then need_certificate; fi
	if [ "$broker" != flotilla ]; then need_free $((plain_port + 1)) $((plain_port + 2)) $((plain_port + 3)); fi
	if [ -n "$tls" ]; then need_free $((tls_port + 1)) $((tls_port + 2)) $((tls_port + 3)); fi
	case $broker in
	flotilla) if [ -n "$tls" ]; then start_flotilla_tls; else start_flotilla 3; fi ;;
	mosquitto) if [ -n "$tls" ]; then start_mosquitto_tls; else start_mosquitto; fi ;;
	nats) start_nats "" ;;
	nats-always) start_nats always ;;
	rabbitmq) start_rabbitmq ;;
	esac
	if [ "$broker" != rabbitmq ]; then servers=("${pids[@]}"); fi
}

# stop_broker kills the nodes: one may be frozen, and the others would wait for it during a graceful shutdown.
stop_broker() {
	{
		if [ ${#servers[@]} -gt 0 ]; then kill -KILL "${servers[@]}" || true; fi
		servers=()
		stop_all
		if [ -n "$epmd_pid" ]; then kill "$epmd_pid" && wait "$epmd_pid" || true; fi
	} 2>/dev/null # bash reports each killed job
	epmd_pid=
	grep -sH '^slow: ' "$work"/*.log >&2 || true # writes that the slow disk does not delay
	rm -rf "$work"/nats? "$work"/rabbit? "$work"/*.log
}
trap 'stop_broker; rm -rf "$work"' EXIT

describe_disk() {
	if [ -z "$fsync_delay" ]; then return; fi
	printf '\nEach fsync of every broker is delayed by %s ms, and takes %.1f ms.\n' "$fsync_delay" "$(fsync_time)"
	if [[ ${brokers:-} != *nats* ]]; then return; fi
	echo "Writes to files opened with O_SYNC are not delayed. That favors nats-server, which opens some files that way."
}

median() { sort -g | awk '{ v[NR] = $1 } END { print (v[int((NR + 1) / 2)] + v[int(NR / 2) + 1]) / 2 }'; }
ratio() { awk -v a="$1" -v b="$2" 'BEGIN { if (b > 0) printf "%.2f", a / b; else printf "-" }'; }

urls_at() { echo "$1://127.0.0.1:$(($2 + 1)),$1://127.0.0.1:$(($2 + 2)),$1://127.0.0.1:$(($2 + 3))"; } # SCHEME PORT
set_urls() { if [ -n "$tls" ]; then urls=$(urls_at mqtts $tls_port); else urls=$(urls_at mqtt $plain_port); fi; }

need_certificate() {
	local new=(openssl req -x509 -days 1 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256)
	if [ -f "$work/cert.pem" ]; then return; fi
	need openssl
	{
		"${new[@]}" -subj /CN=bench -keyout "$work/ca.key" -out "$work/ca.pem" &&
			"${new[@]}" -subj /CN=127.0.0.1 -keyout "$work/cert.key" -out "$work/cert.pem" -CA "$work/ca.pem" \
				-CAkey "$work/ca.key" -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
	} 2>"$work/err" || die "cannot create a certificate (it needs OpenSSL 3): $(cat "$work/err")"
}

start_flotilla_tls() {
	local i
	for i in 1 2 3; do
		need_free $((mqtt_port + i)) $((cluster_port + i)) $((admin_port + i))
		start_node "$i" 3 --mqtts-addr "127.0.0.1:$((tls_port + i))" --set "tls.cert=$work/cert.pem" --set "tls.key=$work/cert.key"
	done
	"$bin" cluster health --wait 60s -e "$admin" >/dev/null ||
		die "the nodes have not come up:"$'\n'"$(tail -n 10 "$work"/flotilla?.log)"
	for _ in $(seq 60); do leaders_are_even 3 && break || sleep 0.5; done
	set_urls
	version=5
}

start_mosquitto_tls() {
	printf '%s\n' "listener $((tls_port + 1)) 127.0.0.1" "certfile $work/cert.pem" "keyfile $work/cert.key" "user $(id -un)" \
		'allow_anonymous true' 'max_queued_messages 0' 'max_inflight_messages 0' 'persistence false' >"$work/mosquitto.conf"
	mosquitto -c "$work/mosquitto.conf" >"$work/mosquitto.log" 2>&1 &
	pids+=($!)
	reachable "127.0.0.1:$((tls_port + 1))"
	urls=mqtts://127.0.0.1:$((tls_port + 1))
	version=5
}

# A fleet needs more than the default of 1,000 consumers, one per QoS 1 subscription, and more time to create them.
start_nats() { # SYNC_INTERVAL, empty for the default
	local i port=$plain_port secure= trust=()
	if [ -n "$tls" ]; then
		port=$tls_port trust=(--cacert "$work/ca.pem")
		secure="tls { cert_file: \"$work/cert.pem\", key_file: \"$work/cert.key\", timeout: 10 }"
	fi
	for i in 1 2 3; do
		cat >"$work/nats$i.conf" <<-CONF
			server_name: n$i
			listen: 127.0.0.1:$((nats_port + i))
			cluster { name: bench, listen: 127.0.0.1:$((peer_port + i)), routes: [$(urls_at nats $peer_port | sed 's/,/, /g')] }
			jetstream { store_dir: "$work/nats$i", limits { default_max_consumers: -1 }, ${1:+sync_interval: $1} }
			mqtt { listen: 127.0.0.1:$((port + i)), max_ack_pending: 10000, stream_replicas: 3, js_api_timeout: 10s, $secure }
		CONF
		on_disk "n$i" "$nats_server" -c "$work/nats$i.conf" >"$work/nats$i.log" 2>&1 &
		pids+=($!)
	done
	for i in 1 2 3; do reachable "127.0.0.1:$((port + i))"; done
	for _ in $(seq 150); do # until JetStream has a leader
		if grep -q "JetStream cluster new metadata leader" "$work"/nats?.log; then break; fi
		sleep 0.2
	done
	set_urls
	version=3.1.1          # it supports no other
	for _ in $(seq 20); do # it creates its MQTT streams for the first session, and refuses clients until they exist
		if timeout 20 "$bin" bench pubsub --qos 1 --publishers 3 --subscribers 3 --topics 3 --durable --count 30 --drain 2s \
			-b "$urls" "${trust[@]}" --mqtt-version "$version" --quiet >/dev/null 2>"$work/err"; then return; fi
		sleep 1
	done
	die "nats-server does not serve MQTT clients: $(cat "$work/err")"
}

start_rabbitmq() {
	local -x ERL_EPMD_PORT=$peer_port ERL_EPMD_ADDRESS=127.0.0.1 HOME=$work
	local i step
	need_free $peer_port
	epmd >"$work/epmd.log" 2>&1 & # otherwise Erlang starts one that keeps running
	epmd_pid=$!
	reachable "127.0.0.1:$peer_port"
	echo '[rabbitmq_mqtt].' >"$work/plugins"
	for i in 1 2 3; do
		cat >"$work/rabbit$i.conf" <<-CONF
			listeners.tcp = none
			distribution.listener.interface = 127.0.0.1
			mqtt.listeners.tcp.1 = 127.0.0.1:$((plain_port + i))
			mqtt.tcp_listen_options.backlog = 4096
			mqtt.durable_queue_type = quorum
			mqtt.prefetch = 512
			log.file.level = warning
		CONF
		if [ -n "$tls" ]; then
			printf '%s\n' "mqtt.listeners.ssl.1 = 127.0.0.1:$((tls_port + i))" "ssl_options.cacertfile = $work/ca.pem" \
				"ssl_options.certfile = $work/cert.pem" "ssl_options.keyfile = $work/cert.key" >>"$work/rabbit$i.conf"
		fi
		RABBITMQ_NODENAME=r$i@localhost RABBITMQ_DIST_PORT=$((peer_port + i)) RABBITMQ_CONFIG_FILE=$work/rabbit$i.conf \
			RABBITMQ_MNESIA_BASE=$work/rabbit$i RABBITMQ_LOG_BASE=$work/rabbit$i RABBITMQ_PID_FILE=$work/rabbit$i/pid \
			RABBITMQ_ENABLED_PLUGINS_FILE=$work/plugins on_disk "n$i" "$rabbitmq" >"$work/rabbit$i.log" 2>&1 &
		pids+=($!)
		reachable "127.0.0.1:$((plain_port + i))"
		servers+=("$(cat "$work/rabbit$i/pid")") # the Erlang VM is a child of the start script
	done
	for i in 2 3; do
		for step in await_startup stop_app "join_cluster r1@localhost" start_app; do
			"$(dirname "$rabbitmq")/rabbitmqctl" -q -n "r$i@localhost" $step >&2
		done
	done
	set_urls
	version=3.1.1 # releases before 3.13 support no later one
}
