package security

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// deviceCA signs the certificates of devices and of the broker, and lists of revoked ones.
type deviceCA struct {
	*testkit.Cert
	t *testing.T
}

func newDeviceCA(t *testing.T) *deviceCA {
	tmpl := testkit.CA("ca")
	tmpl.NotAfter = time.Now().AddDate(1, 0, 0) // only a revocation list may cause tls.expiring
	return &deviceCA{testkit.Issue(t, tmpl, nil), t}
}

// issue makes a certificate for the key of the authority itself.
func (ca *deviceCA) issue(serial int64, name string) *testkit.Cert {
	return testkit.IssueForKey(ca.t, &x509.Certificate{
		SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name + ".plant"},
		NotAfter: ca.Leaf.NotAfter,
	}, ca.Cert, ca.Key)
}

func (ca *deviceCA) list(life time.Duration, serial int64) []byte {
	der, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
		Number: big.NewInt(1), ThisUpdate: time.Now().Add(-time.Hour), NextUpdate: time.Now().Add(life),
		RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: big.NewInt(serial), RevocationTime: time.Now()}},
	}, ca.Leaf, ca.Key)
	if err != nil {
		ca.t.Fatal(err)
	}
	return der
}

// TestDevicesWithCertificates_I30: a certificate names its user, and a new list ends the revoked ones only.
func TestDevicesWithCertificates_I30(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	ca, dir := newDeviceCA(t), t.TempDir()
	save := func(name, kind string, der []byte) string {
		path := filepath.Join(dir, name)
		if err := durable.Replace(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})); err != nil {
			t.Fatal(err)
		}
		return path
	}
	key, keyErr := x509.MarshalPKCS8PrivateKey(ca.Key)
	port, portErr := harness.FreePort()
	if err := errors.Join(keyErr, portErr); err != nil {
		t.Fatal(err)
	}
	addr := fmt.Sprint("127.0.0.1:", port)
	n := harness.Start(t, harness.Options{Nodes: 1, Env: []string{
		"FLOTILLA_MQTTS_ADDR=" + addr, "FLOTILLA_TLS_CLIENT_AUTH=request", "FLOTILLA_TLS_IDENTITY=san",
		"FLOTILLA_TLS_CERT=" + save("cert", "CERTIFICATE", ca.issue(2, "broker").Leaf.Raw),
		"FLOTILLA_TLS_KEY=" + save("key", "PRIVATE KEY", key),
		"FLOTILLA_TLS_CLIENT_CA=" + save("ca", "CERTIFICATE", ca.Leaf.Raw),
		"FLOTILLA_TLS_CRL=" + save("crl", "X509 CRL", ca.list(time.Hour, 9)),
		"FLOTILLA_AUTH_CHAIN=[{type: builtin}, {type: certificate, prefix: d-}]",
	}}).Nodes[0]
	reload := func(list []byte, event string) {
		before := len(n.Events(event))
		save("crl", "X509 CRL", list)
		if err := syscall.Kill(n.Pid(), syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		harness.Wait(t, time.Minute, event, func(context.Context) error {
			if len(n.Events(event)) == before {
				return errors.New("it is not in the log")
			}
			return nil
		})
	}
	connect := func(serial int64, in bool) *device.Device {
		t.Helper()
		name := fmt.Sprint("pump", serial)
		d, err := device.TryConnect(t, n, name, func(o *mqttc.Options) {
			o.URL = "mqtts://" + addr
			o.TLS = &tls.Config{ServerName: "broker.plant", RootCAs: ca.Pool()}
			if serial != 0 {
				o.TLS.Certificates = []tls.Certificate{ca.issue(serial, name).TLS()}
			}
		})
		if (err == nil) != in {
			t.Fatalf("%s: %v", name, err)
		}
		return d
	}
	connect(0, false)
	connect(9, false)
	stays, goes := connect(7, true), connect(8, true)
	if out, _ := harness.Command(t, n, "client", "ls", "-o", "json"); !strings.Contains(out, `"d-pump7.plant"`) {
		t.Errorf("the clients: %s", out)
	}
	reload(ca.list(time.Hour, 8), "tls.reloaded")
	_ = goes.WaitGone(t, time.Minute)
	reload(newDeviceCA(t).list(time.Hour, 7), "tls.reload_failed") // a stranger with the name of the authority
	connect(8, false)
	reload(ca.list(-time.Minute, 8), "tls.reloaded")
	connect(6, false)
	if len(n.Events("tls.expiring")) == 0 {
		t.Error("the log has no warning of the list's end")
	}
	if err := stays.Ping(t.Context()); err != nil {
		t.Errorf("a device that nobody has revoked: %v", err)
	}
}
