# Starts a control plane with seven hosts in the current directory, inside the namespaces of TestKubernetes.
mount -t proc proc /proc
ip link set lo up
ip link add pods address 02:00:00:00:00:01 type bridge
ip addr add 10.77.0.1/16 dev pods
ip link set pods up
echo '127.0.0.1 localhost' >hosts
mount --bind hosts /etc/hosts

openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=kubernetes -addext subjectAltName=IP:10.77.0.1 \
  -keyout api.key -out api.crt 2>openssl.log
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" >tokens.csv
cat >"$KUBECONFIG" <<END
clusters: [{name: test, cluster: {server: "https://10.77.0.1:6443", certificate-authority: $PWD/api.crt}}]
users: [{name: test, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test
END

etcd --data-dir etcd --unsafe-no-fsync &>etcd.log &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.77.0.1 \
  --tls-cert-file api.crt --tls-private-key-file api.key --token-auth-file tokens.csv --authorization-mode RBAC \
  --service-account-issuer https://10.77.0.1:6443 --service-account-key-file api.key \
  --service-account-signing-key-file api.key --service-cluster-ip-range 10.78.0.0/24 \
  --disable-admission-plugins TaintNodesByCondition &>apiserver.log &
timeout 300 sh -c 'until curl -fs --cacert api.crt https://10.77.0.1:6443/readyz; do sleep 1; done'
# The hosts send no heartbeats, so the controller that watches them is off.
kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 --root-ca-file api.crt \
  --controllers '*,-node-lifecycle-controller' --flex-volume-plugin-dir "$PWD/plugins" &>controllers.log &
kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 &>scheduler.log &
kubectl proxy --port 8001 &>proxy.log &

{
  for i in {0..6}; do
    cat <<END
---
apiVersion: v1
kind: Node
metadata: {name: host-$i, labels: {kubernetes.io/hostname: host-$i, topology.kubernetes.io/zone: zone-$((i % 3))}}
status:
  capacity: {cpu: 16, memory: 64Gi, pods: 100}
  conditions: [{type: Ready, status: "True"}]
  addresses: [{type: InternalIP, address: 10.77.0.1}]
END
  done
  # A released volume is never bound again, so each new claim gets an empty directory.
  for i in {0..49}; do
    cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$i}
spec: {capacity: {storage: 1Ti}, accessModes: [ReadWriteOnce, ReadWriteMany], hostPath: {path: $PWD/volumes/volume-$i}}
END
  done
} | kubectl create --validate=false -f - >objects.log
