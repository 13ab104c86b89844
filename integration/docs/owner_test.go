package docs

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// ownerSteps use two nodes, so that the survivor has everything that was acknowledged.
const ownerSteps = `
chmod 755 . ..; cp "$BINARY" flotilla
export FLOTILLA_DRAIN_LB_DELAY=0s
node() {
  exec setpriv --reuid ${2:-65532} --regid ${2:-65532} --clear-groups ./flotilla start --node-id n$1 --data-dir d$1 \
    --mqtt-addr 127.0.0.1:188$1 --cluster-addr 127.0.0.1:740$1 --admin-addr 127.0.0.1:808$1 \
    --bootstrap-expect 2 --join 127.0.0.1:7400,127.0.0.1:7401 --set settings.shards=1
}
fails() { code=0; ("${@:3}") >said 2>&1 || code=$?; tail -n 3 said; [ $code = $1 ] && grep -q "$2" said; }
contents() { find $1 -type f -exec cksum {} + | sort; }
for i in 0 1; do install -d -o 65532 -g 65532 -m 750 d$i; node $i 2>log$i & done
./flotilla cluster health --wait 60s
./flotilla pub -b mqtt://127.0.0.1:1880 -t state -m kept -q 1 -r
kill -KILL $(jobs -p); wait

./flotilla inspect state --data-dir d0 >/dev/null
[ -z "$(find d0 ! -user 65532)" ]
touch outside; ln -s ../outside d0/symbolic; ln outside d0/hard
./flotilla cluster recover --data-dir d0 --yes-i-lose-data
[ -O outside ]; rm d0/symbolic d0/hard
[ -z "$(find d0 ! -user 65532 -o ! -group 65532)" ]

# Another user is refused, even with permission to write.
chmod -R a+rwX d1; before=$(contents d1)
fails 1 'nothing was changed' setpriv --reuid 65531 --regid 65531 --clear-groups \
  ./flotilla cluster recover --data-dir d1 --yes-i-lose-data
[ "$before" = "$(contents d1)" ]

for path in d0/{node.json,recoveries.json,LOCK,log,state} $(find d0 -name '*.db'); do
  chown root: $path; chmod o= $path
  case $path in *.json | */LOCK) want=1 ;; *) want=10 ;; esac # 10 is a storage failure
  fails $want 'chown -R' node 0
  if grep -E 'corrupt|in use|new (data )?directory' said; then exit 1; fi
  chown 65532:65532 $path
done

# A node that root runs still opens root's files. It creates none, even if it is killed, and hands them over at a stop.
chown root: d0/LOCK; chmod 600 d0/LOCK
for step in KILL:d0/LOCK TERM:; do
  node 0 0 2>log0 &
  until ./flotilla check ready -q; do kill -0 $!; sleep 0.1; done
  kill -${step%:*} $!; wait
  [ "$(find d0 ! -user 65532 -o ! -group 65532)" = "${step#*:}" ]
done
node 0 2>log0 &
until ./flotilla check ready -q; do kill -0 $!; sleep 0.1; done
[ "$(./flotilla sub -b mqtt://127.0.0.1:1880 -t state -C 1 -W 30)" = kept ]
`

// TestOfflineCommandsKeepTheOwner recovers the directory of a service user as root. It also checks that a node
// reports a file that it may not open as a permission error, and not as a lost disk.
func TestOfflineCommandsKeepTheOwner(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	if _, err := exec.LookPath("setpriv"); err != nil || os.Getuid() != 0 {
		harness.Need(t, errors.New("switching users needs root and setpriv"))
	}
	script := filepath.Join(t.TempDir(), "owner.sh")
	if err := os.WriteFile(script, []byte(portMover(t)(pageStart+ownerSteps)), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := runScript(t, script, "BINARY="+harness.Binary(t)); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
