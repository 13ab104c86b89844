# Prepares a host for the stand-in for docker, and defines the faults and checks around the runbooks.
mkdir -p "$ENGINE"/{addresses,containers,root,volumes} deploy/compose
echo "127.0.0.1 localhost" >"$ENGINE/hosts"
ip link add compose address 02:00:00:00:00:01 up type bridge
ip address add 192.0.2.1/24 dev compose

cli() { docker compose run --rm -T cli "$@"; }

# client PORT pub|sub ARGUMENT...
client() { flotilla "${@:2}" -b "mqtt://127.0.0.1:$1" --username ann --password-file ann.password -q 1; }

subscribe() { mosquitto_sub -p 1883 -u ann -P "$(cat ann.password)" -i reader -c -q 1 -t orders -E; }

# publish FIRST LAST returns when the cluster has acknowledged these numbers.
publish() { seq "$1" "$2" | client 1883 pub -t orders --lines --timeout 60s; }

# receive PORT LAST expects the user, the retained message and the session's whole queue, in order.
receive() {
  client "$1" sub -t unrelated -i reader --session-expiry 1h -C "$2" -W 60s | diff - <(seq "$2")
  [ "$(client "$1" sub -t plant/1 -C 1 -W 60s)" = hello ]
}

# lose SERVICE... kills nodes and destroys their databases. The remaining files must not obstruct a runbook.
lose() {
  docker compose kill "$@"
  for name; do rm -r "${ENGINE:?}/volumes/flotilla_$name-data"/*/; done
}

# members ID... expects exactly these nodes to be ready, without waiting.
members() {
  cli status -o json | jq -r '.nodes[] | "\(.id) \(.state)"' | sort | diff - <(printf '%s ready\n' "$@")
}
