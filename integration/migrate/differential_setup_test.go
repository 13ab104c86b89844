package migrate

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The listeners of both brokers.
const (
	passwordListener = iota
	anonymousListener
	userAsIDListener
	listenerCount
)

// randomACL returns an acl_file. The first level of every topic is the round, which keeps rounds apart.
func (d *differential) randomACL() string {
	var b strings.Builder
	lines := func(kind string, n int, filter func() string) {
		for range n {
			fmt.Fprintf(&b, "%s %s +/%s\n", kind, oneOf(d.random, "read", "write", "readwrite", "", "", "deny"), filter())
		}
	}
	lines("topic", 3, d.randomFilter)
	for _, user := range []string{"ann", "bob", "cy"} {
		fmt.Fprintf(&b, "user %s\n", user)
		lines("topic", 5, d.randomFilter)
	}
	lines("pattern", 4, func() string {
		return oneOf(d.random, "a/", "b/", "+/") + oneOf(d.random, "%u", "%c", "%u/#", "%c/#", "x")
	})
	return b.String() + "pattern write $own/%c\nuser ops\ntopic #\n"
}

// writeConf writes a mosquitto.conf with new ports.
func (d *differential) writeConf() (ports [listenerCount]int) {
	d.writeFile("mosquitto.conf", "per_listener_settings true\nuser root\nset_tcp_nodelay true\ninclude_dir conf.d\n")
	for i, option := range []string{"", "allow_anonymous true", "use_username_as_clientid true"} {
		var err error
		if ports[i], err = harness.FreePort(); err != nil {
			d.t.Fatal(err)
		}
		d.writeFile(fmt.Sprintf("conf.d/%d.conf", i), fmt.Sprintf("listener %d 127.0.0.1\npassword_file passwd\nacl_file acl\n%s\n", ports[i], option))
	}
	return ports
}

func (d *differential) writeFile(name, text string) {
	path := filepath.Join(d.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		d.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		d.t.Fatal(err)
	}
}

func (d *differential) run(program string, args ...string) string {
	cmd := exec.CommandContext(d.t.Context(), program, args...)
	cmd.Dir = d.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		d.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

func (d *differential) startOriginal() {
	program, err := exec.LookPath("mosquitto")
	if err != nil {
		program, err = exec.LookPath("/usr/sbin/mosquitto")
	}
	harness.Need(d.t, err)
	acl := d.randomACL()
	d.t.Logf("acl_file:\n%s", acl)
	d.writeFile("acl", acl)
	d.writeFile("passwd", "ann:secret\nbob:secret\ncy:secret\ndee:secret\nops:secret\n")
	d.run("mosquitto_passwd", "-U", "passwd")
	d.originalPorts = d.writeConf()
	cmd := exec.CommandContext(d.t.Context(), program, "-c", "mosquitto.conf")
	cmd.Dir, cmd.SysProcAttr = d.dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { _ = cmd.Wait() })
	harness.Wait(d.t, replyTimeout, "Mosquitto to listen", func(context.Context) error {
		conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", d.originalPorts[listenerCount-1]))
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// startMigrated converts the configuration, and follows the steps that the command prints.
func (d *differential) startMigrated() {
	d.migratedPorts = d.writeConf()
	out := d.run(harness.Binary(d.t), "migrate", "mosquitto", "mosquitto.conf")
	node := harness.Start(d.t, harness.Options{Flags: []string{"--config", filepath.Join(d.dir, "migrated", "flotilla.yaml")}}).Nodes[0]

	early := dialWire(d.t, d.migratedPorts[anonymousListener], mqtt.V5)
	early.request(&mqtt.Connect{ClientID: "early", CleanStart: true})
	if got := early.request(&mqtt.Publish{QoS: 1, PacketID: 1, Topic: []byte("early")}); got != "ACK 87" {
		d.t.Fatalf("before the rules are applied, a publish gets %s, want a denial", got)
	}
	followSteps(d.t, d.dir, node, out)
}

// followSteps runs the commands that a conversion in dir has printed, except the start and the import of mosquitto.db.
func followSteps(t *testing.T, dir string, n *harness.Node, report string) {
	t.Helper()
	for line := range strings.Lines(report) {
		step, ok := strings.CutPrefix(line, "  flotilla ")
		script := `"$0" ` + strings.TrimSpace(step) + ` -e "$1"`
		if local, isLocal := strings.CutPrefix(line, "  FLOTILLA_DATA_DIR=flotilla-data flotilla "); isLocal {
			script = `FLOTILLA_DATA_DIR="$2" "$0" ` + local
		} else if !ok || strings.HasPrefix(step, "start") || strings.HasPrefix(step, "migrate") {
			continue
		}
		cmd := exec.CommandContext(t.Context(), "sh", "-c", script, harness.Binary(t), "http://"+n.AdminAddr(), n.DataDir)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, out)
		}
	}
	if info, err := os.Stat(filepath.Join(dir, "migrated", "admin.key")); err != nil || info.Size() == 0 || info.Mode().Perm() != 0o600 {
		t.Fatalf("the API key is missing, or others can read it: %v, %v", info, err)
	}
}
