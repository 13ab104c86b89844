# Sourced by .ci/run: decides which of the slow parts run. A part runs in its turn. It also runs if it has not passed on
# this machine with the present content of its files, as long as the run has time for it.

# A part starts out of turn only in these first minutes of a run. With an empty cache, all of them would take hours.
spare_minutes=${FLOTILLA_CHECK_MINUTES:-50}

# All but the first are suites in integration. The last two share their turns with the first two.
parts=(cross kafka connect clients dashboard examples install migrate docs released failover recovery)

# files_of PART prints the files and folders that count as the code of a part.
files_of() {
  echo go.mod go.sum Makefile .ci
  case $1 in
    cross)
      echo deploy/dist.sh
      git grep --untracked -lE '^//go:build|"(syscall|unsafe|golang.org/x/sys/.*)"$' -- '*.go' ':!*_test.go'
      git ls-files --cached --others --exclude-standard '*_'{linux,darwin,windows,amd64,arm,arm64}.go ;;
    connect) echo integration/{connect,harness} cmd/flotilla-connect internal/{connect,protocol/mqttc} deploy/{connect,grafana,prometheus} ;;
    kafka) echo integration/{kafka,harness} cluster/internal/{gateway/kafka*,group/stream} ;;
    clients) echo integration/{clients,harness} session transport internal/protocol ;;
    dashboard) echo integration/{dashboard,harness} api ;;
    examples) echo integration/{examples,harness} examples ;;
    install) echo integration/{install,harness} deploy Dockerfile cmd/flotilla/internal/config ;;
    migrate) echo integration/{migrate,harness} cmd/flotilla/internal/migrate cluster/internal/gateway/publish ;;
    docs) echo integration/{docs,harness} README.md docs cmd api ;;
    released) echo integration/{released,harness} raftfsm cluster/{offline,internal/{local,control}} internal/journal ;;
    failover) echo integration/{failover,harness,checker,traffic} raftfsm cluster session transport router internal/lib ;;
    recovery) echo integration/{recovery,harness} raftfsm cluster api cmd/flotilla internal/lib ;;
  esac
}

# stamp_of PART prints the file whose existence says that the part has passed with its present code.
stamp_of() {
  local sum
  sum=$(git ls-files -z --cached --others --exclude-standard -- $(files_of "$1") | sort -z |
    { xargs -0 sha256sum 2>&1 || true; } | sha256sum) # the error for a deleted file changes the sum too
  echo "$cache/passed/$1-${sum%% *}"
}

# choose_parts [all] sorts the parts into those that must run and those that run if there is time, and prints why.
declare -A stamps
required=() optional=()
choose_parts() {
  local i part
  for i in "${!parts[@]}"; do
    part=${parts[i]}
    stamps[$part]=$(stamp_of "$part")
    if [ "${1:-}" = all ] || ((i % 10 == FLOTILLA_ROTATION % 10)); then
      required+=("$part")
      echo "included: $part, because it has its turn"
    elif ! [ -e "${stamps[$part]}" ]; then
      optional=("$part" "${optional[@]}") # the suites of the broker's own guarantees go first
      echo "included if there is time: $part, because its present code has not passed on this machine"
    else
      echo "left out: $part, whose present code has passed before; make check-all includes it"
    fi
  done
}

run_part() {
  rm -f "${stamps[$1]}" # a part that fails must run again
  if [ "$1" = cross ]; then step cross env GOGC=400 make cross; else step "$1" .ci/tests test "$1"; fi
  ! passed "$1" || { mkdir -p "$cache/passed" && touch "${stamps[$1]}"; }
}

run_parts() {
  local part
  for part in "${required[@]}"; do run_part "$part"; done
  for part in "${optional[@]}"; do
    if ((SECONDS < 60 * spare_minutes)); then
      run_part "$part"
    else
      echo "left out: $part, because the run has taken $spare_minutes minutes; the next run tries it again" >>"$logs/parts"
    fi
  done
}
