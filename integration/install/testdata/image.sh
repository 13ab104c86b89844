# Builds the Dockerfile's images with Buildah and runs them. The test sets REPO, the Go directories, and the
# variables of the manual's docker run command: RUN_ENV, and LOGIN_ENV for logins.
buildah() { command buildah --root "$HOME/storage" --runroot "$HOME/run" --storage-driver vfs "$@"; }
export BUILDAH_ISOLATION=chroot

# The stand-in for busybox has this machine's BusyBox. That for golang adds its CA certificates and mounts its Go.
base=$(buildah from scratch)
root=$(buildah mount "$base")
install -D "$(command -v busybox)" "$root/bin/busybox"
chroot "$root" /bin/busybox --install -s /bin
buildah config --env PATH=/usr/local/bin:/bin "$base"
buildah commit -q "$base" "$(grep -o 'busybox:[^ ]*' "$REPO/Dockerfile")"
install -D -m 644 {,"$root"}/etc/ssl/certs/ca-certificates.crt
install -d -m 1777 "$root/tmp"
buildah config --env PATH=/usr/local/go/bin:/bin --env GOCACHE=/cache --env GOMODCACHE=/modules --env GOPROXY=off "$base"
buildah commit -q "$base" "$(grep -o 'golang:[^ ]*' "$REPO/Dockerfile")"

# build NAME [FLAG...] builds an image and creates a container of the same name.
build() {
  buildah build --pull-never --layers --format docker --build-arg VERSION=1.2.3 -t "$@" \
    -v "$GOROOT:/usr/local/go:ro" -v "$GOMODCACHE:/modules" -v "$GOCACHE:/cache" "$REPO"
  buildah from --pull-never --name "$1" "$1"
}
config() { buildah inspect --type image "$1" | jq -r ".Docker.config | $2"; }
eventually() {
  local deadline=$((SECONDS + 60))
  until "$@"; do [ $SECONDS -lt $deadline ] && sleep 1 || return; done
}

# start NAME [FLAG...] runs the image's default command.
start() { buildah run "${@:2}" "$1" -- $(config "$1" '(.Entrypoint + .Cmd)[]') &>>"$1.log" & }
node() { buildah run broker -- flotilla "$@"; }
start_node() {
  start broker -v "$HOME/data:$volume" $(printf -- '--env %s ' $RUN_ENV) "$@"
  eventually buildah run broker -- $health
}
# listener PORT prints the ID of the process that listens there.
listener() { ss -Hltnp "sport = $1" | grep -oP 'pid=\K\d+'; }
check_image() {
  [[ $(buildah run "$1" -- $(config "$1" '.Entrypoint[]') version) = *1.2.3* ]]
  cmp {,"$(buildah mount "$1")"}/etc/ssl/certs/ca-certificates.crt
  [ "$(stat -c %u:%g "/proc/$(listener "$2")")" = 65532:65532 ]
}

build broker
health=$(config broker '.Healthcheck.Test[1:][]')
volume=$(config broker '.Volumes | keys[]')
# Like Docker, give the new volume the owner of the image's directory.
cp -a "$(buildah mount broker)$volume" data
if buildah run broker -- $health; then echo "the health check passes without a node" && exit 1; fi
start_node
check_image broker 1883
curl -fsS -o /dev/null http://127.0.0.1:8080/ui/
node pub -t plant/1 -q 1 -r -m hello
node user add ann --generate >ann.password
kill -TERM "$(listener 1883)"
wait $!

# A new container on the same volume has the data, and requires logins.
buildah rm broker
buildah from --pull-never --name broker broker
start_node --env "$LOGIN_ENV"
[ "$(mosquitto_sub -u ann -P "$(cat ann.password)" -t plant/1 -C 1 -W 60)" = hello ]
node pub -t plant/1 -q 1 -m anonymous && code=0 || code=$?
[ $code = 3 ]

build shell --target shell
mkdir -p secrets/{ca,admin,n1,n2,n3}
buildah run -v "$REPO/deploy/compose/setup.sh:/setup.sh:ro" -v "$HOME/secrets:/secrets" shell -- sh /setup.sh /secrets
[ "$(stat -c %u secrets/n3/node.key)" = 65532 ]

build connect --target connect
mkdir -p etc/connect.d
cp ann.password etc
echo 'cluster: {url: "mqtt://127.0.0.1:1883", username: ann, password_file: ann.password}' >etc/connect.yaml
echo '{from: [plant/2], to: {file: {dir: /var/lib/flotilla-connect/plant}}}' >etc/connect.d/plant.yaml
start connect -v "$HOME/etc:/etc/flotilla:ro"
forwards() {
  mosquitto_pub -u ann -P "$(cat ann.password)" -t plant/2 -q 1 -m 21.5
  grep -rqs plant/2 "$(buildah mount connect)/var/lib/flotilla-connect/plant"
}
eventually forwards
check_image connect 8090
