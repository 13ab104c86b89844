package clients

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

const dtlsKey = "000102030405060708090a0b0c0d0e0f"

// TestDTLSClients sends MQTT-SN through OpenSSL and GnuTLS. With a key, each client is restricted to
// PSK_WITH_AES_128_CCM_8, as many small devices are.
func TestDTLSClients(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	for _, tool := range []string{"openssl", "gnutls-cli"} { // Debian: openssl, gnutls-bin
		_, err := exec.LookPath(tool)
		harness.Need(t, err)
	}
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	node, ports := startDTLSNode(t, file)
	keys, certs := ports["keys"], ports["certs"]
	openssl := func(port string, args ...string) []string {
		return append([]string{"openssl", "s_client", "-dtls1_2", "-quiet", "-connect", "127.0.0.1:" + port}, args...)
	}
	gnutls := func(port string, args ...string) []string {
		return append(append([]string{"gnutls-cli", "--udp", "--logfile", "/dev/stderr", "--port", port}, args...), "127.0.0.1")
	}
	var checks []clientCheck
	for _, c := range []struct {
		id, user string
		command  []string
	}{
		// OpenSSL 3.2 and later allow the short tag of CCM_8 only at security level 0.
		{"openssl-psk", "pump-7", openssl(keys, "-cipher", "PSK-AES128-CCM8:@SECLEVEL=0", "-psk_identity", "pump-7", "-psk", dtlsKey)},
		{"gnutls-psk", "pump-7", gnutls(keys, "--pskusername", "pump-7", "--pskkey", dtlsKey,
			"--priority", "NONE:+VERS-DTLS1.2:+PSK:+AES-128-CCM-8:+AEAD:+SIGN-ALL:+COMP-NULL")},
		// The small MTU makes both clients fragment their flights.
		{"openssl-cert", "valve-3", openssl(certs, "-mtu", "256", "-CAfile", file("ca.pem"), "-verify_return_error",
			"-verify_ip", "127.0.0.1", "-cert", file("device.pem"), "-key", file("device.key"))},
		{"gnutls-cert", "valve-3", gnutls(certs, "--mtu", "256", "--x509cafile", file("ca.pem"),
			"--x509certfile", file("device.pem"), "--x509keyfile", file("device.key"))},
	} {
		checks = append(checks, clientCheck{c.id, func(t *testing.T) {
			publishOverDTLS(t, c.id, c.command)
			if out, code := harness.Command(t, node, "session", "show", c.id); code != 0 || !strings.Contains(out, c.user) {
				t.Errorf("the session does not belong to %s:\n%s", c.user, out)
			}
		}})
	}
	atOnce(t, checks)
}

// startDTLSNode starts a node with the listeners "keys" and "certs", and returns their ports.
func startDTLSNode(t *testing.T, file func(string) string) (*harness.Node, map[string]string) {
	t.Helper()
	harness.WriteCertificate(t, file("ca.pem"), file("server.pem"), file("server.key"))
	selfSign := exec.CommandContext(t.Context(), "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
		"-nodes", "-subj", "/CN=valve-3", "-days", "30", "-keyout", file("device.key"), "-out", file("device.pem"))
	if out, err := selfSign.CombinedOutput(); err != nil {
		t.Fatalf("openssl req: %v\n%s", err, out)
	}
	config := fmt.Sprintf(`
listeners:
  - {name: keys, addr: "127.0.0.1:0", protocol: mqtt-sn, psk: user}
  - name: certs
    addr: 127.0.0.1:0
    protocol: mqtt-sn
    tls: {cert: %q, key: %q, client_auth: require, client_ca: %q}
auth:
  chain: [{type: certificate}, {type: builtin}]
`, file("server.pem"), file("server.key"), file("device.pem"))
	for name, text := range map[string]string{"flotilla.yaml": config, "pump-7.psk": dtlsKey} {
		if err := os.WriteFile(file(name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	node := harness.Start(t, harness.Options{FreePorts: true, Flags: []string{"--config", file("flotilla.yaml")}}).Nodes[0]
	harness.MustCommand(t, node, "user", "add", "pump-7", "--psk-file", file("pump-7.psk"))
	ports := map[string]string{}
	for _, e := range node.Events("listener.up") {
		if _, port, err := net.SplitHostPort(e.String("addr")); err == nil {
			ports[e.String("listener")] = port
		}
	}
	return node, ports
}

// publishOverDTLS connects, subscribes, and receives its own message, through a command that copies its input
// to DTLS records and those to its output. The packets are written out, so they do not depend on our codec.
func publishOverDTLS(t *testing.T, clientID string, command []string) {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var log harness.Output
	cmd.Stderr = &log
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if inErr != nil || outErr != nil {
		t.Fatal(inErr, outErr)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		cancel()
		_ = cmd.Wait() // it was killed
	}()
	packet := func(body string) []byte { return append([]byte{byte(len(body) + 1)}, body...) }
	topic := clientID[:1] + clientID[len(clientID)-1:] // a short topic name of its own
	for _, step := range []struct{ name, send, want string }{
		{"CONNECT", "\x04\x00\x01\x00\x3c" + clientID, "\x05\x00"},
		{"PUBLISH at QoS 1", "\x0c\x22zz\x00\x01stored", "\x0dzz\x00\x01\x00"},
		{"SUBSCRIBE", "\x12\x02\x00\x02" + topic, "\x13\x00\x00\x00\x00\x02\x00"},
		{"PUBLISH at QoS 0", "\x0c\x02" + topic + "\x00\x00hello", "\x0c\x02" + topic + "\x00\x00hello"},
	} {
		want := packet(step.want)
		got := make([]byte, len(want))
		_, err := in.Write(packet(step.send))
		if err == nil {
			_, err = io.ReadFull(out, got)
		}
		if err != nil || !bytes.Equal(got, want) {
			t.Fatalf("the answer to %s is %x, want %x: %v\n%s", step.name, got, want, err, log.String())
		}
	}
}
