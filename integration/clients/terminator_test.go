package clients

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// terminated is a node behind a proxy that terminates TLS, with an example configuration from deploy/proxy.
type terminated struct {
	*testing.T
	node             *harness.Node
	program, dir     string
	front, listening string // the addresses of the proxy, and of the node's listener for it
}

func newTerminated(t *testing.T, program, listenerKeys string) *terminated {
	harness.Long(t)
	path, err := exec.LookPath(program)
	if err != nil {
		path, err = exec.LookPath("/usr/sbin/" + program)
	}
	if err != nil {
		harness.Need(t, fmt.Errorf("this needs the Debian package %s: %w", program, err))
	}
	p := &terminated{T: t, program: path, dir: t.TempDir()}
	for _, addr := range []*string{&p.front, &p.listening} {
		port, err := harness.FreePort()
		p.check(err)
		*addr = fmt.Sprintf("127.0.0.1:%d", port)
	}
	listeners := fmt.Sprintf("listeners=[{name: proxied, addr: %q, trusted_proxies: [127.0.0.1], %s}]",
		p.listening, listenerKeys)
	p.node = harness.Start(t, harness.Options{Flags: []string{
		"--set", "settings.shards=1", "--set", "auth.chain=[{type: builtin}]", "--set", listeners,
	}}).Nodes[0]
	return p
}

func (p *terminated) check(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *terminated) save(name, text string) (path string) {
	path = filepath.Join(p.dir, name)
	p.check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (p *terminated) flotilla(args ...string) string {
	p.Helper()
	out, code := harness.Command(p, p.node, args...)
	if code != 0 {
		p.Fatalf("%q: exit code %d: %s", args, code, out)
	}
	return strings.TrimSpace(out)
}

// start runs the proxy until the test ends. Its last argument is the example, after the replacements.
func (p *terminated) start(example string, replace *strings.Replacer, args ...string) {
	text, err := os.ReadFile("../../deploy/proxy/" + example)
	p.check(err)
	cmd := exec.CommandContext(p.Context(), p.program, append(args, p.save(example, replace.Replace(string(text))))...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stdout = p.Output()
	cmd.Stderr = cmd.Stdout
	p.check(cmd.Start())
	p.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
	harness.Wait(p, harness.Patience, "the proxy to listen", func(ctx context.Context) error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", p.front)
		if err != nil {
			return err
		}
		return c.Close()
	})
}

// TestPSKThroughStunnel takes keys from a mosquitto psk_file into the cluster, and from there into stunnel.
func TestPSKThroughStunnel(t *testing.T) {
	t.Parallel()
	needMosquitto(t)
	p := newTerminated(t, "stunnel4", "proxy_protocol: v1")
	const imported, short = "00112233445566778899aabbccddeeff", "beef"
	p.flotilla("user", "import", "--psk", p.save("psk_file", "meter:"+imported+"\nweak:"+short+"\n"))
	generated := p.flotilla("user", "add", "pump", "--generate-psk")
	login := []string{"-u", "pump", "-P", p.flotilla("user", "set", "pump", "--generate")}
	secrets := p.save("psk.secrets", p.flotilla("user", "export", "--psk")+"\n")
	p.start("stunnel.conf", strings.NewReplacer("= 8884", "= "+p.front,
		"= 127.0.0.1:1885", "= "+p.listening, "/etc/stunnel/psk.secrets", secrets))

	// mosquitto_pub has no flag for the highest version of TLS, and --ciphers does not apply to TLS 1.3.
	tls12 := p.save("openssl.cnf", "openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n[c]\nMaxProtocol = TLSv1.2\n")
	for _, c := range []struct {
		name, identity, key, cipher string
		login                       []string
		accepted                    bool
	}{
		{"generated key", "pump", generated, "", login, true},
		{"imported key, with the password of another user", "meter", imported, "", login, true},
		{"CBC", "pump", generated, "PSK-AES128-CBC-SHA256", login, true},
		{"CCM_8", "pump", generated, "PSK-AES128-CCM8", login, true},
		{"no encryption", "pump", generated, "PSK-NULL-SHA256", login, false},
		{"wrong key", "pump", imported, "", login, false},
		{"key that the export left out", "weak", short, "", login, false},
		{"no password", "pump", generated, "", []string{"-u", "pump"}, false},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
		cmd := exec.CommandContext(ctx, "mosquitto_pub", append(harness.HostPort(t, p.front), c.login...)...)
		cmd.Args = append(cmd.Args, "--psk-identity", c.identity, "--psk", c.key, "-q", "1", "-t", "a", "-m", "b")
		if c.cipher == "" {
			cmd.Args = append(cmd.Args, "--tls-version", "tlsv1.3")
		} else {
			cmd.Args = append(cmd.Args, "--ciphers", c.cipher+":@SECLEVEL=0")
			cmd.Env = append(os.Environ(), "OPENSSL_CONF="+tls12)
		}
		out, err := cmd.CombinedOutput()
		if cancel(); (err == nil) != c.accepted {
			t.Errorf("%s: %v: %s", c.name, err, out)
		}
	}
}

// selfSigned returns a client certificate with a common name, and its PEM. It is its own CA.
func (p *terminated) selfSigned(name, organization string) (tls.Certificate, string) {
	c := testkit.Issue(p, &x509.Certificate{Subject: pkix.Name{CommonName: name, Organization: []string{organization}}}, nil)
	return c.TLS(), string(c.PEM())
}

func TestProxyIdentityThroughHAProxy(t *testing.T) {
	t.Parallel()
	p := newTerminated(t, "haproxy", "proxy_protocol: v2, proxy_identity: true")
	p.flotilla("user", "add", "pump", "--generate")
	password := p.flotilla("user", "add", "ann", "--generate")
	broker, roots := filepath.Join(p.dir, "broker.pem"), x509.NewCertPool()
	roots.AddCert(harness.WriteCertificate(t, filepath.Join(p.dir, "ca.pem"), broker, broker+".key"))
	pump, pumpPEM := p.selfSigned("pump", "plant")
	stranger, strangerPEM := p.selfSigned("stranger", "plant")
	unverified, _ := p.selfSigned("pump", "elsewhere")
	p.save("devices-ca.pem", pumpPEM+strangerPEM)
	// With the errors ignored, HAProxy also forwards the names of certificates that it could not verify.
	p.start("haproxy-identity.cfg", strings.NewReplacer("bind :8883", "bind "+p.front, "n1 127.0.0.1:1886", "n1 "+p.listening,
		"/etc/haproxy", p.dir, "verify optional", "verify optional ca-ignore-err all crt-ignore-err all"), "-db", "-f")

	dial := func(id string, certificate tls.Certificate, user, password string) (*mqttc.Client, error) {
		conf := &tls.Config{RootCAs: roots, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &certificate, nil
		}}
		c, err := mqttc.Dial(t.Context(), mqttc.Options{
			URL: "mqtts://" + p.front, TLS: conf, ClientID: id, Username: user, Password: []byte(password),
		})
		if err == nil {
			t.Cleanup(func() { _ = c.Close() })
		}
		return c, err
	}
	device, err := dial("by-certificate", pump, "ann", "wrong")
	p.check(err)
	_, err = dial("by-password", tls.Certificate{}, "ann", password)
	p.check(err)
	for id, user := range map[string]string{"by-certificate": "pump", "by-password": "ann"} {
		if out := p.flotilla("client", "show", id, "-o", "json"); !strings.Contains(out, `"username": "`+user+`"`) {
			t.Errorf("%s is not %s: %s", id, user, out)
		}
	}
	for id, certificate := range map[string]tls.Certificate{"no-user": stranger, "unverified": unverified, "none": {}} {
		_, err := dial(id, certificate, "pump", "wrong")
		if _, refused := errors.AsType[*mqttc.RefusedError](err); !refused {
			t.Errorf("%s: %v", id, err)
		}
	}
	p.flotilla("user", "set", "pump", "--disable", "-y")
	harness.Wait(t, harness.Patience, "the end of the disabled user's connection", func(context.Context) error {
		if device.Err() == nil {
			return errors.New("it is open")
		}
		return nil
	})
}
