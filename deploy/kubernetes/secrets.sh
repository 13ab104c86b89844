#!/bin/sh
# Prints the Secrets for the Helm chart or for flotilla.yaml. It needs flotilla and kubectl, but no cluster.
set -eu

usage() {
  cat >&2 <<'END'
usage: secrets.sh [--dir DIR] [--existing] [--renew] [--replace POD] NAME REPLICAS | kubectl apply -f -

Prints the Secrets NAME-cluster-tls, NAME-join and NAME-admin for the StatefulSet NAME. The CA, the certificates,
the join token and the admin key are kept in DIR. A later run adds missing certificates. Kubernetes refuses to
overwrite existing Secrets with those of a new DIR.

  --dir DIR      default: ./flotilla-secrets; use one directory for each cluster
  --existing     fail instead of creating a CA if DIR has none; --renew and --replace imply this
  --renew        renew all certificates, keeping the node IDs
  --replace POD  give POD a new node ID, after its node was removed or its volume was lost
END
  exit 2
}
fail() { echo "secrets.sh: $1" >&2 && exit 2; }

dir=flotilla-secrets existing='' renew='' replace=''
while [ $# -gt 2 ]; do
  case $1 in
    --dir) dir=$2 && shift ;;
    --replace) [ -z "$replace" ] || fail "replace one pod at a time"; replace=$2 && shift ;;
    --existing) existing=yes ;;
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

if [ -d "$dir/pods" ]; then
  for file in ca/ca.pem join.token; do
    [ -s "$dir/$file" ] || fail "$dir/$file is missing or empty; restore it, because the cluster would reject a new one"
  done
elif [ -n "$existing$renew$replace" ]; then
  fail "$dir has no certificates; pass the cluster's directory with --dir"
fi

# DIR/pods/POD holds the current node ID of a pod.
[ -z "$replace" ] || [ -s "$dir/pods/$replace" ] || fail "$dir has no certificate for the pod $replace"
[ ! -d "$dir/pods" ] || [ -e "$dir/pods/$name-0" ] || fail "$dir belongs to another cluster; choose one with --dir"
umask 077
if ! [ -e "$dir/ca/ca.pem" ]; then
  mkdir -p "$dir"
  flotilla cluster ca init --dir "$dir/ca" >/dev/null
  echo "Created a CA for a NEW cluster in $dir. Keep this directory safe: you need it to add pods and to renew." >&2
  echo 'If kubectl reports "field is immutable", the cluster exists already: pass its directory with --dir.' >&2
fi
[ -s "$dir/join.token" ] || flotilla cluster token generate >"$dir/join.token"
[ -s "$dir/admin.key" ] || flotilla apikey generate >"$dir/admin.key"
flotilla apikey hash "$dir/admin.key" >"$dir/admin.hash"

# The type of a Secret is immutable. Each directory gets its own, so the API server rejects new credentials that
# would lock out the nodes of a running cluster. The Secrets of a directory without this file have the default type.
[ -d "$dir/pods" ] || echo "flotilla/$(cat "$dir/ca/ca.pem" "$dir/admin.hash" | cksum | cut -d ' ' -f 1)" >"$dir/secret-type"
type=''
[ ! -e "$dir/secret-type" ] || type=$(cat "$dir/secret-type")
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

secret() { echo --- && kubectl create secret generic --dry-run=client --output=yaml --type="$type" "$@"; }
secret "$name-cluster-tls" "$@"
secret "$name-join" --from-file=token="$dir/join.token"
secret "$name-admin" --from-file=hash="$dir/admin.hash"
