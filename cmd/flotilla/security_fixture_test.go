package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	jose "github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/server"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

const bootstrapSecret = "the first key"

// fixture is a working directory with certificates and other files, and a server that is both an identity
// provider and a login service. All certificates and tokens share one key.
type fixture struct {
	t      *testing.T
	key    *rsa.PrivateKey
	certs  map[string]*x509.Certificate
	server *httptest.Server
	// outage fails the login service, and retired withdraws the issuer's key.
	outage, retired atomic.Bool
}

func orPanic[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newFixture(t *testing.T) *fixture {
	t.Chdir(t.TempDir())
	f := &fixture{t: t, key: orPanic(rsa.GenerateKey(rand.Reader, 2048)), certs: map[string]*x509.Certificate{}}
	f.savePEM("key.pem", "PRIVATE KEY", orPanic(x509.MarshalPKCS8PrivateKey(f.key)))
	for _, ca := range []string{"ca", "acme-ca", "beta-ca"} {
		f.issue(ca, ca)
	}
	for name, ca := range map[string]string{
		"broker": "ca", "other-broker": "ca", "pump": "ca", "stolen": "ca", "acme-1": "acme-ca", "acme-stolen": "acme-ca",
		"beta-1": "beta-ca", "sub-ca": "ca",
	} {
		f.issue(name, ca)
	}
	f.saveCRL("sub.crl", "sub-ca", "stolen", time.Hour)
	f.saveCRL("ca.crl", "ca", "stolen", time.Hour)
	f.saveCRL("acme.crl", "acme-ca", "acme-stolen", time.Hour)
	f.saveCRL("expired.crl", "ca", "stolen", -time.Minute)
	ca := string(orPanic(os.ReadFile("ca.pem")))
	f.save("ca-copy.pem", ca)
	f.save("bundle.pem", ca+string(orPanic(os.ReadFile("beta-ca.pem"))))
	f.save("users", "ann:"+orPanic(auth.Hash([]byte("right"), 0))+"\n")
	f.save("acl.yaml", "rules: [{deny: all, topics: [secret]}, {deny: all, groups: [/guests], topics: [plant]}]")
	f.save("authorization", "Bearer sesame\n")
	f.save("bootstrap", fmt.Sprintf("%s%x", server.HashPrefix, sha256.Sum256([]byte(bootstrapSecret))))
	f.server = httptest.NewTLSServer(http.HandlerFunc(f.serve))
	t.Cleanup(f.server.Close)
	f.savePEM("service-ca.pem", "CERTIFICATE", f.server.Certificate().Raw)
	return f
}

func (f *fixture) save(name, text string) {
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) savePEM(name, kind string, der []byte) {
	f.save(name, string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
}

func (f *fixture) issue(name, ca string) {
	c := &x509.Certificate{
		SerialNumber: big.NewInt(int64(len(f.certs) + 1)), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		Subject:  pkix.Name{CommonName: name, Organization: []string{"beta"}, OrganizationalUnit: []string{"flotilla-admin"}},
		DNSNames: []string{name + ".plant"},
	}
	if name == ca || strings.HasSuffix(name, "-ca") {
		c.IsCA, c.BasicConstraintsValid, c.KeyUsage = true, true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	}
	der := orPanic(x509.CreateCertificate(rand.Reader, c, cmp.Or(f.certs[ca], c), f.key.Public(), f.key))
	f.certs[name] = orPanic(x509.ParseCertificate(der))
	f.savePEM(name+".pem", "CERTIFICATE", der)
}

// chain returns the certificates with these names as the verified chain of a client.
func (f *fixture) chain(names ...string) [][]*x509.Certificate {
	var chain []*x509.Certificate
	for _, name := range names {
		chain = append(chain, f.certs[name])
	}
	return [][]*x509.Certificate{chain}
}

func (f *fixture) saveCRL(name, ca, revoked string, life time.Duration) {
	f.savePEM(name, "X509 CRL", orPanic(x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
		Number: big.NewInt(1), ThisUpdate: time.Now().Add(-time.Hour), NextUpdate: time.Now().Add(life),
		RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: f.certs[revoked].SerialNumber, RevocationTime: time.Now()}},
	}, f.certs[ca], f.key)))
}

// clientTLS trusts the server certificate with one name, and presents a client certificate unless that is "".
func (f *fixture) clientTLS(server, client string) *tls.Config {
	conf := &tls.Config{ServerName: server + ".plant", RootCAs: x509.NewCertPool()}
	conf.RootCAs.AddCert(f.certs["ca"])
	if client != "" { // also if the server names other CAs
		conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &tls.Certificate{Certificate: [][]byte{f.certs[client].Raw}, PrivateKey: f.key}, nil
		}
	}
	return conf
}

func (f *fixture) token(algorithm jose.SignatureAlgorithm, changes map[string]any) string {
	claims := map[string]any{"iss": "idp", "aud": "web", "sub": "1", "name": "ann", "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(claims, changes)
	signer := orPanic(jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: f.key}, nil))
	return orPanic(jwt.Signed(signer).Claims(claims).Serialize())
}

func (f *fixture) serve(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "/.well-known/openid-configuration":
		_ = json.NewEncoder(w).Encode(map[string]string{"issuer": f.server.URL, "jwks_uri": f.server.URL + "/keys"})
	case r.URL.Path == "/keys" && f.retired.Load():
		_, _ = io.WriteString(w, `{"keys": []}`)
	case r.URL.Path == "/keys":
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: f.key.Public()}}})
	case f.outage.Load():
		w.WriteHeader(http.StatusBadGateway)
	case r.Method != http.MethodGet || r.Header.Get("Authorization") != "Bearer sesame" || r.Header.Get("X-Port") != "mqtt" &&
		r.Header.Get("X-Port") != "acme" || r.FormValue("p") != "served":
		w.WriteHeader(http.StatusForbidden)
	}
}

// load saves a configuration, in which SERVER stands for the URL of the fixture's server.
func (f *fixture) load(text string) string {
	f.save("node.yaml", strings.ReplaceAll(text, "SERVER", f.server.URL))
	return "node.yaml"
}

// testNode is flotilla start in this process.
type testNode struct {
	*fixture
	mu  sync.Mutex
	log bytes.Buffer
}

func (n *testNode) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.log.Write(p)
}

// start runs a node whose admin port needs no key, even with auth.chain.
func (f *fixture) start(t *testing.T, text string) *testNode {
	return f.startWith(t, text, "--set", "admin.allow_anonymous=true")
}

func (f *fixture) startWith(t *testing.T, text string, flags ...string) *testNode {
	n := &testNode{fixture: f}
	ctx, stop := context.WithCancel(context.Background())
	args := []string{
		"flotilla", "start", "--config", f.load(text), "--data-dir", t.TempDir(), "--log-format", "json",
		"--mqtt-addr", "127.0.0.1:0", "--cluster-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0",
		"--set", "settings.shards=1", "--set", "drain.lb_delay=0s", "--set", "limits.disk_free_min=1MiB",
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		code := run(ctx, append(args, flags...), nil, io.Discard, n)
		_, _ = fmt.Fprintln(n, "server.ready will not come: exit code", code)
	}()
	t.Cleanup(func() { stop(); <-done })
	if line := n.logged(t, "server.ready"); !json.Valid([]byte(line)) {
		t.Fatal(n.log.String())
	}
	return n
}

// logged waits for a line of the log that contains all texts.
func (n *testNode) logged(t *testing.T, texts ...string) (found string) {
	t.Helper()
	clustertest.WaitFor(t, time.Minute, fmt.Sprintf("a line with %q", texts), func() string {
		n.mu.Lock()
		defer n.mu.Unlock()
	lines:
		for found = range strings.Lines(n.log.String()) {
			for _, text := range texts {
				if !strings.Contains(found, text) {
					continue lines
				}
			}
			return ""
		}
		return "the log ends with " + n.log.String()[max(0, n.log.Len()-1500):]
	})
	return found
}

func (n *testNode) addr(t *testing.T, listener string) string {
	var line struct{ Addr string }
	if err := json.Unmarshal([]byte(n.logged(t, "listener.up", `"listener":"`+listener+`"`)), &line); err != nil {
		t.Fatal(err)
	}
	return line.Addr
}

// command runs a command against the node, and returns what it prints and its exit code.
func (n *testNode) command(t *testing.T, stdin string, args ...string) (string, int) {
	var out bytes.Buffer
	args = append(append([]string{"flotilla"}, args...), "--endpoint", "http://"+n.addr(t, "admin"))
	code := run(t.Context(), args, strings.NewReader(stdin), &out, &out)
	return out.String(), code
}

func (n *testNode) do(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	out, code := n.command(t, stdin, args...)
	if code != exitOK {
		t.Fatalf("%q: exit code %d: %s", args, code, out)
	}
	return out
}

// dialAs connects, and sends a PROXY header if it is not "".
func dialAs(header string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err == nil {
			_, err = io.WriteString(c, header)
		}
		return c, err
	}
}
