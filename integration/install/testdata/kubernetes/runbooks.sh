# Follows the manual. The variables in capitals hold the commands of its sections.
trap 'echo "failed: $BASH_COMMAND"; kubectl get pods,pvc,jobs' ERR
retry() { for _ in {1..120}; do "$@" && return; sleep 1; done; return 1; }

# forward does what a person does around a port-forward: stop the last one, and wait for the new one.
forward() {
  if [ -n "${forwarder-}" ]; then kill "$forwarder" && wait "$forwarder" || true; fi
  kubectl port-forward "$@" &>>forward.log &
  forwarder=$!
  retry curl -m 5 -fso /dev/null http://127.0.0.1:8080/livez
}
follow() {
  echo "== $1 after $SECONDS s"
  eval "$(sed -E '/^ *docker /d; s/kubectl port-forward (.*) &/forward \1/' <<<"${!1}")"
}

# Each check has its own persistent session, which must hold all messages that were acknowledged.
client() { flotilla "$@" -b mqtt://flotilla.flotilla.svc:1883 --username ann --password-file ann.password -q 1; }
queue() {
  mosquitto_sub -h flotilla.flotilla.svc -u ann -P "$(cat ann.password)" -i "$1" -t "$1" -c -q 1 -E
  seq 100 | client pub -t "$1" -l
}
check() {
  client sub -i "$1" -t "$1" --session-expiry 1h -C 100 -W 60 | diff - <(seq 100)
  flotilla node ls --no-headers | cut -d ' ' -f 1 | sort | xargs | diff - <(echo "$2")
}
# lose kills the nodes of some pods and empties their volumes.
lose() {
  for pod; do
    volume=$(kubectl get pvc "data-$pod" -o 'jsonpath={.spec.volumeName}')
    mv "volumes/$volume" "volumes/$volume.lost"
    kill -9 "$(cat "pods/$(kubectl get pod "$pod" -o 'jsonpath={.metadata.uid}')/pid")"
  done
}
no_clients() { ! grep -q ' flotilla.flotilla.svc' /etc/hosts; }
replicas() { sed -i "s/^replicas:.*/replicas: $1/" values.yaml; }

printf 'image: {repository: flotilla, tag: test}\nreplicas: 1\nconfig:\n  settings: {shards: 2}\n' >values.yaml
follow INSTALL
age-keygen -o backup.key
kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: backups}
spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}
END
cat >>values.yaml <<END
  backup: {target: /backups, interval: 15s, keep: 0, encryption: {recipient: $(age-keygen -y backup.key)}}
backup: {claim: backups}
END
kubectl label namespace flotilla pod-security.kubernetes.io/enforce=restricted
deploy/kubernetes/secrets.sh --dir elsewhere flotilla 1 | kubectl apply -f - &>overwrite.txt || true
[ "$(grep -c 'field is immutable' overwrite.txt)" = 3 ]
queue grown
replicas 3
follow SCALE_UP
forward flotilla-0 8080
flotilla cluster health --wait 5m
check grown 'flotilla-0 flotilla-1 flotilla-2'
flotilla node ls -o wide | grep zone-

queue replaced
queue recovered
lose flotilla-2
follow LOST_NODE
check replaced 'flotilla-0 flotilla-1 flotilla-2-2'

lose flotilla-1 flotilla-2
retry no_clients
curl -fsS http://flotilla-admin.flotilla.svc:8080/livez
follow LOST_QUORUM
check recovered 'flotilla-0 flotilla-1-2 flotilla-2-3'

queue restored
# The next scheduled backup may have begun before these messages, so take the one after it.
backups=volumes/$(kubectl get pvc backups -o 'jsonpath={.spec.volumeName}')
touch queued
second_backup() { find "$backups" -name 'scheduled-*.age' -newer queued | sort | sed -n 2p | grep .; }
cp "$(retry second_backup)" monday.backup.age
RESTORE=${RESTORE/flotilla cluster restore/no_clients; flotilla cluster restore}
follow RESTORE
forward flotilla-0 8080
check restored 'flotilla-0 flotilla-1-2 flotilla-2-3'

queue five
replicas 5
follow SCALE_UP
check five 'flotilla-0 flotilla-1-2 flotilla-2-3 flotilla-3 flotilla-4'

# The initial members must not start an empty cluster beside the added pods, even if they may bootstrap.
helm upgrade flotilla deploy/helm/flotilla -f values.yaml --set bootstrap=true
kubectl rollout status statefulset flotilla --timeout 10m
lose flotilla-0 flotilla-1 flotilla-2
guarded() { kubectl logs flotilla-0 | grep 'not bootstrapping'; }
retry guarded
retry no_clients
