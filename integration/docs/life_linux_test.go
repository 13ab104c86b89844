package docs

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

// life is a lab with a fleet behind HAProxy on ops.
type life struct {
	*lab
	t     *testing.T
	fleet *fleet
}

// on runs a command on a machine, and returns its output.
func (l *life) on(machine, format string, args ...any) string {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), 4*time.Minute)
	defer cancel()
	command := fmt.Sprintf(format, args...)
	out, err := l.shell(ctx, machine, "set -e\n"+command)
	if err != nil {
		l.t.Fatalf("%s# %s: %v\n%s", machine, command, err, out)
	}
	return strings.TrimSpace(out)
}

// step runs a part of the life, and waits until all devices are served again. A planned one must publish no will.
func (l *life) step(name string, planned bool, run func()) {
	l.t.Helper()
	began, before := time.Now(), l.fleet.wills.Load()
	run()
	l.fleet.settle(l.t)
	wills := l.fleet.wills.Load() - before
	l.t.Logf("%s: %s, %d wills", name, time.Since(began).Round(time.Second), wills)
	if planned && wills != 0 {
		l.t.Errorf("%s has published %d wills", name, wills)
	}
}

// add joins servers with a token from a member.
func (l *life) add(member string, servers ...string) {
	l.t.Helper()
	l.on(member, "flotilla cluster token create --command --uses %d", len(servers))
	for _, n := range servers {
		l.on(n, "flotilla join TOKEN")
	}
	for _, n := range servers {
		l.on(member, "until flotilla node ls | grep -q '^%s *ready'; do sleep 1; done", n)
	}
	l.on(member, "until flotilla node safe-to-stop %s; do sleep 1; done", member)
}

// serial returns the serial number of the certificate that a server presents to MQTT clients.
func (l *life) serial(n string) string {
	return l.on(n, "openssl s_client -connect 127.0.0.1:8883 </dev/null 2>/dev/null | openssl x509 -noout -serial")
}

// startProxy runs the shipped haproxy.cfg with the addresses of eight servers.
func (l *life) startProxy() {
	shipped, err := os.ReadFile("../../deploy/proxy/haproxy.cfg")
	if err != nil {
		l.t.Fatal(err)
	}
	server := regexp.MustCompile(`(?m)^ +server n\d n\d.example.net(.*)\n`)
	config := server.ReplaceAllString(string(shipped), "")
	for i := 1; i <= 8; i++ {
		config += fmt.Sprintf("    server n%d 192.0.2.%d%s\n", i, 10+i, server.FindSubmatch(shipped)[1])
	}
	l.on("ops", "cat > haproxy.cfg <<'EOF'\n%sEOF\nssh n1 cat /var/lib/flotilla/ca/server-ca.pem > /etc/haproxy/server-ca.pem\n"+
		"haproxy -D -n 4000 -f haproxy.cfg -p /run/pid", config) // the lab ends the process in /run/pid
}

// TestClusterLife takes a cluster from the package through its life with the manual's commands, under 1,000 devices. No
// acknowledged message may be lost, and no planned step may publish a will.
func TestClusterLife(t *testing.T) {
	l := &life{lab: newLab(t, 8), t: t}
	const create = "flotilla init --name mqtt.example.net --trusted-proxy 192.0.2.10"
	l.on("n1", create)
	l.add("n1", "n2", "n3")
	password := l.on("n1", "flotilla user add ann --generate")
	l.on("n1", `flotilla acl add '{allow: all, users: [ann], topics: ["fleet/#"]}' --yes`)
	l.on("n1", "flotilla settings set mqtt.will_grace 60s")
	l.startProxy()
	l.fleet = startFleet(t, l.prefix+"ops", l.on("ops", "cat /etc/haproxy/server-ca.pem"), password)
	last := []string{"n4", "n5", "n6", "n7", "n8"}

	l.step("create", true, func() {})
	l.step("grow to five", true, func() {
		l.add("n1", "n4", "n5")
		l.on("n4", "flotilla client rebalance --yes --wait")
	})
	for i := 1; i <= 3; i++ {
		l.step(fmt.Sprint("replace n", i), true, func() {
			l.add("n4", fmt.Sprint("n", i+5))
			l.on("n4", "until flotilla node replace n%d --with n%d -y --wait; do sleep 2; done", i, i+5)
			l.on(fmt.Sprint("n", i), "while [ -e /var/lib/flotilla/ca/ca.key ]; do sleep 1; done")
		})
	}
	l.step("crash all", false, func() {
		l.on("ops", "for n in n4 n5 n6 n7 n8; do ssh $n crash & done; wait; for n in n4 n5 n6 n7 n8; do ssh $n systemctl start --no-block flotilla; done")
		l.on("n4", "until flotilla cluster health --wait 90s; do sleep 1; done")
	})
	l.step("renew the certificates, and restart each", true, func() { l.renewAndRestart(last) })
	l.step("freeze one", false, func() {
		l.on("n5", "kill -STOP $(cat /run/pid)")
		l.fleet.settle(t)
		l.on("n5", "kill -CONT $(cat /run/pid)")
		l.on("n4", "flotilla cluster health --wait 120s")
	})
	l.step("shrink", true, func() {
		l.on("n4", "for n in n7 n8; do until flotilla node remove $n -y --wait; do sleep 2; done; done")
	})
	l.restore(create)
}

func (l *life) renewAndRestart(servers []string) {
	// A running node notices within a minute that a certificate is due.
	old := l.serial("n4")
	l.on("n4", "rm /var/lib/flotilla/ca/server.pem")
	for end := time.Now().Add(90 * time.Second); l.serial("n4") == old; time.Sleep(time.Second) {
		if time.Now().After(end) {
			l.t.Fatal("n4 has not renewed its server certificate")
		}
	}
	for _, n := range servers {
		l.on(n, `sed -i 's/^ca:$/ca:\n  validity: 60d/' /etc/flotilla/flotilla.yaml`)
		l.on(n, "flotilla node maintenance begin %s --wait 3m && systemctl restart flotilla", n)
		l.on(n, "for f in node server; do if openssl x509 -in /var/lib/flotilla/ca/$f.pem -checkend $((61 * 86400)); then exit 1; fi; done")
	}
	l.fleet.settle(l.t)
	l.on("n4", "flotilla client rebalance --yes --wait")
}

// restore takes a backup while messages wait for the subscriber, which must get them from a new cluster.
func (l *life) restore(create string) {
	l.fleet.listen(false)
	time.Sleep(2 * publishEvery)
	l.fleet.stopDevices()
	if l.fleet.missing() == 0 {
		l.t.Fatal("no message waits in the backup")
	}
	l.on("n4", "flotilla cluster backup last.backup; cp /var/lib/flotilla/ca/server-ca.* .")
	for _, n := range []string{"n4", "n5", "n6"} {
		l.on(n, "crash; rm -r /etc/flotilla/flotilla.yaml /var/lib/flotilla/*")
	}
	l.on("n4", "install -d -m 700 /var/lib/flotilla/ca && cp server-ca.* /var/lib/flotilla/ca/ && %s", create)
	l.add("n4", "n5", "n6")
	l.on("n4", "flotilla cluster restore last.backup --yes --wait")
	l.fleet.listen(true)
	l.fleet.awaitMessages(l.t)
}
