# Sourced by the scripts of this folder, in the root of the checkout: installs the pinned tools on first use.

# go_tool NAME prints the path of a Go program in bin/tools.
go_tool() {
  local package
  case $1 in
    staticcheck) package=honnef.co/go/tools/cmd/staticcheck@v0.8.2 ;;
    golangci-lint) package=github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.12.2 ;;
    gotestsum) package=gotest.tools/gotestsum@v1.13.0 ;;
  esac
  local version=${package##*@v}
  local dir=$PWD/bin/tools/$1-$version
  # golangci-lint takes minutes to compile, so conda-forge's build of the same version comes first.
  if ! [ -x "$dir/bin/$1" ] && [ "$1" = golangci-lint ] && command -v micromamba >/dev/null; then
    micromamba create -q -y -p "$dir" -c conda-forge "$1=$version" >&2 || echo "compiling $1 instead" >&2
  fi
  if ! [ -x "$dir/bin/$1" ]; then
    echo "installing $package" >&2
    GOBIN=$dir/bin CGO_ENABLED=0 GOFLAGS=-trimpath go install "$package" || return
  fi
  echo "$dir/bin/$1"
}

# conda_tool NAME links conda-forge's build of a program into bin/tools/path, which .ci/run puts on the PATH.
# Without micromamba, it accepts a program of that name that is already installed.
conda_tool() {
  local package what
  case $1 in
    helm) package=kubernetes-helm=4.2.0 what="Helm 3 or 4" ;;
    kubectl) package=kubernetes-client=1.34.3 what="kubectl 1.27 or later" ;;
    etcd) package=etcd=3.4.16 what="etcd 3" ;;
    kube-apiserver | kube-controller-manager | kube-scheduler) package=kubernetes-server=1.34.3 what="the Kubernetes server binaries" ;;
    docker-compose) package=docker-compose=5.5.1 what="Docker Compose 2 or later (the tests need no engine)" ;;
    mongod) package=mongodb=8.0.23 what="MongoDB 6 or later" ;;
    weed) package=seaweedfs=4.18 what="SeaweedFS" ;;
  esac
  local dir=$PWD/bin/tools/$1-${package#*=}
  if ! [ -x "$dir/bin/$1" ] && command -v micromamba >/dev/null; then
    echo "installing $package" >&2
    micromamba create -q -y -p "$dir" -c conda-forge "$package" >&2 || echo "micromamba could not install $package" >&2
  fi
  if [ -x "$dir/bin/$1" ]; then
    mkdir -p bin/tools/path && ln -sf "$dir/bin/$1" "bin/tools/path/$1"
  elif ! command -v "$1" >/dev/null && ! { [ "$1" = docker-compose ] && docker compose version >/dev/null 2>&1; }; then
    echo "$1 is missing: install $what, or install micromamba so that this script can fetch it" >&2
    return 1
  fi
}

# install_python makes bin/tools/python an environment with the library of the Python examples, a recent kafka-python,
# ruff and mypy. Debian's Paho is too old for the examples.
install_python() {
  local packages=($(<examples/python/requirements.txt) kafka-python==2.3.0 ruff==0.16.9 mypy==2.3.0) dir=$PWD/bin/tools/python
  [ "$(cat "$dir/installed" 2>/dev/null)" != "${packages[*]}" ] || return 0
  echo "installing ${packages[*]}" >&2
  rm -rf "$dir"
  if command -v micromamba >/dev/null; then
    micromamba create -q -y -p "$dir" -c conda-forge python=3.11 "${packages[@]}" >&2 || return
  else
    python3 -m venv "$dir" && "$dir/bin/pip" install -q "${packages[@]}" >&2 || return
  fi
  echo "${packages[*]}" >"$dir/installed"
}

# install_npm FOLDER installs what the folder's lock file says, unless npm has done so since that file changed.
install_npm() {
  if ! [ "$1/node_modules/.package-lock.json" -nt "$1/package-lock.json" ]; then
    echo "installing the npm packages of $1" >&2
    (cd "$1" && npm ci --no-audit --no-fund --ignore-scripts)
  fi
}
