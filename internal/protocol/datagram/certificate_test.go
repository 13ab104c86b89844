package datagram

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/transport"
)

const year = 365 * 24 * time.Hour

// pki is a CA, and the certificate files of a port that trusts it.
type pki struct {
	t      testing.TB
	ca     tls.Certificate
	files  transport.TLSFiles
	serial int64
}

func newPKI(t testing.TB) *pki {
	dir := t.TempDir()
	p := &pki{t: t, files: transport.TLSFiles{
		Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key"), ClientCA: filepath.Join(dir, "ca"),
		CRL: filepath.Join(dir, "crl"), ClientAuth: transport.ClientAuthRequire, Interval: year,
	}}
	p.renew()
	return p
}

// renew replaces the CA and all files.
func (p *pki) renew() {
	p.ca = tls.Certificate{}
	p.ca = p.issue("CA", year)
	p.renewServer()
	p.write(p.files.ClientCA, "CERTIFICATE", p.ca.Leaf.Raw)
	p.revoke()
}

func (p *pki) renewServer() {
	server := p.issue("broker.example", year)
	key, err := x509.MarshalPKCS8PrivateKey(server.PrivateKey)
	must(p.t, err)
	p.write(p.files.Key, "PRIVATE KEY", key)
	p.write(p.files.Cert, "CERTIFICATE", server.Leaf.Raw)
}

func (p *pki) write(file, kind string, der []byte) {
	must(p.t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
}

// issue returns a certificate. Without a CA, it returns one for a CA.
func (p *pki) issue(name string, life time.Duration) tls.Certificate {
	p.serial++
	template := &x509.Certificate{
		SerialNumber: big.NewInt(p.serial), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(life), KeyUsage: x509.KeyUsageDigitalSignature,
	}
	if p.ca.Leaf == nil {
		template.IsCA, template.BasicConstraintsValid = true, true
		template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
		return testkit.Issue(p.t, template, nil).TLS()
	}
	return testkit.Issue(p.t, template, &testkit.Cert{Leaf: p.ca.Leaf, Key: p.ca.PrivateKey.(*ecdsa.PrivateKey)}).TLS()
}

func (p *pki) revoke(certs ...tls.Certificate) {
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(year)}
	for _, c := range certs {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
			x509.RevocationListEntry{SerialNumber: c.Leaf.SerialNumber, RevocationTime: time.Now()})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, p.ca.Leaf, p.ca.PrivateKey.(*ecdsa.PrivateKey))
	must(p.t, err)
	p.write(p.files.CRL, "X509 CRL", der)
}

func (p *pki) client(certs ...tls.Certificate) DialConfig {
	roots := x509.NewCertPool()
	roots.AddCert(p.ca.Leaf)
	return DialConfig{TLS: &tls.Config{RootCAs: roots, Certificates: certs}}
}

func (p *pki) open(bounds limits) *site {
	return openSite(p.t, bounds, func(cfg *transport.ClientConfig) { cfg.TLSFiles = &p.files })
}

func TestCertificateNamesTheClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPKI(t)
		s := p.open(limits{hellos: 4, idle: 4})
		c, err := s.dial(s.socket("device", ":0"), p.client(p.issue("pump", year)))
		must(t, err)
		id := s.echo(c, "connect").Identity()
		if state := id.TLS(); id.CommonName != "pump" || id.CertifiedName != "pump" || state.ServerName != "broker.example" ||
			!state.VerifiedChains[0][1].Equal(p.ca.Leaf) {
			t.Fatalf("the identity is %+v", id)
		}
		revoked := p.issue("valve", year)
		p.revoke(revoked)
		must(t, s.base.ReloadTLS())
		otherHost := p.client(p.issue("pump", year))
		otherHost.TLS.ServerName = "other.example"
		refused := map[string]DialConfig{
			"no certificate": p.client(), "a revoked certificate": p.client(revoked), "another host name": otherHost,
			"another CA": p.client(newPKI(t).issue("pump", year)), "a key": {PSKIdentity: "pump", PSK: keyOf("pump")},
		}
		for name, cfg := range refused {
			if _, err := s.dial(s.socket("device", ":0"), cfg); err == nil {
				t.Errorf("a handshake with %s has succeeded", name)
			}
		}
		pass(time.Minute)
		if n := s.metric("flotilla_listener_rejected_total", ""); n != len(refused) {
			t.Fatalf("%d of %d failed handshakes were counted", n, len(refused))
		}
		p.renewServer()
		must(t, s.base.ReloadTLS())
		s.echo(c, "a connected client goes on")
		p.renew()
		must(t, s.base.ReloadTLS())
		_, err = s.dial(s.socket("device", ":0"), p.client(p.issue("valve", year)))
		must(t, err)
	})
}

func TestOptionalClientCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPKI(t)
		p.files.ClientAuth = transport.ClientAuthRequest
		s := p.open(limits{hellos: 4, idle: 4})
		for name, cfg := range map[string]DialConfig{"": p.client(), "pump": p.client(p.issue("pump", year))} {
			c, err := s.dial(s.socket("device", ":0"), cfg)
			must(t, err)
			if got := s.echo(c, "connect").Identity().CertifiedName; got != name {
				t.Fatalf("the certified name is %q, want %q", got, name)
			}
		}
	})
}

func TestAssociationEndsWithItsCertificate(t *testing.T) {
	for _, c := range []struct {
		name      string
		connected bool
		change    func(*pki, tls.Certificate)
	}{
		{"revoked while connected", true, func(p *pki, c tls.Certificate) { p.revoke(c) }},
		{"revoked while asleep", false, func(p *pki, c tls.Certificate) { p.revoke(c) }},
		{"expired while asleep", false, func(*pki, tls.Certificate) { pass(2 * time.Hour) }},
		{"CA removed while connected", true, func(p *pki, _ tls.Certificate) { p.renew() }},
		{"CA removed while asleep", false, func(p *pki, _ tls.Certificate) { p.renew() }},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPKI(t)
				s, cert := p.open(limits{hellos: 4, idle: 4}), p.issue("pump", time.Hour)
				device, err := s.dial(s.socket("device", ":0"), p.client(cert))
				must(t, err)
				l := s.echo(device, "connect")
				if l.Keep(24 * time.Hour); !c.connected {
					l.Release()
				}
				pass(time.Minute)
				c.change(p, cert)
				if must(t, s.base.ReloadTLS()); c.connected {
					s.wantClosed(l)
				}
				if ask(device, "wake") == nil {
					t.Fatal("the association still works")
				}
				s.wantReceived("connect")
				s.wantClosed(l)
			})
		})
	}
}

func TestOpenRefusesSettingsThatDTLSCannotHonor(t *testing.T) {
	p := newPKI(t)
	for name, edit := range map[string]func(*transport.ClientConfig){
		"no source of keys":     func(c *transport.ClientConfig) { c.TLSFiles, c.PSK = nil, transport.PSKUser },
		"keys and certificates": withKeys,
		"TLS 1.3":               func(c *transport.ClientConfig) { c.TLSFiles.MinVersion = tls.VersionTLS13 },
		"only CBC": func(c *transport.ClientConfig) {
			c.TLSFiles.CipherSuites = []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA}
		},
	} {
		files := p.files
		cfg := transport.ClientConfig{Protocol: transport.ProtocolSN, Addr: "127.0.0.1:0", TLSFiles: &files}
		edit(&cfg)
		base, err := transport.OpenPacketPort(cfg)
		must(t, err)
		var keys KeyFunc
		if cfg.TLSFiles != nil {
			keys = (&site{}).key
		}
		if _, err := Open(base, &site{}, keys); !errors.Is(err, transport.ErrConfig) {
			t.Errorf("%s: Open returns %v", name, err)
		}
		must(t, base.Close())
	}
}
