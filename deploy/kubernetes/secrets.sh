#!/bin/sh
# Prints the Secrets for the Helm chart or for flotilla.yaml. It needs flotilla and kubectl, but no cluster.
set -eu

usage() {
  cat >&2 <<'END'
usage: secrets.sh [--dir DIR] [--init] [--renew] [--replace POD] NAME REPLICAS | kubectl apply -f -

Prints the Secrets NAME-cluster-tls, NAME-join and NAME-admin for the StatefulSet NAME. The CA, the certificates,
the join token and the admin key are kept in DIR. A later run creates only missing certificates.

  --dir DIR      default: ./flotilla-secrets; use one directory for each cluster
  --init         for a NEW cluster: create the CA, the token and the key, unless DIR has them
  --renew        renew all certificates, keeping the node IDs
  --replace POD  give POD a new node ID, after its node was removed or its volume was lost
END
  exit 2
}
fail() { echo "secrets.sh: $1" >&2 && exit 2; }

dir=flotilla-secrets init='' renew='' replace=''
while [ $# -gt 2 ]; do
  case $1 in
    --dir) dir=$2 && shift ;;
    --replace) [ -z "$replace" ] || fail "replace one pod at a time"; replace=$2 && shift ;;
    --init) init=yes ;;
    --renew) renew=yes ;;
    *) usage ;;
  esac
  shift
done
[ $# = 2 ] || usage
name=$1 replicas=$2
case $name in '' | [!a-z]* | *[!a-z0-9-]*) usage ;; esac
case $replicas in '' | 0* | *[!0-9]*) usage ;; esac
for tool in flotilla kubectl; do command -v $tool >/dev/null || fail "$tool is not on the PATH"; done

# New credentials would lock the nodes of a running cluster out.
for file in ca/ca.pem join.token admin.key; do
  [ -n "$init" ] || [ -s "$dir/$file" ] ||
    fail "$dir/$file is missing or empty; pass the cluster's directory with --dir, or --init for a NEW cluster"
done

# DIR/pods/POD holds the current node ID of a pod.
[ -z "$replace" ] || [ -s "$dir/pods/$replace" ] || fail "$dir has no certificate for the pod $replace"
[ -z "$renew" ] || [ -d "$dir/pods" ] || fail "$dir has no certificates to renew"
[ ! -d "$dir/pods" ] || [ -e "$dir/pods/$name-0" ] || fail "$dir belongs to another cluster; choose one with --dir"
umask 077
if ! [ -e "$dir/ca/ca.pem" ]; then
  mkdir -p "$dir"
  flotilla cluster ca init --dir "$dir/ca" >/dev/null
  echo "Created a CA for a NEW cluster in $dir. Keep this directory safe: you need it to add pods and to renew." >&2
fi
[ -s "$dir/join.token" ] || flotilla cluster token generate >"$dir/join.token"
[ -s "$dir/admin.key" ] || flotilla apikey generate >"$dir/admin.key"
flotilla apikey hash "$dir/admin.key" >"$dir/admin.hash"
mkdir -p "$dir/pods"

# issue POD gives the pod the first node ID that was never used: POD, POD-2, POD-3 and so on.
issue() {
  id=$1 generation=1
  while [ -e "$dir/ca/$id" ]; do generation=$((generation + 1)) && id=$1-$generation; done
  flotilla cluster ca issue --dir "$dir/ca" "$id" >/dev/null
  echo "$id" >"$dir/pods/$1"
  echo "The pod $1 is the node $id." >&2
}
[ -z "$replace" ] || issue "$replace"
i=0
while [ $i -lt "$replicas" ]; do
  [ -s "$dir/pods/$name-$i" ] || issue "$name-$i"
  i=$((i + 1))
done

# The Secret covers every pod that ever had a certificate, so that too small a REPLICAS cannot lock a member out.
set -- --from-file=ca.pem="$dir/ca/ca.pem"
for file in "$dir"/pods/*; do
  pod=${file##*/} id=$(cat "$file")
  [ -z "$renew" ] || flotilla cluster ca issue --dir "$dir/ca" --renew "$id" >/dev/null
  set -- "$@" --from-file="$pod.pem=$dir/ca/$id/node.pem" --from-file="$pod.key=$dir/ca/$id/node.key"
done

secret() { echo --- && kubectl create secret generic --dry-run=client --output=yaml "$@"; }
secret "$name-cluster-tls" "$@"
secret "$name-join" --from-file=token="$dir/join.token"
secret "$name-admin" --from-file=hash="$dir/admin.hash"
